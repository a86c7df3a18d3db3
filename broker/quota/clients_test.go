package quota

import (
	"fmt"
	"math"
	"net/netip"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
)

var defaults = Settings{Samples: 11, PeriodMs: 1000}

// quotas returns the quotas of entities that are given as type and name; the name "-" is the default.
func quotas(t *testing.T, key string, value float64, entity ...string) *image.ClientQuotas {
	_, img := quotaChange(t, key, value, entity...)
	return img.ClientQuotas
}

// quotaChange returns the delta that sets a quota, and the image with this quota.
func quotaChange(t *testing.T, key string, value float64, entity ...string) (*image.Delta, *image.Image) {
	r := &records.ClientQuotaRecord{Key: key, Value: value}
	for i := 0; i < len(entity); i += 2 {
		p := records.EntityData{EntityType: entity[i]}
		if entity[i+1] != "-" {
			p.EntityName = &entity[i+1]
		}
		r.Entity = append(r.Entity, p)
	}
	d := image.NewDelta(image.Empty())
	if err := d.Replay(r); err != nil {
		t.Fatal(err)
	}
	return d, d.Apply(image.Provenance{})
}

// forHalfAMinute simulates connections that send their next request as soon as they may. The function
// request returns the time in ms after which its connection can send again.
func forHalfAMinute(connections int, request func(connection int, now int64) int64) {
	free := make([]int64, connections)
	for now := int64(5000); now < 35_000; now++ {
		for i := range free {
			if free[i] <= now {
				free[i] = now + request(i, now)
			}
		}
	}
}

// For 30 s, clients send as fast as the quota allows. Their rate must differ from the quota by at most
// 10 %. The number of their connections and the size of their requests must not matter.
func TestRatesOverHalfAMinute(t *testing.T) {
	const rate = 100_000
	for _, size := range []float64{100, 1000, 20_000, 100_000} {
		for _, connections := range []int{1, 5, 50} {
			t.Run(fmt.Sprintf("%.0f bytes on %d connections", size, connections), func(t *testing.T) {
				c := newClients(defaults)
				c.setQuotas(quotas(t, "producer_byte_rate", rate, "user", "u"))
				total := 0.0
				forHalfAMinute(connections, func(i int, now int64) int64 {
					total += size
					return 1 + c.use(client{produce, "u", fmt.Sprint(i)}, now, size)
				})
				excess := size * float64(connections) // each connection may exceed the quota by one request
				if total < 0.9*rate*30 || total > 1.1*rate*30+excess {
					t.Errorf("%.0f bytes in 30 s at %d a second", total, rate)
				}
			})
		}
	}
}

// serviceWith returns a Service with a quota for all client ids, and the time in ms that it sees.
func serviceWith(t *testing.T, key string, value float64) (*Service, *int64) {
	now := new(int64)
	s := New(defaults, func() int64 { return *now })
	s.Apply(quotaChange(t, key, value, "client-id", "-"))
	return s, now
}

// For 30 s, a client fetches as fast as it can. The records that it gets must differ from its quota by at
// most 10 %, because all its connections together get at most one response beyond the quota.
func TestFetchRateOverHalfAMinute(t *testing.T) {
	const rate = 100_000
	for _, size := range []int{1000, 20_000, 100_000} {
		for _, connections := range []int{1, 5, 50} {
			s, clock := serviceWith(t, "consumer_byte_rate", rate)
			call, total := &conn.Call{Header: frame.Header{ClientID: "c"}}, 0
			forHalfAMinute(connections, func(_ int, now int64) int64 {
				*clock = now
				n := min(size, s.FetchMax(call))
				pause, allowed := s.Fetched(call, n)
				if allowed {
					total += n
				}
				return 1 + pause.Milliseconds()
			})
			if total < rate*27 || total > rate*33 {
				t.Errorf("responses of %d bytes on %d connections: %d bytes in 30 s at %d a second", size, connections, total, rate)
			}
		}
	}
}

// For 30 s, a client sends requests as fast as it can. The time of their handlers must differ from its
// quota by at most 10 %. As in Kafka, a pause lasts at most one period, so the quota only holds if the
// connections together cannot use more than it with such pauses.
func TestRequestTimeOverHalfAMinute(t *testing.T) {
	const percent = 10
	for _, x := range []struct {
		connections int
		ms          int64 // time of each request
	}{{1, 1}, {1, 20}, {1, 90}, {5, 5}, {50, 1}} {
		s, clock := serviceWith(t, "request_percentage", percent)
		call, total := &conn.Call{Header: frame.Header{ClientID: "c"}}, int64(0)
		forHalfAMinute(x.connections, func(_ int, now int64) int64 {
			*clock = now + x.ms
			total += x.ms
			return x.ms + s.ChargeWork(call, ms(x.ms)).Milliseconds()
		})
		if total < percent*270 || total > percent*330 {
			t.Errorf("%d connections with requests of %d ms: %d ms in 30 s at %d %%", x.connections, x.ms, total, percent)
		}
	}
}

// A client that has used less than its quota may use more for a while. Kafka also allows this, because
// it limits the average over several periods.
func TestUnusedQuotaIsSaved(t *testing.T) {
	c := newClients(defaults)
	c.setQuotas(quotas(t, "consumer_byte_rate", 100, "client-id", "-"))
	who := client{fetch, "u", "c"}
	for _, x := range []struct {
		now    int64
		amount float64
		pause  int64
	}{{1000, 100, 0}, {1000, 50, 500}, {1500, 0, 0}, {61_500, 1000, 0}, {61_500, 1, 10}, {61_510, 0, 0}} {
		if got := c.use(who, x.now, x.amount); got != x.pause {
			t.Errorf("%v: the client must pause for %d ms", x, got)
		}
	}
	if got := c.maxSaved(who, 0); got != 1000 {
		t.Errorf("%v bytes at once", got)
	}
	if c.use(client{fetch, "u", ""}, 62_000, 1e9) != 0 || c.maxSaved(client{produce, "u", "c"}, 0) != 0 {
		t.Error("the quota applies to another client or kind")
	}
}

// Thirty connections overdraw a shared quota. They pause for what they have used. A small producer pauses for about
// the window at most, and not at all when the window has passed.
func TestDebtIsLimitedToTheWindow(t *testing.T) {
	c := newClients(defaults)
	c.setQuotas(quotas(t, "producer_byte_rate", 20_000, "client-id", "shop"))
	who, pause := client{produce, "u", "shop"}, int64(0)
	for range 30 {
		pause = c.use(who, 0, 400_000)
	}
	if pause != 599_000 {
		t.Errorf("the last large producer pauses for %d ms", pause)
	}
	if pause = c.use(who, 0, 10); pause < 10_000 || pause > 11_000 {
		t.Errorf("a small producer pauses for %d ms", pause)
	}
	if pause = c.use(who, 11_000, 10_000); pause != 0 {
		t.Errorf("a pause of %d ms after the window", pause)
	}
	if pause = c.use(who, 11_000, 30_000); pause != 1000 {
		t.Errorf("a pause of %d ms for the quota of a second", pause)
	}
}

// After a request that needs much CPU time, the client pauses for at most one period. One expensive
// request must not slow the client down for a long time.
func TestRequestTime(t *testing.T) {
	c := newClients(defaults)
	c.setQuotas(quotas(t, "request_percentage", 10, "user", "-"))
	who := client{request, "u", "c"}
	if got := c.use(who, 0, 100*3600); got != 1000 {
		t.Errorf("a pause of %d ms", got)
	}
	if got := c.use(who, 10_000, 0); got != 0 {
		t.Errorf("another pause of %d ms after 10 s", got)
	}
}

func TestNewQuotaAppliesToTheRecentPast(t *testing.T) {
	c := newClients(defaults)
	c.setQuotas(quotas(t, "producer_byte_rate", 100, "user", "u"))
	who := client{produce, "u", "c"}
	if got := c.use(who, 0, 1100); got != 10_000 {
		t.Errorf("a pause of %d ms", got)
	}
	c.setQuotas(quotas(t, "producer_byte_rate", 1000, "user", "u"))
	if got := c.use(who, 0, 0); got != 1000 {
		t.Errorf("a pause of %d ms with a larger quota", got)
	}
	c.setQuotas(&image.ClientQuotas{})
	if got := c.use(who, 0, 1e9); got != 0 {
		t.Errorf("a pause of %d ms without a quota", got)
	}
}

func TestIdleClientsAreForgotten(t *testing.T) {
	c := newClients(defaults)
	c.setQuotas(quotas(t, "producer_byte_rate", 100, "client-id", "-"))
	for i := range int64(10 * maxIdle) {
		c.use(client{produce, "u", fmt.Sprint(i)}, i*100, 1000)
	}
	if n, m := len(c.limits), len(c.buckets); n > 2*maxIdle || m > 2*maxIdle {
		t.Errorf("%d clients and %d buckets", n, m)
	}
	if got := c.use(client{produce, "u", fmt.Sprint(10*maxIdle - 1)}, 10*maxIdle*100, 0); got == 0 {
		t.Error("a busy client was forgotten")
	}
}

func TestConnectionRates(t *testing.T) {
	c := newConnections(defaults)
	c.addresses = ratesOf(quotas(t, "connection_creation_rate", 5, "ip", "10.0.0.1"), func(s string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(s)} })
	limited, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	accepted := 0
	for now := int64(0); now < 30_000; now += 10 {
		delay, refuse := c.accept("CLIENTS", limited, now)
		if delay != 0 {
			t.Fatalf("the listener waits for %d ms because of one address", delay)
		}
		if refuse == 0 {
			accepted++
		}
		if _, refuse := c.accept("CLIENTS", other, now); refuse != 0 {
			t.Fatal("an address without a quota was refused")
		}
	}
	if math.Abs(float64(accepted)-150) > 15 {
		t.Errorf("%d connections in 30 s at 5 a second", accepted)
	}
}

func TestListenerRates(t *testing.T) {
	c := newConnections(defaults)
	c.listeners = listenerRates{broker: 10, each: map[string]float64{"slow": 2}, exempt: "internal"}
	at := netip.MustParseAddr("10.0.0.1")
	for _, x := range []struct {
		listener string
		wanted   int
	}{{"SLOW", 60}, {"INTERNAL", 30_000}, {"OTHER", 300}} {
		n := 0
		for now := int64(0); now < 30_000; now++ {
			delay, _ := c.accept(x.listener, at, now)
			now += delay
			n++
		}
		if n > x.wanted*11/10 || n < x.wanted*9/10 {
			t.Errorf("%s: %d connections in 30 s", x.listener, n)
		}
		clear(c.to)
	}
}
