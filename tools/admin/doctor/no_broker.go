package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// controllerChecks examine a cluster through the controllers whose addresses the user has given. A broker that starts
// without a quorum or with another history opens no port for clients, so no other node may answer.
type controllerChecks struct {
	nodeChecks
	leader      *int32 // the controller that has described the quorum
	hasFollower bool   // a controller has answered that it is not the active one
}

// ask collects what the controller at an address knows.
func (r *controllerChecks) ask(ctx context.Context, d *conn.Dialer, address string) {
	nc, err := d.Dial(ctx, address)
	if err != nil {
		return // the address has a finding already
	}
	defer nc.Close()
	keys := []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.DescribeCluster.Int16()}, {ApiKey: kmsg.DescribeQuorum.Int16()}}
	v := &visit{exchange: conn.NewExchange(nc, clientID), versions: &kmsg.ApiVersionsResponse{ApiKeys: keys}}
	q, err := describeQuorum().RequestWith(ctx, v)
	if err != nil {
		return
	}
	r.conflicts(address, &q.UnknownTags) // before the next response reuses the buffer
	if r.answered("controllers", kerr.ErrorForCode(q.ErrorCode)) && len(q.Topics) == 1 && len(q.Topics[0].Partitions) == 1 {
		if p := q.Topics[0].Partitions[0]; p.ErrorCode == 0 {
			r.leader = &p.LeaderID
		} else {
			r.hasFollower = true
		}
	}
	r.addReports(ctx, v, nil)
	if others := r.unreported(); len(others) > 0 {
		r.addReports(ctx, v, others)
	}
}

func (r *controllerChecks) addReports(ctx context.Context, v *visit, relay []ids.NodeID) {
	answer, _, err := extensions.GetReport.Send(ctx, v.Request, extensions.ReportRequest{Relay: relay})
	r.answered(nodesCheck, err)
	for _, n := range answer.Reports {
		if !hasNode(r.nodes, n.Node) {
			r.nodes = append(r.nodes, n)
		}
	}
}

// unreported returns the controllers that accept connections, but have given no report.
func (r *controllerChecks) unreported() (out []ids.NodeID) {
	for _, n := range r.nodes {
		for _, l := range n.Links {
			if !l.ToBroker && l.To != ids.NoNode && l.Error == "" && !hasNode(r.nodes, l.To) {
				out = append(out, l.To)
			}
		}
	}
	return out
}

// report adds the state of the quorum, and the findings in the controllers' reports.
func (r *controllerChecks) report() {
	active := slices.IndexFunc(r.nodes, func(n nodeReport) bool { return n.Members != nil })
	knowsLeader := slices.ContainsFunc(r.nodes, func(n nodeReport) bool { return n.KnowsLeader })
	mayMissLeader := controllersRefuse(r.nodes) || len(r.unreported()) > 0
	var voters []ids.NodeID
	switch {
	case r.has(HistoriesDiffer): // its fix comes first
	case active >= 0:
		voters = r.nodes[active].Members.Voters
		r.workingQuorum(r.nodes[active])
	case r.leader != nil:
		r.note("controllers", fmt.Sprintf("the quorum works, and controller %d is active", *r.leader),
			"If no broker answers, start the brokers, or read their logs")
	case !r.hasFollower:
	case knowsLeader && mayMissLeader:
		r.skip("the quorum", "the active controller sent no report; give doctor the addresses of all controllers")
	case len(r.nodes) == 0:
		r.note("controllers", "no controller at the given addresses is active", "Give doctor the addresses of all controllers. "+lostQuorumFix)
	default:
		r.noController(nil, nil)
		r.note("controllers", "doctor has an answer from "+r.answering(), "Check the other controllers first")
	}
	r.nameDownControllers()
	for i, n := range r.nodes { // a removed controller stays registered
		r.nodes[i].Links = slices.DeleteFunc(n.Links, func(l extensions.Link) bool { return !l.Refused && !slices.Contains(voters, l.To) })
	}
	r.reportedCertificates()
	r.links()
	r.blameRefusals()
	r.duplicates()
	r.metadataDisks()
	r.stalledWork(true)
	r.refusedClients()
}

func (r *controllerChecks) answering() string {
	var all []ids.NodeID
	for _, n := range r.nodes {
		all = append(all, n.Node)
	}
	return ids.NameNodes("controller", all)
}

func (r *controllerChecks) workingQuorum(active nodeReport) {
	state := fmt.Sprintf("the quorum works, and controller %d is active", active.Node)
	if running := active.Members.Unfenced; len(running) > 0 {
		r.note("controllers", state+"; it gets heartbeats from "+ids.NameNodes("broker", running),
			"Give doctor the address of a broker for the other checks")
	} else {
		r.note("controllers", state+", but all brokers are down", "Start the brokers, or read their logs")
	}
	for _, id := range active.Members.Fenced {
		r.addFenced(int32(id))
	}
}
