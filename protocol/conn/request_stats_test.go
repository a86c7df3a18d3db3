package conn

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestHistogramBuckets(t *testing.T) {
	for range 100_000 {
		v := rand.Uint64() >> (32 + rand.IntN(32))
		if end := BucketEnd(bucketOf(v)); end < v || end > v+v/4 {
			t.Fatalf("%d is in a bucket that ends with %d", v, end)
		}
	}
	for i := range histogramSize {
		if bucketOf(BucketEnd(i)) != i || bucketOf(BucketEnd(i)+1) != min(i+1, histogramSize-1) {
			t.Fatalf("bucket %d ends with %d", i, BucketEnd(i))
		}
	}
}

// Each part of a request's time is counted in its own phase.
func TestPhasesOfRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dial := Pipe()
		s := NewServer(Options{})
		defer s.Close()
		go s.Serve(l, "TEST", HandlerFunc(func(c *Call) {
			time.Sleep(2 * time.Millisecond)
			time.AfterFunc(30*time.Millisecond, func() {
				c.Throttle(4 * time.Millisecond)
				c.Reply(&kmsg.HeartbeatResponse{Version: 1, ErrorCode: 27})
			})
		}), ListenerOptions{})
		c, err := dial(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.Write(append(request(apikey.Heartbeat, 1, 1), request(apikey.Heartbeat, 1, 2)...))
		readReply(t, c)
		readReply(t, c)
		synctest.Wait()
		byKey, _ := s.Requests()
		got := byKey[apikey.Heartbeat]
		want := [Phases]uint64{QueueTime: 34_000, LocalTime: 4000, RemoteTime: 60_000, ThrottleTime: 8000, TotalTime: 98_000}
		want[RequestSize] = got.Sums[RequestSize]
		if got.Requests != 2 || got.Failed != 2 || got.Errors[27] != 2 || got.Sums != want {
			t.Errorf("%d requests, errors %v, times %v, want %v", got.Requests, got.Errors, got.Sums, want)
		}
		if got.Buckets[QueueTime][0] != 1 || got.Buckets[SendTime][0] != 2 {
			t.Error("requests without a phase are not in its first bucket")
		}
	})
}

// BenchmarkCountRequest measures how much time the metrics of a Produce request take.
func BenchmarkCountRequest(b *testing.B) {
	s, now := NewServer(Options{}), time.Now()
	c := &Call{Conn: &Conn{srv: s}, Received: now, started: now, replied: now.Add(20 * time.Microsecond), bodySize: 1000}
	resp := &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: make([]kmsg.ProduceResponseTopicPartition, 1)}}}
	b.ReportAllocs()
	for b.Loop() {
		c.countErrors(resp)
		s.requests.count(c, c.replied, time.Now())
	}
}
