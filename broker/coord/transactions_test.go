package coord

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (w *world) txnCommit(producer int64, epoch int16, offset int64) int16 {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.Group, r.ProducerID, r.ProducerEpoch = 5, "g", producer, epoch
	r.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: 2, Offset: offset, LeaderEpoch: -1}}}}
	code := int16(-1)
	w.groups.TxnOffsetCommit(nil, r, nil, func(r *kmsg.TxnOffsetCommitResponse) { code = r.Topics[0].Partitions[0].ErrorCode })
	synctest.Wait()
	return code
}

func (w *world) endTransaction(m runtime.Marker) error {
	err := errors.New("no answer")
	w.groups.EndTransaction(w.groups.PartitionOf("g"), m, func(e error) { err = e })
	synctest.Wait()
	return err
}

// The log accepts what the coordinator writes. It refuses producers and transaction coordinators with
// an old epoch.
func TestTransactionalOffsetsInTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		if a, b := w.txnCommit(9, 3, 10), w.txnCommit(9, 3, 11); a != 0 || b != 0 {
			t.Fatalf("commits: %d, %d", a, b)
		}
		w.want(-1, 0)
		marker := runtime.Marker{ProducerID: 9, ProducerEpoch: 3, CoordinatorEpoch: 1, Commit: true, TransactionVersion: 2}
		if err := w.endTransaction(marker); !errors.Is(err, kerr.InvalidProducerEpoch) {
			t.Fatalf("marker of version 2 with the epoch of the records: %v", err)
		}
		marker.ProducerEpoch = 4
		if err := w.endTransaction(marker); err != nil {
			t.Fatal(err)
		}
		w.want(11, 0)
		if c := w.txnCommit(9, 3, 12); c != kerr.InvalidProducerEpoch.Code {
			t.Fatalf("commit of a fenced producer: %d", c)
		}
		marker.CoordinatorEpoch = 0
		if err := w.endTransaction(marker); !errors.Is(err, kerr.TransactionCoordinatorFenced) {
			t.Fatalf("marker of a fenced coordinator: %v", err)
		}
		w.lead(2)
		w.lead(1)
		w.want(11, 0)
		w.groups.Close()
	})
}

// A partition that has seen a later epoch of the producer refuses the marker. The transaction must
// complete nevertheless, and the producer must be able to start the next one (KAFKA-19999).
func TestSupersededMarkerCompletesTheTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(topic(ids.TransactionsTopic, txnTopicID, 1, 1)...)
		p := &simProducer{w: w, id: "x", version: 1}
		p.init()
		if err := errors.Join(p.add("t", 0), p.add("t", 1)); err != nil {
			t.Fatal(err)
		}
		if err := p.send(p.now, 1, 0, "committed"); err != nil {
			t.Fatal(err)
		}
		later := runtime.Marker{ProducerID: p.now.ID, ProducerEpoch: p.now.Epoch + 1}
		w.txns.WriteMarker(conn.Arrival{}, ids.TopicPartition{Topic: "t"}, later, func(err error) {
			if err != nil {
				t.Error(err)
			}
		})
		if err := p.end(true); err != nil {
			t.Fatal(err)
		}
		p.init()
		if got := w.visible("t", 1); len(got) != 1 {
			t.Errorf("committed: %v", got)
		}
		w.groups.Close()
		w.txns.Close()
	})
}

// DescribeTransactions lists the partitions that have no marker yet, as in Apache Kafka. The producer
// waits for these partitions.
func TestDescribeWhileMarkersAreWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(topic(ids.TransactionsTopic, txnTopicID, 1, 1)...)
		p := &simProducer{w: w, id: "x", version: 2}
		p.init()
		if err := errors.Join(p.add("t", 0), p.add("t", 1)); err != nil {
			t.Fatal(err)
		}
		describes := func(state string, partitions ...int32) {
			t.Helper()
			synctest.Wait()
			w.txns.Describe("x", func(s kmsg.DescribeTransactionsResponseTransactionState) {
				var got []int32
				for _, topic := range s.Topics {
					got = append(got, topic.Partitions...)
				}
				if s.State != state || !slices.Equal(got, partitions) {
					t.Errorf("%s with partitions %v, want %s with %v", s.State, got, state, partitions)
				}
			})
			synctest.Wait()
		}
		describes("Ongoing", 0, 1)
		w.leadPartition(topicID, 1, 2) // a broker that does not answer
		if err := p.end(true); err != nil {
			t.Fatal(err)
		}
		describes("PrepareCommit", 1)
		w.leadPartition(topicID, 1, 1)
		time.Sleep(2 * lastMarkerRetry)
		describes("CompleteCommit")
		w.groups.Close()
		w.txns.Close()
	})
}

// Apache Kafka's transaction coordinators do not know the errors of group coordinators for a marker.
func TestErrorOfAMarkerForGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.lead(2)
		got := error(nil)
		w.txns.WriteMarker(conn.Arrival{}, ids.TopicPartition{Topic: ids.OffsetsTopic, Partition: w.groups.PartitionOf("g")}, runtime.Marker{ProducerID: 9, CoordinatorEpoch: 1}, func(err error) { got = err })
		synctest.Wait()
		if !errors.Is(got, kerr.NotLeaderForPartition) {
			t.Error(got)
		}
		w.groups.Close()
		w.txns.Close()
	})
}
