package integration

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// client returns a client that ignores the throttle times in responses.
func (b *broker) client(id string) *conn.Client {
	b.T.Helper()
	c, err := conn.Dial(context.Background(), func(ctx context.Context) (net.Conn, error) { return loopback.DialContext(ctx, "tcp", b.Address) }, id)
	if err != nil {
		b.T.Fatal(err)
	}
	b.T.Cleanup(func() { c.Close() })
	return c
}

// produceRequest returns a request with one batch of n bytes for partition 0 of t.
func produceRequest(t *testing.T, n int) *kmsg.ProduceRequest {
	w := batch.NewBuilder(batch.Options{})
	w.Append(time.Now().UnixMilli(), nil, make([]byte, n), nil)
	records, err := w.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, 1, 10_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}
	return req
}

func fetchRequest(offset int64) *kmsg.FetchRequest {
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.MaxBytes, req.SessionEpoch, req.ReplicaID = 12, 1<<30, -1, -1
	part.FetchOffset, part.PartitionMaxBytes = offset, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	return req
}

// A client transfers as many bytes per second as its quota permits, not more. The throttle times in
// the responses are not longer than necessary. The test does not check a maximum duration, because the
// machine may be busy.
func TestByteRates(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const rate, size, total = 1_000_000, 100_000, 2_000_000
		b := startBroker(t)
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		unlimited := b.client("other")
		for range 10 {
			if _, err := unlimited.Do(context.Background(), produceRequest(t, size)); err != nil {
				t.Fatal(err)
			}
		}
		b.SetQuota("producer_byte_rate", rate, "client-id", "")
		b.SetQuota("consumer_byte_rate", rate, "user", "ANONYMOUS")
		for name, transfer := range map[string]func(c *conn.Client) (n int, throttle int32){
			"produce": func(c *conn.Client) (int, int32) {
				resp, err := c.Do(context.Background(), produceRequest(t, size))
				if err != nil {
					t.Fatal(err)
				}
				return size, resp.(*kmsg.ProduceResponse).ThrottleMillis
			},
			"fetch": func(c *conn.Client) (int, int32) {
				resp, err := c.Do(context.Background(), fetchRequest(0))
				if err != nil {
					t.Fatal(err)
				}
				r, n := resp.(*kmsg.FetchResponse), 0
				for _, topic := range r.Topics {
					n += len(topic.Partitions[0].RecordBatches)
				}
				return n, r.ThrottleMillis
			},
		} {
			t.Log(name)
			c, began, n, told := b.client(name), time.Now(), 0, time.Duration(0)
			for n < total {
				m, throttle := transfer(c)
				n, told = n+m, told+time.Duration(throttle)*time.Millisecond
			}
			if _, err := c.Do(context.Background(), kmsg.NewPtrApiVersionsRequest()); err != nil { // wait for the end of the last throttle time: the broker answers this request only then
				t.Fatal(err)
			}
			due := time.Duration(float64(n)/rate*float64(time.Second)) - time.Second // the quota of the first second can be used at once
			if took := time.Since(began); took < due*9/10 {
				t.Errorf("%d bytes in %v", n, took)
			}
			if told > due*11/10 {
				t.Errorf("a pause of %v for %d bytes", told, n)
			}
		}
	})
}

func TestRequestTimeQuota(t *testing.T) {
	t.Parallel()
	rig.Simulate(t) // in virtual time, a request takes no time
	b := startBroker(t)
	b.SetQuota("request_percentage", 0.001, "user", "", "client-id", "busy")
	c := b.client("busy")
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 9
	for range 100 {
		resp, err := c.Do(context.Background(), req)
		if err != nil {
			t.Fatal(err)
		}
		if ms := resp.(*kmsg.MetadataResponse).ThrottleMillis; ms > 1000 {
			t.Fatalf("a pause of %d ms", ms)
		} else if ms > 0 {
			return
		}
	}
	t.Error("the client is never told to pause")
}

// If the controller refuses a request because a mutation quota is exceeded, the broker returns the
// controller's error and throttle time to the client.
func TestMutationQuotaThroughTheBroker(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t)
		b.SetQuota("controller_mutation_rate", 10, "client-id", "creator")
		c := b.client("creator")
		create := func(name string, partitions int32) *kmsg.CreateTopicsResponse {
			req, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
			req.Version, topic.Topic, topic.NumPartitions, topic.ReplicationFactor = 7, name, partitions, 1
			req.Topics = append(req.Topics, topic)
			resp, err := c.Do(context.Background(), req)
			if err != nil {
				t.Fatal(err)
			}
			return resp.(*kmsg.CreateTopicsResponse)
		}
		// The client may create 110 partitions at once. The sixth request exceeds the quota, or a later one if the
		// machine is slow. At most 23 partitions are then too many, which makes a pause of 2.3 s.
		r := create("first", 23)
		for n := 0; n < 100 && r.Topics[0].ErrorCode == 0; n++ {
			r = create(fmt.Sprint("next", n), 23)
		}
		if r.Topics[0].ErrorCode != kerr.ThrottlingQuotaExceeded.Code || r.ThrottleMillis == 0 || r.ThrottleMillis > 2300 {
			t.Errorf("%v, with a throttle time of %d ms", kerr.ErrorForCode(r.Topics[0].ErrorCode), r.ThrottleMillis)
		}
		if r := create("more", 1); r.Topics[0].ErrorCode != 0 {
			t.Errorf("the client was answered before the end of its pause: %v", kerr.ErrorForCode(r.Topics[0].ErrorCode))
		}
	})
}

// A quota that delays the creation of topics does not delay the other requests of the broker to the active
// controller, such as heartbeats.
func TestMutationQuotaDelaysOnlyNewTopics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t)
		b.SetQuota("controller_mutation_rate", 1, "user", "")
		do := func(req kmsg.Request) kmsg.Response { // each request has a connection of its own, because the broker pauses them
			resp, err := b.client("x").Do(context.Background(), req)
			if err != nil {
				t.Fatal(err)
			}
			return resp
		}
		create := kmsg.NewPtrCreateTopicsRequest()
		create.Version, create.TimeoutMillis = 7, 30_000
		create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 60, ReplicationFactor: 1}} // uses up the quota
		do(create)
		find := kmsg.NewPtrFindCoordinatorRequest() // the broker must create __transaction_state
		find.Version, find.CoordinatorType, find.CoordinatorKey = 3, 1, "x"
		do(find)
		b.AwaitOutput("could not be created automatically")
		ids := kmsg.NewPtrInitProducerIDRequest() // the broker asks the controller for a block of producer ids
		ids.Version = 4
		if r := do(ids).(*kmsg.InitProducerIDResponse); r.ErrorCode != 0 {
			t.Error(kerr.ErrorForCode(r.ErrorCode))
		}
	})
}
