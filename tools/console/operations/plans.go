package operations

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// pace is the input that the actions which plan moves have in common.
type pace struct {
	rate    moves.Rate // 0 = no limit
	partial bool
}

func balanceForm(r *web.Request) (web.View, error) {
	return web.View{Title: "Balance the cluster", Parents: []web.Link{web.Moves}, Body: balanceFields(r)}, nil
}

func planBalance(r *web.Request) (web.Plan, error) {
	return planJob(r, moves.Job{}, web.Gregor("cluster balance"), "Balance", web.Moves.URL)
}

func drainForm(r *web.Request) (web.View, error) {
	view := web.View{Title: "Drain a broker", Parents: []web.Link{web.Moves}}
	registry, err := moves.ReadRegistry(r.Context(), r.Client)
	if err != nil {
		return view, web.Explained(r, "cluster brokers", err)
	}
	if id, err := brokerOf(r); err == nil { // a broker that is not registered may still have replicas
		view.Title = "Drain broker " + web.ID(id)
		if _, registered := registry.Racks[id]; !registered {
			registry.Racks[id] = ""
		}
	}
	options := []web.Option{{Text: "Choose a broker"}}
	for _, id := range slices.Sorted(maps.Keys(registry.Racks)) {
		option := web.Option{Value: web.ID(id), Text: "Broker " + web.ID(id)}
		if rack := registry.Racks[id]; rack != "" {
			option.Text += ", rack " + rack
		}
		options = append(options, option)
	}
	view.Body = drainFields(r, options)
	return view, nil
}

func brokerOf(r *web.Request) (int32, error) {
	id, err := strconv.ParseInt(r.Field("broker"), 10, 32)
	if err != nil || id < 0 {
		return 0, web.Invalid("Choose a broker.")
	}
	return int32(id), nil
}

func planDrain(r *web.Request) (web.Plan, error) {
	id, err := brokerOf(r)
	if err != nil {
		return web.Plan{}, err
	}
	return planJob(r, cluster.DrainJob(id), web.Gregor("cluster drain", web.ID(id)), "Drain broker", web.Moves.URL)
}

func replicasForm(r *web.Request) (web.View, error) {
	view, name, now := web.View{Title: "Change the replication factor", Parents: []web.Link{web.Moves}}, r.Param("topic"), ""
	if name != "" {
		state, err := moves.ReadTopics(r.Context(), r.Client, []string{name})
		if err != nil {
			return view, web.Explained(r, "topic describe", err)
		}
		first, exists := state.Partitions[moves.Key{Topic: name}]
		if !exists {
			return view, web.Explained(r, "topic describe", moves.WhyMissing(r.Context(), r.Client, name))
		}
		view.Parents, now = []web.Link{web.Topics, {Text: name, URL: web.TopicURL(name)}}, strconv.Itoa(len(first.Replicas))
	}
	if name := r.Field("topic"); name != "" {
		view.Title += " of " + name
	}
	view.Body = replicasFields(r, now)
	return view, nil
}

func planReplicas(r *web.Request) (web.Plan, error) {
	name := r.Field("topic")
	n, err := strconv.ParseInt(r.Field("replicas"), 10, 16)
	if name == "" || err != nil || n < 1 {
		return web.Plan{}, web.Invalid("Name a topic, and a number of replicas of at least 1.")
	}
	return planJob(r, topic.ReplicasJob(name, int(n)), web.Gregor("topic set-replicas", name, web.ID(n)), "Change replication factor", web.TopicURL(name))
}

// planJob returns the plan for a job and its command, which lacks its flags.
func planJob(r *web.Request, job moves.Job, c web.Command, button, next string) (web.Plan, error) {
	rate, err := rateOf(r)
	if err != nil {
		return web.Plan{}, err
	}
	perBroker, err := strconv.Atoi(r.Field("moves"))
	if err != nil || perBroker < 1 {
		return web.Plan{}, web.Invalid("Moves per broker: write a number of at least 1.")
	}
	var p *moves.Preview
	s, err := moves.Open(r.Context(), r.Client)
	if err == nil {
		p, err = job.Preview(r.Context(), s)
	}
	if err != nil {
		return web.Plan{}, web.Explained(r, "cluster balance", err)
	}
	chosen := pace{rate, r.Field("partial") != ""}
	plan := web.Plan{Preview: planPreview(r, &job, p, chosen), Button: button, Next: next}
	if perBroker != moves.DefaultPerBroker {
		c = c.Flag("moves-per-broker", strconv.Itoa(perBroker))
	}
	if p.Changes() && (chosen.partial || !p.NeedsPartial) {
		plan.Commands = []web.Command{c.Flag("throttle", throttleOf(r)).Switch("partial", chosen.partial).Switch("execute", true)}
	}
	if len(job.Drain) > 0 && plan.Commands != nil {
		plan.Check = func(ctx context.Context, cl *kgo.Client) error {
			now, err := job.Consequences(ctx, cl)
			return cmp.Or(err, now.CheckAgainst(p.Consequences))
		}
	}
	return plan, nil
}

func uncordonForm(r *web.Request) (web.View, error) {
	id, err := brokerOf(r)
	return web.View{Title: "Uncordon broker " + web.ID(id), Parents: []web.Link{web.Moves}}, err
}

func planUncordon(r *web.Request) (web.Plan, error) {
	id, _ := brokerOf(r) // the form has checked it
	c := web.Gregor("logdir uncordon").Flag("broker", web.ID(id))
	return web.Previewed(r, web.Plan{Preview: uncordonPreview(id), Button: "Uncordon broker", Next: web.Moves.URL}, c, "")
}

func bytesToCopy(p *moves.Preview) (sum int64) {
	for _, m := range p.Moves {
		sum += m.Bytes
	}
	return sum
}

// copyTime returns the time that the busiest receiving broker needs at a rate; it is negative without a limit.
func copyTime(p *moves.Preview, rate moves.Rate) time.Duration {
	if rate == 0 {
		return -1
	}
	var most int64
	received := map[int32]int64{}
	for _, m := range p.Moves {
		added := moves.Without(m.To, m.From)
		for _, id := range added {
			received[id] += m.Bytes / int64(len(added))
			most = max(most, received[id])
		}
	}
	const longest = 100 * 365 * 24 * 3600 // in seconds; a Duration holds no more than 292 years
	return time.Duration(min(max(most/int64(rate), 1), longest)) * time.Second
}

// byReason groups obstacles, in the order in which their reasons first occur.
func byReason(obstacles []balance.Obstacle) (groups [][]balance.Obstacle) {
	index := map[string]int{}
	for _, o := range obstacles {
		if _, seen := index[o.Reason]; !seen {
			index[o.Reason], groups = len(groups), append(groups, nil)
		}
		groups[index[o.Reason]] = append(groups[index[o.Reason]], o)
	}
	return groups
}

func brokerTone(b moves.BrokerChange) web.Tone {
	switch b.Status {
	case "serving":
		return web.Good
	case "draining":
		return web.Warning
	}
	return web.Bad
}

func defaultRate() string {
	rate := moves.DefaultRate
	return rate.String()
}
