package doctor

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	ext "github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig/careless"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

var habitStates = []State{ProducerPerRequest, ConnectionPerRequest, CommitPerRecord, RebalanceLoop, MetadataStorm, LoginLoop}

// clientsAreCareless takes three periods of real time. tests/integration has the details, in virtual time.
func clientsAreCareless(p *examined) {
	slow.Test(p.T, "it waits for 30 s of real time")
	p.start(gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: careless.Topic}}})
	// Bad style is a finding only while another application is slow. The proxy adds one to the broker's answer.
	direct, proxy := p.address, faultproxy.Start(p, p.address)
	p.address = proxy.Addr(1)
	proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeCluster, Change: func(_ kmsg.Request, resp kmsg.Response) {
		received := func(context.Context, kmsg.Request) (kmsg.Response, error) { return resp, nil }
		if answer, _, _ := ext.GetUsage.Send(p.ctx, received, ext.UsageRequest{}); len(answer.Usage) > 1 {
			victim := usage.Row{Counts: ext.UsageCounts{ext.Writes: 1000, ext.WriteNanos: 1000e9}}
			answer.Usage[1].Rows = append(answer.Usage[1].Rows, victim)
			ext.GetUsage.WriteAnswer(resp, answer)
		}
	}})
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	start := func(name string, mistake careless.Mistake, interval time.Duration) {
		app := careless.Application{Name: name, Options: []kgo.Opt{kgo.SeedBrokers(direct)}}
		running.Go(func() {
			if err := app.Repeat(ctx, mistake, interval); err != nil {
				p.Error(err)
			}
		})
	}
	start("producing", careless.NewProducer, 50*time.Millisecond)
	start("connecting", careless.NewConnection, 50*time.Millisecond)
	start("committing", manyAtOnce(careless.CommitAfter(1)), 250*time.Millisecond)
	start("joining", careless.NewMember, time.Second)
	start("listing", manyAtOnce(careless.ListTopics), 250*time.Millisecond)
	start("guessing", careless.WrongPassword(plain.Auth{User: "offender", Pass: "outdated"}.AsMechanism()), 500*time.Millisecond)
	time.Sleep(judgedPeriods * usage.Period)
	p.has("guessing.*producing.*joining.*connecting.*committing.*listing", habitStates...)
}

// manyAtOnce lets an application reach its rate on a busy machine, where each round trip is slow.
func manyAtOnce(mistake careless.Mistake) careless.Mistake {
	return func(ctx context.Context, a *careless.Application, step int64) error {
		errs := make([]error, 100)
		parallel.For(len(errs), len(errs), func(i int) { errs[i] = mistake(ctx, a, step) })
		return errors.Join(errs...)
	}
}

func TestHabitsAreToldFromHealthyLoad(t *testing.T) {
	type counts = ext.UsageCounts
	type app struct {
		id, address     string // # is the number of the instance
		instances, open int
		periods         int
		eachPeriod      counts
	}
	storm := counts{ext.MetadataRequests: 50_000, ext.HandlerNanos: 5e8}
	starts := counts{ext.NewProducers: 100, ext.NewMembers: 100, ext.NewConnections: 400, ext.Requests: 2000, ext.MetadataRequests: 1000}
	commits := counts{ext.Requests: 20_000, ext.Commits: 20_000, ext.SmallCommits: 20_000}
	victim := app{"till", "b", 1, 1, 3, counts{ext.Requests: 10, ext.Writes: 10, ext.WriteNanos: 1e9}}
	fleet := app{"rdkafka", "host#", 900, 3, 3, counts{ext.MetadataRequests: 5, ext.Commits: 10, ext.SmallCommits: 10}}
	for name, c := range map[string]struct {
		apps []app
		want string
	}{
		"a large fleet":            {[]app{fleet}, `^$`},
		"a deployment":             {[]app{{"shop", "nat", 1, 1200, 3, starts}}, `^$`},
		"a burst":                  {[]app{{"shop", "a", 1, 1, 2, storm}}, `^$`},
		"a load balancer":          {[]app{{"", "a", 1, 0, 3, counts{ext.NewConnections: 500, ext.FailedLogins: 500}}}, `^$`},
		"busy short jobs":          {[]app{{"job", "a", 1, 9, 3, counts{ext.NewProducers: 60, ext.NewConnections: 60, ext.ProduceRequests: 9000}}}, `^$`},
		"nodes and tools":          {[]app{{"gregor-mirror", "a", 1, 1, 3, storm}, {"broker-#-fetcher-0", "a", 2, 0, 3, starts}}, `^$`},
		"one in a fleet":           {[]app{fleet, {"rdkafka", "bad", 1, 1, 3, storm}}, `^user u, client id rdkafka, address bad: [^'\n]*\n$`},
		"Flink":                    {[]app{{"producer-sink-#", "a", 32, 3, 3, counts{ext.NewProducers: 10, ext.ProduceRequests: 30}}}, `^$`},
		"a careless fleet":         {[]app{{"web-#", "host#", 90, 0, 3, counts{ext.NewProducers: 2, ext.NewConnections: 2}}}, `^user u, client id web-\*: .* 18 times .*\n$`},
		"random ids":               {[]app{{"x#y", "a", 90, 0, 3, counts{ext.NewProducers: 2, ext.NewConnections: 2}}}, `^user u, address a: .*\n$`},
		"a quota":                  {[]app{{"shop", "a", 1, 1, 3, storm}}, `--user u --client-id shop request_percentage=0.2'`},
		"a name for a shell":       {[]app{{"$(x)\n", "a", 1, 1, 3, storm}}, `client id \$\(x\)\\n, .* --client-id <the client id> `},
		"a risky quota":            {[]app{{"shop", "a", 1, 1, 3, commits}, victim}, `quota set .* asynchronously loses`},
		"a matter of style":        {[]app{{"shop", "a", 1, 1, 3, commits}, {"till", "b", 1, 1, 3, counts{ext.Writes: 10, ext.WriteNanos: 2e7}}}, `^$`},
		"a small part of the load": {[]app{{"shop", "a", 1, 1, 3, commits}, victim, {"big", "c", 1, 1, 3, counts{ext.Requests: 1e5}}}, `^$`},
		"many offenders":           {[]app{{"shop-#", "a", 20, 1, 3, storm}}, `^(.*\n){5}$`},
	} {
		periods := make([]ext.UsagePeriod, usage.KeptPeriods)
		for _, a := range c.apps {
			for i := range a.instances {
				number := strings.NewReplacer("#", fmt.Sprint(i))
				key := usage.Key{User: "u", ClientID: number.Replace(a.id), Address: number.Replace(a.address)}
				periods[0].Rows = append(periods[0].Rows, usage.Row{UsageKey: key, Counts: counts{ext.OpenConnections: int64(a.open)}})
				for age := 1; age <= a.periods; age++ {
					periods[age].Rows = append(periods[age].Rows, usage.Row{UsageKey: key, Counts: a.eachPeriod})
				}
			}
		}
		r, down := clientChecks{Report: &Report{}}, clientChecks{Report: &Report{Findings: []Finding{{State: NoLeader}}}}
		for _, checks := range []*clientChecks{&r, &down} {
			checks.addPeriods(periods)
			checks.judge()
		}
		if !regexp.MustCompile(c.want).MatchString(r.String()) {
			t.Errorf("%s: want %s, got\n%s", name, c.want, r.Report)
		}
		if len(down.Findings) > 1 {
			t.Errorf("%s: clients are blamed during an outage: %v", name, down.Findings)
		}
	}
}

func TestUnfinishedLoginsOfAnOffenderAreNoSecondFinding(t *testing.T) {
	connects := ext.UsageCounts{ext.NewConnections: 500, ext.Requests: 600}
	period := ext.UsagePeriod{Rows: []usage.Row{
		{UsageKey: usage.Key{User: "u", ClientID: "rdkafka", Address: "a"}, Counts: ext.UsageCounts{ext.NewProducers: 500, ext.NewConnections: 500}},
		{UsageKey: usage.Key{ClientID: "rdkafka", Address: "a"}, Counts: connects},
		{UsageKey: usage.Key{ClientID: "rdkafka", Address: "b"}, Counts: connects},
	}}
	r := clientChecks{Report: &Report{}}
	r.addPeriods(slices.Repeat([]ext.UsagePeriod{period}, usage.KeptPeriods))
	r.judge()
	const want = `^user u, .*\nclient id rdkafka, address b: .*\n$`
	if !regexp.MustCompile(want).MatchString(r.String()) {
		t.Errorf("want %s, got\n%s", want, r.Report)
	}
}

func TestOnlySlowRequestsThatTakeMostOfTheTimeAreNoted(t *testing.T) {
	for name, c := range map[string]struct {
		requests, ownNanos, otherNanos int64
		notes                          int
	}{
		"costly batches":   {1000, 20e9, 2e9, 1},
		"fast requests":    {100_000, 20e9, 2e9, 0},
		"all are slow":     {1000, 20e9, 20e9, 0},
		"brokers are idle": {100, 5e9, 0, 0},
	} {
		period := ext.UsagePeriod{Rows: []usage.Row{
			{UsageKey: usage.Key{User: "bulk", Address: "a"}, Counts: ext.UsageCounts{ext.Requests: c.requests, ext.HandlerNanos: c.ownNanos}},
			{UsageKey: usage.Key{User: "shop", Address: "a"}, Counts: ext.UsageCounts{ext.Requests: 1000, ext.HandlerNanos: c.otherNanos}},
		}}
		r := clientChecks{Report: &Report{}}
		for range 3 {
			r.addPeriods(slices.Repeat([]ext.UsagePeriod{period}, usage.KeptPeriods))
		}
		r.judge()
		if len(mergeNotes(r.notes)) != c.notes || len(r.Findings) > 0 {
			t.Errorf("%s: want %d notes and no finding, got %q and %v", name, c.notes, mergeNotes(r.notes), r.Findings)
		}
	}
}

func TestSlowProducerGetsAByteQuotaThatSparesOthers(t *testing.T) {
	for _, c := range []struct {
		ids             [2]string
		otherUser       string
		produceRequests int64
		want            string
	}{
		{[2]string{"load", "load"}, "bulk", 500, "'gregor quota set --user bulk --client-id load producer_byte_rate=1500'"},
		{[2]string{"load-1", "load-2"}, "shop", 500, "'gregor quota set --user bulk producer_byte_rate=1500'"},
		{[2]string{"load-1", "load-2"}, "bulk", 500, "give it its own user"},
		{[2]string{"load", "load"}, "shop", 0, "limit it with 'gregor quota set'"},
	} {
		rows := []usage.Row{{UsageKey: usage.Key{User: c.otherUser, ClientID: "web", Address: "b"}, Counts: ext.UsageCounts{ext.Requests: 9, ext.ProduceRequests: 9}}}
		for _, id := range c.ids { // a weak quota already throttles the application
			counts := ext.UsageCounts{ext.Requests: 500, ext.ProduceRequests: c.produceRequests, ext.BytesIn: 150_000, ext.HandlerNanos: 10e9, ext.ThrottleNanos: 10e9}
			rows = append(rows, usage.Row{UsageKey: usage.Key{User: "bulk", ClientID: id, Address: "a"}, Counts: counts})
		}
		r := clientChecks{Report: &Report{}}
		for range 3 {
			r.addPeriods(slices.Repeat([]ext.UsagePeriod{{Rows: rows}}, usage.KeptPeriods))
		}
		r.judge()
		if len(mergeNotes(r.notes)) != 1 || !strings.Contains(fmt.Sprint(mergeNotes(r.notes)), c.want) {
			t.Errorf("want one note with %q, got %q", c.want, mergeNotes(r.notes))
		}
	}
}

func TestOnlyTheCreatorOfTooManyGroupsIsAdvisedAQuota(t *testing.T) {
	commits := ext.UsageCounts{ext.Commits: 50_000, ext.HandlerNanos: 5e8}
	period := ext.UsagePeriod{Rows: []usage.Row{
		{UsageKey: usage.Key{User: "ANONYMOUS", ClientID: "shop-1", Address: "a"}, Counts: commits},
		{UsageKey: usage.Key{User: "ANONYMOUS", ClientID: "mirror", Address: "a"}, Counts: commits},
		{UsageKey: usage.Key{User: "other", ClientID: "shop-1", Address: "a"}, Counts: commits},
	}}
	for percent, want := range map[int64]string{
		49: `^$`,
		50: `^.*'gregor quota set --user ANONYMOUS --client-id shop-1 request_percentage=0.2'.*$`,
	} {
		r := clientChecks{Report: &Report{}}
		table := fair.TableStats{Table: fair.Groups, Bytes: percent, Limit: 100, Creator: &fair.Owner{Client: "shop-*"}}
		nodeChecks{Report: r.Report, nodes: []nodeReport{{ClientState: []fair.TableStats{table}}}}.clientState()
		r.addPeriods(slices.Repeat([]ext.UsagePeriod{period}, usage.KeptPeriods))
		r.judge()
		if !regexp.MustCompile(want).MatchString(strings.Join(mergeNotes(r.notes), "\n")) {
			t.Errorf("at %d %%: want %s, got %q", percent, want, mergeNotes(r.notes))
		}
	}
}
