package decide

import (
	"cmp"
	"fmt"
	"slices"
	"weak"

	"github.com/gregorbroker/gregor/controller/health"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ObserveHealth passes the report in a heartbeat to Sessions.Health. It is called before the decision on that heartbeat.
func ObserveHealth(e *Env, id ids.NodeID, epoch int64, report extensions.HealthReport) health.Changes {
	action := cmp.Or(e.ownDynamicValue(prop.GregorSlowBrokerAction.Name()), e.Config.String(prop.GregorSlowBrokerAction))
	e.Sessions.Health.Policy = healthPolicy(action)
	return e.Sessions.Health.Observe(e.Image.Cluster, id, epoch, report, e.Now)
}

// healthPolicy returns the controller's part of a value of gregor.slow.broker.action. Leaders decide about the ISRs.
func healthPolicy(action string) health.Policy {
	switch action {
	case configs.SlowBrokerReport:
		return health.OnlyReport
	case configs.SlowBrokerLeaveISR:
		return health.AvoidSlow
	}
	return health.AvoidStalling
}

// keeps reports whether a leader waits for the running jobs of a topic.
func (l *Sessions) keeps(leader ids.NodeID, topic ids.TopicID) bool {
	return slices.Contains(l.Health.Report(leader).KeptTopics, topic)
}

// giveWay moves the leaderships of a broker to other replicas in sync, if it is impaired. It is called for the broker's own
// heartbeat: a broker that is cut off may still have a lease, and would not learn of its successors.
func (e *Env) giveWay(d *Decision, id ids.NodeID) {
	brokers, own := e.Sessions.Health, e.Sessions.brokers[id]
	impaired, isImpaired := extensions.ImpairmentOf(brokers.Impaired().All, id)
	if !isImpaired || own == nil || own.leadsNoneOf.Value() == e.Image.Topics {
		return
	}
	if !e.leadsAny(id) {
		own.leadsNoneOf = weak.Make(e.Image.Topics)
		return
	}
	// A broker that is only slow still serves its partitions, so no election may cost records or jobs.
	// It must foresee the election, and so must know which brokers are impaired.
	isOnlySlow := impaired.IsOnlySlow()
	report := brokers.Report(id)
	foresees := report.Known == brokers.Impaired().Digest()
	if isOnlySlow && !foresees {
		return
	}
	kept := map[ids.TopicID]bool{}
	for _, topic := range report.KeptTopics {
		kept[topic] = isOnlySlow
	}
	possible := func(r ids.NodeID) bool { return e.active(r) && brokers.MayTakeOver(r, e.Now) }
	// The impaired broker can stay in sync with such a leader.
	best := func(r ids.NodeID) bool {
		return possible(r) && !brokers.PassesOver(r) && !slices.Contains(impaired.CannotReach, r) && !slices.Contains(impaired.UnreachableFrom, r)
	}
	e.eachPartitionOf(id, func(t *image.Topic, i int32, p *image.Partition) bool {
		if p.Leader != id || kept[t.ID] {
			return true
		}
		for _, mayLead := range []func(ids.NodeID) bool{best, possible} {
			c := e.newChange(p, e.minISR(t), mayLead)
			if c.completeReassignment(); slices.ContainsFunc(c.isr, c.canLead) {
				e.elect(d, c, t.ID, i)
				break
			}
		}
		return len(d.Records) < MaxRecords
	})
	if len(d.Records) > 0 {
		d.Warning = fmt.Sprintf("Broker %d loses the leadership of %d partitions, because %s. %s", id, len(d.Records), impaired.Problem(), impaired.Fix())
	}
}
