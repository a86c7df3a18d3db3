package broker

import (
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// limitClientState applies gregor.client.state.max.bytes. The limits also depend on the registered brokers.
func (b *Broker) limitClientState(v *configs.Values) {
	limits := *b.tableLimits.Load()
	limits.Takeover = takeover(b.Image().Cluster)
	if each := v.Long(prop.GregorClientStateMaxBytes); each != 0 {
		limits = fair.Limits{Each: each}
	}
	for _, t := range b.o.Tables.All() {
		t.SetLimits(limits)
	}
}

// ResizeBudgets replaces Options.SessionBytes and Options.TableLimits.
func (b *Broker) ResizeBudgets(sessionBytes int64, tables fair.Limits) {
	b.sessions.FitInto(sessionBytes)
	b.tableLimits.Store(&tables)
	b.limitClientState(b.config.Now())
}

// takeover returns fair.Limits.Takeover. While a broker is down, its share is in the tables already, and a rolling restart
// must not refuse what the whole cluster would admit.
func takeover(brokers *image.Cluster) float64 {
	allAreActive := true
	brokers.EachBroker(func(b *image.Broker) bool {
		allAreActive = b.Active()
		return allAreActive
	})
	if !allAreActive || brokers.Brokers() < 2 {
		return 0
	}
	return min(1, 2/float64(brokers.Brokers()-1)) // twice an even share, because the order of the replicas chooses the successors
}

// ClientState describes the tables that clients can grow.
func (b *Broker) ClientState() (out []fair.TableStats) {
	for _, t := range b.o.Tables.All() {
		out = append(out, t.Stats())
	}
	return out
}
