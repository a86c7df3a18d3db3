package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const lostQuorumFix = `If most controllers have lost their disks or addresses, ` +
	`run gregor quorum recover (see "Disaster recovery" in the guide)`

// findController looks for a broker that reaches the active controller. It opens its own connection, because a broker without
// a controller holds the request, and the other checks could not use the connection.
func findController(ctx context.Context, d *conn.Dialer, first *visit) dial.ControllerSearch {
	if first.version(kmsg.DescribeQuorum.Int16()) < 0 { // the cluster is older than KRaft
		return dial.ControllerSearch{Via: first.address}
	}
	nc, err := d.Dial(ctx, first.address)
	if err != nil { // the check of the quorum reports this
		return dial.ControllerSearch{Via: first.address}
	}
	defer nc.Close()
	return dial.FindController(ctx, d, first.address, conn.NewExchange(nc, clientID), first.metadata.Brokers)
}

// leaveCutOff reports that the first broker reaches no controller, although the one at `via` does. It returns a visit
// of that one, which has the present metadata, and closes the visit that it does not return.
func (r *Report) leaveCutOff(ctx context.Context, d *conn.Dialer, first *visit, via string) *visit {
	r.add(BrokerImpaired, first.address, "this broker cannot reach a controller, but "+via+" can; "+
		"its metadata may be stale, and its partitions fail over to other replicas",
		"Repair the network, the names or the certificates between it and the controllers; its log has the error")
	v, err := connect(ctx, d, via)
	if !r.answered("the present metadata", err) {
		return first
	}
	if v.metadata, err = admin.Metadata(ctx, v, nil); !r.answered("the present metadata", err) {
		v.nc.Close()
		return first
	}
	first.nc.Close()
	return v
}

// noController reports that no controller is active. The list of controllers may be empty.
func (r *Report) noController(err error, controllers []string) {
	problem := "no controller is active, or no broker reaches it: topics cannot be created, failed leaders are not replaced, and failed replicas block their partitions"
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		problem += fmt.Sprintf(" (%v)", err)
	}
	fix := "Start a majority of the controllers"
	if len(controllers) > 0 {
		fix += " (" + strings.Join(controllers, ", ") + ")"
	}
	r.add(NoController, "controllers", problem, fix+", which the quorum needs, and read their logs. "+lostQuorumFix)
}

// nameDownControllers adds the controllers that no node reaches to the finding about a missing quorum.
func (r nodeChecks) nameDownControllers() {
	answers := map[string]bool{}
	for _, n := range r.nodes {
		for _, l := range n.Links {
			if !l.ToBroker {
				answers[l.Address] = answers[l.Address] || l.Error == "" || l.Refused
			}
		}
	}
	maps.DeleteFunc(answers, func(_ string, hasAnswered bool) bool { return hasAnswered })
	for i, f := range r.Findings {
		if f.State == NoController && len(answers) > 0 {
			r.Findings[i].Problem += "; no controller answers at " + nameList(slices.Sorted(maps.Keys(answers)))
		}
	}
}

// blameRefusals replaces the fix of a missing quorum. Controllers that refuse a connection are running and have their
// disks, so a recovery would only lose metadata.
func (r nodeChecks) blameRefusals() {
	if !controllersRefuse(r.nodes) {
		return
	}
	for i, f := range r.Findings {
		if f.State == NoController {
			r.Findings[i].Fix = "Controllers are running, but the nodes reject each other's connections: " +
				"fix the findings about certificates and refused nodes"
		}
	}
}

// withoutQuorum reports the missing quorum, and the partitions that stand still because nobody can change their leader or
// their ISR. The metadata still shows these partitions as healthy.
func (e *examination) withoutQuorum(ctx context.Context) {
	if e.search.Via != "" {
		return
	}
	if len(e.running) == 0 {
		e.noController(nil, nil)
		return
	}
	e.noController(nil, e.configuredControllers(ctx, e.running[0]))
	var running []int32
	for _, v := range e.running {
		running = append(running, v.broker)
	}
	var leaderless, blocked affected
	for _, t := range e.first.metadata.Topics {
		for _, p := range t.Partitions {
			switch silent := without(p.ISR, running); {
			case p.Leader < 0:
			case !slices.Contains(running, p.Leader):
				leaderless.add(*t.Topic, []int32{p.Leader})
			case len(silent) > 0:
				blocked.add(*t.Topic, silent)
			}
		}
	}
	leaderless.report(e.Report, NoLeader, "the leader of %s does not answer and cannot be replaced, so clients can neither write nor read there",
		"Restore the quorum, or start these brokers")
	blocked.report(e.Report, UnderMinISR, "no record is committed in %s, because a replica that does not answer cannot leave the ISR; only earlier records can be read",
		"Restore the quorum, or start these brokers")
}

// avoiding returns a dialer that does not wait again for addresses that were silent.
func avoiding(d *conn.Dialer, silent map[string]bool) *conn.Dialer {
	quick, connect := *d, d.Connect
	if connect == nil {
		connect = conn.TCP
	}
	quick.Connect = func(ctx context.Context, address string) (net.Conn, error) {
		if silent[address] {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("the broker at %s does not answer in time", address)}
		}
		return connect(ctx, address)
	}
	return &quick
}
