package doctor

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/rackloss"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
)

const racksCheck = "the loss of a rack"

// member is a registered broker.
type member struct {
	id            int32
	address, rack string
	isFenced      bool
}

// racksOf maps brokers and controllers to their racks. A broker's registration overrides its report.
func racksOf(members []member, nodes []nodeReport) map[int32]string {
	racks := map[int32]string{}
	for _, n := range nodes {
		racks[int32(n.Node)] = n.Settings[prop.BrokerRack.Name()]
	}
	for _, m := range members {
		racks[m.id] = m.rack
	}
	return racks
}

// rackLosses is a check of what the loss of each rack would stop. Only a placement that could be better is a finding:
// the numbers of racks and replicas, and a cordon, are the operator's choice.
func (e *examination) rackLosses(ctx context.Context) {
	c := e.layout()
	layout := rackloss.Judge(c)
	if !layout.HasRacks() {
		e.noteFewRacks(layout)
		return
	}
	e.noteBootstrapRack()
	// Without a controller the ISRs are outdated. After the loss of a rack, the healthy ones are not to blame.
	if e.has(NoController, RackDown, RackCut) {
		return
	}
	key, topics := prop.MinInsyncReplicas.Name(), admin.TopicsOf(e.first.metadata)
	unanswered := len(e.Forbidden) + len(e.Failed)
	settings := e.configs(ctx, e.first, racksCheck, kmsg.ConfigResourceTypeTopic, topics.Names(), key)
	isComplete := len(e.Forbidden)+len(e.Failed) == unanswered && !e.MayLackTopics() && len(c.Voters) > 0
	for name, values := range settings {
		for _, p := range cmp.Or(topics[name], new(kmsg.MetadataResponseTopic)).Partitions {
			if p.Leader >= 0 {
				c.Partitions = append(c.Partitions,
					rackloss.Partition{Topic: name, Replicas: p.Replicas, InSync: p.ISR, MinInSync: number(values[key])})
			}
		}
	}
	early := e.noteEarlyTopics(c)
	hasPartitions := len(c.Partitions) > 0
	c.Partitions = slices.DeleteFunc(c.Partitions, func(p rackloss.Partition) bool { return slices.Contains(early, p.Topic) })
	verdict := rackloss.Judge(c)
	risks := rackloss.Risks(verdict.Losses...)
	if !hasPartitions || slices.ContainsFunc(risks, func(r rackloss.Risk) bool { return r.Cause == rackloss.FewRacks }) {
		e.noteFewRacks(layout)
	}
	for _, risk := range risks {
		switch {
		case risk.Cause == rackloss.Single: // the summary mentions them
		case risk.Cause == rackloss.Misplaced:
			e.add(RackAtRisk, risk.Where(), risk.Problem, risk.Fix)
			e.setTopics(risk.Topics)
		default:
			e.note(risk.Where(), risk.Problem, risk.Fix)
		}
	}
	hasOutage := e.has(NoLeader, UnderMinISR, AdvertisedAddress, DiskFull, NodeUnreachable, NodeRefused)
	if isComplete && !hasOutage && !e.hasUnreliableBroker() {
		e.Survival = human.Text(verdict.Summary())
		if e.Survival != "" && len(early) > 0 {
			e.Survival += human.Text(" This leaves out " + strings.Join(early, " and ") + ": see the notes.")
		}
		e.HasWarning = e.HasWarning || slices.ContainsFunc(risks, func(r rackloss.Risk) bool { return r.Cause != rackloss.Single })
	}
}

// noteEarlyTopics notes and returns the misplaced topics among those that the first brokers of a cluster create, before
// the other racks have registered. The operator has made no mistake, and the nodes retry their writes to these topics.
func (e *examination) noteEarlyTopics(c rackloss.Cluster) (misplaced []string) {
	isEarly := map[string]bool{ids.RemoteMetadataTopic: true}
	for _, n := range e.nodes {
		isEarly[n.Settings[prop.GregorAuditLogTopic.Name()]] = true
	}
	early := rackloss.Cluster{Brokers: c.Brokers}
	for _, p := range c.Partitions {
		if isEarly[p.Topic] {
			early.Partitions = append(early.Partitions, p)
		}
	}
	for _, risk := range rackloss.Risks(rackloss.Judge(early).Losses...) {
		if risk.Cause == rackloss.Misplaced {
			e.note(risk.Where(), risk.Problem+"; only the nodes write there, and they would catch up later", risk.Fix)
			return risk.Topics
		}
	}
	return nil
}

// noteBootstrapRack notes a list of addresses that are all in one rack. A single address was probably typed just for doctor.
func (e *examination) noteBootstrapRack() {
	rackAt := map[string]string{}
	for _, m := range e.members {
		rackAt[m.address] = m.rack
	}
	rack := rackAt[e.bootstrap[0]]
	isElsewhere := func(address string) bool { return rackAt[address] != rack }
	if len(e.bootstrap) > 1 && rack != "" && !slices.ContainsFunc(e.bootstrap, isElsewhere) {
		e.note("bootstrap.servers", "all its brokers are in rack "+rack+", so a new client cannot connect while that rack is down",
			"List a broker from each rack")
	}
}

// layout returns the cluster without its partitions.
func (e *examination) layout() (c rackloss.Cluster) {
	cordoned := map[int32]bool{}
	for _, v := range e.answering {
		cordoned[v.broker] = v.cordoned
	}
	for _, m := range e.members {
		c.Brokers = append(c.Brokers, rackloss.Broker{ID: m.id, Rack: m.rack, Cordoned: cordoned[m.id]})
	}
	for _, v := range e.voterStates {
		v.Rack = e.racks[v.ID]
		v.IsDown = v.IsDown || e.isUnreachable(ids.NodeID(v.ID))
		c.Voters = append(c.Voters, v)
	}
	return c
}

// isUnreachable reports whether all new connections to a controller have failed. The quorum notices that only later.
func (e *examination) isUnreachable(id ids.NodeID) (failed bool) {
	for _, n := range e.nodes {
		for _, l := range n.Links {
			if l.To != id || l.ToBroker {
				continue
			}
			if l.Error == "" {
				return false
			}
			failed = true
		}
	}
	return failed
}

// noteFewRacks names the brokers that share a rack although there are too few racks, as after a file was copied.
func (e *examination) noteFewRacks(v rackloss.Verdict) {
	var racks groups[string]
	for _, l := range v.Losses {
		for _, id := range l.Brokers {
			racks.add(l.Rack, nodeName(ids.NodeID(id), true))
		}
	}
	if len(racks.keys) >= min(highest(e.nodes, prop.DefaultReplicationFactor), advisedReplicas) {
		return
	}
	for _, rack := range racks.keys {
		if sharing := racks.names[rack]; len(sharing) > 1 {
			e.note(nameList(sharing), "they share broker.rack="+rack+", and there are fewer racks than replicas",
				"Use one rack per replica, so that the loss of a rack does not stop writes")
		}
	}
}
