// Package quota limits what clients may do, with the quotas of kafka-configs.sh.
//
// The decisions are in bucket.go, clients.go and connections.go. These files use no locks and no
// clocks. Service adds the lock and the clock. Producers and consumers have a limit for bytes per
// second. In addition, all clients have a limit for the time that the broker spends on their requests.
// A client that exceeds a limit gets its response at once, with a throttle time. During the throttle
// time, protocol/conn handles no request of the client's connection (KIP-219). As in Kafka, each
// broker applies the quotas separately.
package quota

import "github.com/gregorbroker/gregor/controller/image"

// kind says what a quota of a user or client id limits.
type kind uint8

const (
	produce kind = iota // bytes per second
	fetch               // bytes per second
	request             // percent of the time of one thread
	kinds
)

// keys are the names of the quotas in the metadata.
var keys = [kinds]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage"}

// maxIdle is a number of clients. If there are more clients, the idle ones are removed.
const maxIdle = 1000

// clients holds how much each client may still use.
type clients struct {
	settings Settings
	quotas   *image.ClientQuotas
	// limits has an entry for each client that has sent a request since the quotas changed.
	limits map[client]limit
	// buckets contains the amounts that clients may still use. It is not cleared when the quotas change.
	buckets map[holder]*bucket
	// forgetAt is a number of clients. When the map `limits` has entries for this many clients, idle
	// clients are removed.
	forgetAt int
}

// client is the user and the client id of a request.
type client struct {
	kind     kind
	user, id string
}

// holder identifies the clients that share a bucket.
type holder struct {
	kind kind
	image.QuotaHolder
}

// limit is the quota of a client. The field `bucket` is nil if the client has no quota.
type limit struct {
	rate   float64
	bucket *bucket
}

func newClients(s Settings) *clients {
	return &clients{settings: s, limits: map[client]limit{}, buckets: map[holder]*bucket{}, forgetAt: maxIdle}
}

// setQuotas replaces the quotas.
func (c *clients) setQuotas(q *image.ClientQuotas) {
	c.quotas = q
	clear(c.limits)
}

// limitOf returns the quota of a client.
func (c *clients) limitOf(who client, now int64) limit {
	if l, known := c.limits[who]; known {
		return l
	}
	if len(c.limits) >= c.forgetAt {
		c.forget(now)
	}
	l := limit{}
	if by, rate, ok := c.quotas.Find(keys[who.kind], who.user, who.id); ok {
		h := holder{who.kind, by}
		if c.buckets[h] == nil {
			c.buckets[h] = newBucket(c.settings, now, rate)
		}
		l = limit{rate, c.buckets[h]}
	}
	c.limits[who] = l
	return l
}

// forget removes the clients without a quota, and the clients whose bucket is full because they were
// idle.
func (c *clients) forget(now int64) {
	busy := map[*bucket]bool{}
	for who, l := range c.limits {
		if l.bucket == nil || l.bucket.isFull(c.settings, now, l.rate) {
			delete(c.limits, who)
		} else {
			busy[l.bucket] = true
		}
	}
	for h, b := range c.buckets {
		if !busy[b] {
			delete(c.buckets, h)
		}
	}
	c.forgetAt = max(maxIdle, 2*len(c.limits))
}

// use subtracts an amount from the client's bucket, and returns the time in ms for which the client
// must pause. If the quota is request_percentage, the pause is at most one period, as in Kafka,
// because the client's heartbeats must not be late.
func (c *clients) use(who client, now int64, amount float64) int64 {
	l := c.limitOf(who, now)
	if l.bucket == nil {
		return 0
	}
	pause := l.bucket.take(c.settings, now, l.rate, amount)
	if who.kind == request {
		pause = min(pause, c.settings.PeriodMs)
	}
	return pause
}

// maxSaved returns the largest amount that a client can save up, 0 if it has no quota.
func (c *clients) maxSaved(who client, now int64) float64 {
	return c.limitOf(who, now).rate * float64(c.settings.savedMs()) / 1000
}
