package coord

import (
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"go.uber.org/zap"
)

// While a letter waits for its turn, its topic is replaced by one with the same name that takes no dead letters.
func TestDeadLetterTopicIsReplacedDuringAnAttempt(t *testing.T) {
	const name = "dlq.g"
	id := ids.TopicID{0x40, 15: 8}
	for _, isReplaced := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			defer w.groups.Close()
			defer w.shares.Close()
			peer := &countingPeer{}
			w.peer = peer
			w.apply(topic(name, id, 1, 2)...)
			w.apply(&records.ConfigRecord{ResourceType: int8(image.TopicResource), ResourceName: name,
				Name: prop.ErrorsDeadletterqueueGroupEnable.Name(), Value: new("true")})
			w.apply(&records.ConfigRecord{ResourceType: int8(image.GroupResource), ResourceName: "g",
				Name: prop.ErrorsDeadletterqueueTopicName.Name(), Value: new(name)})
			d := NewDeadLetters(DeadLetterOptions{Broker: w.groups.ends.Broker, States: w.shares, Logger: zap.NewNop()})
			var releases []func()
			for range turnsPerPartition {
				releases = append(releases, d.turns.take(ids.TopicPartition{Topic: name}))
			}
			w.commit(1) // appends a record that can become a letter
			source := deliverystate.Key{Group: "g", TopicID: offsetsID, Partition: w.groups.PartitionOf("g")}
			results := make(chan sharegroup.LetterResult, 1)
			d.Write(sharegroup.LetterWrite{Key: source, Letters: []window.DeadLetter{{Deliveries: 1}}},
				func(r sharegroup.LetterResult) { results <- r })
			synctest.Wait()
			if isReplaced {
				w.apply(&records.RemoveTopicRecord{TopicID: id})
				w.apply(topic(name, ids.TopicID{0x40, 15: 10}, 1, 2)...)
			}
			for _, release := range releases {
				release()
			}
			r := <-results
			if wasSent := peer.requests.Load() > 0; wasSent == isReplaced || len(r.Finished) > 0 {
				t.Errorf("topic replaced: %v, letter sent: %v, result: %+v", isReplaced, wasSent, r)
			}
		})
	}
}
