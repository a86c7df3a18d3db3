package broker

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// metadataProgress has the times at which a broker last began and finished to apply metadata, in ms.
type metadataProgress struct{ began, finished atomic.Int64 }

// begin records the start of an application of metadata. The result records its end.
func (p *metadataProgress) begin() (finish func()) {
	p.began.Store(monotonicMs())
	return func() {
		p.finished.Store(monotonicMs())
		p.began.Store(0)
	}
}

// Ready returns the reason why the running broker should get no clients, or nil. While only the controllers are
// away, a broker whose followers fetch from it stays ready, because its partitions go on. If no metadata has arrived
// for a long time, Ready calls behind, which returns an error if the active controller has more.
func (b *Broker) Ready(behind func() error) error {
	now, limit := monotonicMs(), int64(b.o.Config.Int(prop.BrokerSessionTimeoutMs))
	reg := b.Image().Cluster.Broker(b.o.ID)
	contact := b.replicas.Contact().State
	switch began := b.progress.began.Load(); {
	case began != 0 && now-began > limit:
		return fmt.Errorf("the broker no longer applies metadata: one change has taken %d s so far", (now-began)/1000)
	case contact == authority.Behind, contact == authority.Stuck:
		return errors.New("the broker no longer applies metadata: " +
			"it has not applied changes that the controller reported")
	case reg == nil:
		return errors.New("the broker is not registered: it was unregistered, so restart it")
	case reg.Epoch != b.epoch():
		return errors.New("the broker is not registered: another process has registered with its node.id")
	case reg.Fenced:
		return errors.New("the broker is fenced")
	case contact == authority.Isolated:
		return errors.New("the broker is probably fenced: " +
			"it has lost contact with the controller and with its followers")
	case now-b.progress.finished.Load() > limit && contact == authority.Current:
		if err := behind(); err != nil {
			return fmt.Errorf("the broker no longer applies metadata: %w", err)
		}
	}
	return nil
}

// InSync returns nil if each replica of this broker is in the ISR of the image, which may be newer than the broker's, and
// the other brokers have connected to it. A follower needs only its own connections, so the ISRs do not show that.
// The error names a partition only if mayNameTopics is true.
func (b *Broker) InSync(img *image.Image, mayNameTopics bool) error {
	if dir := b.replicas.Disks().HungDir(); dir != "" { // the ISRs show this only later
		return fmt.Errorf("the log directory %s does not answer", dir)
	}
	own := b.replicas.Impairments.Own()
	// Slowness alone blocks no restart: a slow broker in all ISRs can take over from the next node.
	if n, first := outOfSync(img, b.o.ID); n > 0 {
		err := fmt.Errorf("%d replicas of this broker are not in sync", n)
		if mayNameTopics {
			err = fmt.Errorf("%w, among them %v", err, first)
		}
		if own.IsSlow() {
			return fmt.Errorf("%w; %w", err, impairedError(own))
		}
		return err
	}
	switch reached, awaited := b.lifecycle.Reached(); {
	case reached || img.Cluster.Brokers() == 1:
		if own.LacksLinks() {
			return impairedError(own)
		}
		return nil
	case len(awaited) == 0:
		return errors.New("the controller has not confirmed yet that the other brokers can connect to this one")
	default:
		return fmt.Errorf("this broker still waits for a connection from %s: "+
			"its name may still resolve to its old address; "+
			"if this lasts, check advertised.listeners, the firewalls and the certificates", ids.NameNodes("broker", awaited))
	}
}

func impairedError(i extensions.Impairment) error {
	return fmt.Errorf("the broker is impaired: %s. %s", i.Problem(), i.Fix())
}

// outOfSync counts the replicas of a broker that are not in the ISR, or whose partition has no leader. Replicas that a
// reassignment is adding do not count, because no partition depends on them yet.
func outOfSync(img *image.Image, broker ids.NodeID) (n int, first ids.TopicPartition) {
	img.Topics.Each(func(t *image.Topic) bool {
		for i, p := range t.Partitions {
			if !p.Has(broker) || slices.Contains(p.Adding, broker) || p.HasLeader() && slices.Contains(p.ISR, broker) {
				continue
			}
			if n++; n == 1 {
				first = ids.TopicPartition{Topic: t.Name, Partition: int32(i)}
			}
		}
		return true
	})
	return n, first
}
