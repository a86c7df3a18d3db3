package api

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// quotas returns an image with the given mutation rates. Each key of the map `rates` holds a user and
// a client-id; "-" stands for the default user or client-id.
func quotas(t *testing.T, rates map[[2]string]float64) *image.Image {
	d := image.NewDelta(image.Empty())
	for e, rate := range rates {
		r := &records.ClientQuotaRecord{Key: mutationRate, Value: rate}
		for i, typ := range []string{"user", "client-id"} {
			if e[i] == "" {
				continue
			}
			p := records.EntityData{EntityType: typ}
			if e[i] != "-" {
				p.EntityName = &e[i]
			}
			r.Entity = append(r.Entity, p)
		}
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return d.Apply(image.Provenance{})
}

// mutator returns a function that charges the requests of a client with a quota. The quota's window is
// 10 s.
func mutator(t *testing.T, rate float64) func(now int64, key apikey.Key, version int16, partitions int) (refused bool, throttle int32) {
	img := quotas(t, map[[2]string]float64{{"ANONYMOUS", ""}: rate})
	m := mutations{window: 10, buckets: map[image.QuotaHolder]*bucket{}}
	return func(now int64, key apikey.Key, version int16, partitions int) (refused bool, throttle int32) {
		s := m.charge(&decide.Env{Image: img, Now: now}, &request{header: frame.Header{Key: key, Version: version, ClientID: "c"}, client: authz.Client{Principal: principal.Anonymous}})
		if s == nil {
			return false, 0
		}
		err := s.charge(partitions)
		resp := &kmsg.CreateTopicsResponse{}
		s.setThrottle(resp)
		return err != nil, resp.ThrottleMillis
	}
}

// A client that returns exactly at the end of its pause is served.
func TestMutationQuotaAfterThePause(t *testing.T) {
	for rate := range 50 {
		for now := range int64(10) {
			take := mutator(t, float64(rate+1))
			take(0, apikey.CreateTopics, 7, 10*(rate+1)+7)
			refused, pause := take(now, apikey.CreateTopics, 7, 1)
			if again, _ := take(now+int64(pause), apikey.CreateTopics, 7, 1); !refused || again {
				t.Errorf("quota %d: refused %v with a pause of %d ms, refused after it %v", rate+1, refused, pause, again)
			}
		}
	}
}

func TestMutationQuota(t *testing.T) {
	take := mutator(t, 2)
	for i, x := range []struct {
		now        int64
		version    int16
		partitions int
		refused    bool
		throttle   int32
	}{
		{1000, 7, 15, false, 0},    // a new bucket has 20 tokens
		{1000, 7, 25, false, 0},    // a request may take more tokens than the bucket has
		{1000, 7, 1, true, 10_000}, // the bucket has -20 tokens
		{6000, 7, 1, true, 5000},   // the bucket has -10 tokens
		{6000, 5, 4, false, 7000},  // an old client is not refused, but throttled
		{13_000, 7, 1, false, 0},   // a bucket with 0 tokens still accepts a request
		{1e9, 7, 20, false, 0},     // after a long pause, the bucket is full again: it has 20 tokens
		{1e9, 7, 1, false, 0},
		{1e9, 7, 1, true, 500},
	} {
		if refused, throttle := take(x.now, apikey.CreateTopics, x.version, x.partitions); refused != x.refused || throttle != x.throttle {
			t.Errorf("step %d: refused %v, pause %d ms", i, refused, throttle)
		}
	}
	if refused, _ := take(1e9, apikey.ElectLeaders, 2, 100); refused {
		t.Error("an election is charged")
	}
	m := mutations{}
	if s := m.charge(&decide.Env{Image: image.Empty()}, &request{header: frame.Header{Key: apikey.CreateTopics}}); s != nil {
		t.Error("charged without a quota")
	}
}

// TestBucketsAreForgotten: buckets of clients that sent few requests are removed.
func TestBucketsAreForgotten(t *testing.T) {
	img := quotas(t, map[[2]string]float64{{"", "-"}: 1})
	m := mutations{window: 10, buckets: map[image.QuotaHolder]*bucket{}}
	for i := range 10 * maxBuckets {
		r := &request{header: frame.Header{Key: apikey.CreateTopics, Version: 7, ClientID: string(rune(i))}}
		if err := m.charge(&decide.Env{Image: img, Now: int64(i) * 100}, r).charge(1); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(m.buckets); n > 2*maxBuckets || n == 0 {
		t.Errorf("%d buckets", n)
	}
}
