package broker

import (
	"cmp"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// limitClientState applies gregor.client.state.max.bytes.
func (b *Broker) limitClientState(v *configs.Values) {
	for _, t := range b.o.Tables.All() {
		t.SetLimit(cmp.Or(v.Long(prop.GregorClientStateMaxBytes), b.o.TableBytes))
	}
}

// ClientState describes the tables that clients can grow.
func (b *Broker) ClientState() (out []fair.TableStats) {
	for _, t := range b.o.Tables.All() {
		out = append(out, t.Stats())
	}
	return out
}
