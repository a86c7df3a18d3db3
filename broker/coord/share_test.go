package coord

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var shareID = ids.TopicID{0x40, 15: 3}

func finished(first, last ids.Offset) deliverystate.State {
	return deliverystate.State{StateEpoch: 1, LeaderEpoch: 4, StartOffset: ids.NoOffset,
		Batches: []deliverystate.Batch{{First: first, Last: last, DeliveryState: deliverystate.Acknowledged, DeliveryCount: 1}}}
}

// TestShareStateOfThisBroker writes states through the log of a broker, and waits until old records
// are deleted from the log. Then the coordinator loads the remaining records.
func TestShareStateOfThisBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.groups.Close()
		defer w.shares.Close()
		k := deliverystate.Key{Group: "g", TopicID: topicID, Partition: 1}
		results := 0
		ok := func(err *kerr.Error) {
			if results++; err != nil {
				t.Errorf("result %d: %v", results, err)
			}
		}
		w.shares.Persister.Initialize(k, deliverystate.State{StateEpoch: 1, StartOffset: 0}, ok) // the topic __share_group_state does not exist yet
		synctest.Wait()
		w.apply(topic(ids.ShareStateTopic, shareID, 1, 1)...)
		w.shares.Persister.Read(k, 4, func(_ deliverystate.State, err *kerr.Error) { ok(err) })
		for i := range ids.Offset(1000) {
			w.shares.Persister.Write(k, finished(2*i, 2*i), ok)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if results != 1002 || w.createdShares == 0 {
			t.Fatalf("%d results, topic created %d times", results, w.createdShares)
		}
		start, _, end, err := w.replicas.Offsets(ids.TopicPartition{Topic: ids.ShareStateTopic})
		if err != nil || start != 0 || end > 10 {
			t.Fatalf("the log has offsets %d to %d: waiting writes are not joined (%v)", start, end, err)
		}
		time.Sleep(15 * time.Minute)
		if start, _, _, _ = w.replicas.Offsets(ids.TopicPartition{Topic: ids.ShareStateTopic}); start < end-1 {
			t.Errorf("the log still begins at %d of %d", start, end)
		}
		w.shares.Resign(0, ids.NoEpoch)
		w.shares.Lead(0, 0)
		w.shares.Persister.Read(k, 4, func(s deliverystate.State, err *kerr.Error) {
			if ok(err); len(s.Batches) != 1000 {
				t.Errorf("%d records are finished", len(s.Batches))
			}
		})
		w.shares.Persister.Write(deliverystate.Key{Group: "g", TopicID: topicID}, finished(1, 1), func(err *kerr.Error) {
			if results++; err == nil || err.Code != kerr.InvalidRequest.Code {
				t.Errorf("write to a state that does not exist: %v", err)
			}
		})
		time.Sleep(time.Second)
		synctest.Wait()
		if results != 1004 {
			t.Errorf("%d results", results)
		}
		_, _, before, _ := w.replicas.Offsets(ids.TopicPartition{Topic: ids.ShareStateTopic})
		w.apply(&records.RemoveTopicRecord{TopicID: topicID})
		if _, _, after, _ := w.replicas.Offsets(ids.TopicPartition{Topic: ids.ShareStateTopic}); after != before+1 {
			t.Errorf("the log ended at %d, and at %d after the topic was deleted", before, after)
		}
	})
}

// sharePeer is another broker that coordinates share states. It answers each request when the
// test says so.
type sharePeer struct {
	requests chan *kmsg.WriteShareGroupStateRequest
	codes    chan int16
}

func (p *sharePeer) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	r := req.(*kmsg.WriteShareGroupStateRequest)
	p.requests <- r
	code := <-p.codes
	if code < 0 {
		return nil, errors.New("connection lost")
	}
	resp := r.ResponseKind().(*kmsg.WriteShareGroupStateResponse)
	for _, t := range r.Topics {
		out := kmsg.WriteShareGroupStateResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.WriteShareGroupStateResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp, nil
}

func (p *sharePeer) Versions() *conn.Versions { return nil }
func (p *sharePeer) Done() <-chan struct{}    { return nil }
func (p *sharePeer) Close() error             { return nil }

// TestShareStateOfAnotherBroker checks that operations for another broker are combined into requests,
// that temporary errors cause a retry, and that other errors are reported.
func TestShareStateOfAnotherBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.groups.Close()
		defer w.shares.Close()
		w.apply(topic(ids.ShareStateTopic, shareID, 1, 2)...)
		other := &sharePeer{make(chan *kmsg.WriteShareGroupStateRequest), make(chan int16)}
		w.peer = other
		var results []int16
		write := func(partition int32, offset ids.Offset) {
			w.shares.Persister.Write(deliverystate.Key{Group: "g", TopicID: topicID, Partition: partition}, finished(offset, offset), func(err *kerr.Error) {
				code := int16(0)
				if err != nil {
					code = err.Code
				}
				results = append(results, code)
			})
		}
		batches := func(r *kmsg.WriteShareGroupStateRequest) (out [][2]int64) {
			for _, t := range r.Topics {
				for _, b := range t.Partitions[0].StateBatches {
					out = append(out, [2]int64{int64(t.Partitions[0].Partition), b.FirstOffset})
				}
			}
			return out
		}
		write(0, 1)
		first := <-other.requests
		write(1, 2)
		write(2, 3)
		write(0, 4)
		write(0, 6)
		synctest.Wait()
		for i, step := range []struct {
			code int16
			next [][2]int64 // content of the next request
		}{
			{kerr.NotCoordinator.Code, [][2]int64{{1, 2}, {2, 3}}},
			{0, [][2]int64{{0, 1}}},
			{-1, [][2]int64{{0, 1}}}, // the connection is lost
			{0, [][2]int64{{0, 4}, {0, 6}}},
		} {
			if i == 0 && !cmp.Equal(batches(first), [][2]int64{{0, 1}}) {
				t.Fatalf("first request: %v", batches(first))
			}
			other.codes <- step.code
			if got := batches(<-other.requests); !cmp.Equal(got, step.next) {
				t.Fatalf("request after step %d: %v, want %v", i, got, step.next)
			}
		}
		other.codes <- kerr.FencedLeaderEpoch.Code
		synctest.Wait()
		if want := []int16{0, 0, 0, kerr.FencedLeaderEpoch.Code, kerr.FencedLeaderEpoch.Code}; !cmp.Equal(results, want) {
			t.Errorf("results %v, want %v", results, want)
		}
	})
}
