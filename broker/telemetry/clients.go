package telemetry

import (
	"cmp"
	"errors"
	"maps"
	"slices"
)

// Limits for the clients of one broker. Clients and metrics beyond these limits are not kept.
const (
	maxClients         = 16_384
	maxSeriesPerClient = 1000
	maxSeries          = 100_000
	maxSeriesBytes     = 32 << 20
)

// Errors of requests that a client sends.
var (
	ErrTooEarly            = errors.New("the request arrived before the push interval had passed")
	ErrTerminated          = errors.New("the client has sent its last metrics before")
	ErrUnknownSubscription = errors.New("the subscription has changed")
)

// instance is a client that has asked for its subscription or sent metrics.
type instance struct {
	Client
	clientSubscription
	generation            int   // generation of the subscriptions from which clientSubscription was computed
	asked, sent, lastSeen int64 // times; -1 = never
	mustAsk               bool  // the broker refused the last metrics, so the client must ask for its subscription again
	terminated            bool
	series                []Series
}

// clients holds the clients of a broker. Times are in ms.
type clients struct {
	subscriptions []subscription
	generation    int
	byID          map[[16]byte]*instance
	series        int // number of series of all clients
	bytes         int // of these series
}

// get returns a client, with its present subscription.
func (c *clients) get(id [16]byte, who Client, now int64) *instance {
	i := c.byID[id]
	if i == nil {
		c.makeSpace(now)
		i = &instance{asked: -1, sent: -1, generation: -1}
		c.byID[id] = i
	}
	i.lastSeen = now
	if i.generation != c.generation {
		i.Client, i.clientSubscription, i.generation = who, wantedFrom(c.subscriptions, id, who), c.generation
		i.asked, i.sent = -1, -1 // the client may send its next request at once
	}
	return i
}

// ask handles a client that asks for its subscription.
func (c *clients) ask(id [16]byte, who Client, now int64) (clientSubscription, error) {
	i := c.get(id, who, now)
	if last := max(i.asked, i.sent); last >= 0 && now-last < int64(i.intervalMs) && !i.mustAsk {
		return clientSubscription{}, ErrTooEarly
	}
	i.asked, i.mustAsk = now, false
	return i.clientSubscription, nil
}

// admit returns an error if a client may not send metrics now.
func (c *clients) admit(id [16]byte, who Client, subscription int32, last bool, now int64) error {
	i := c.get(id, who, now)
	if i.terminated {
		return ErrTerminated
	}
	i.terminated = last
	// After a client has received a subscription, it sends its first metrics 0.5 to 1.5 intervals later.
	// So these metrics may arrive less than one interval after the previous ones.
	if early := i.sent >= 0 && i.asked <= i.sent && now-i.sent < int64(i.intervalMs); early && !last {
		return ErrTooEarly
	}
	i.sent = now
	if subscription != i.id {
		i.mustAsk = true
		return ErrUnknownSubscription
	}
	return nil
}

// keep replaces the stored metrics of a client by its latest metrics.
func (c *clients) keep(id [16]byte, series []Series) {
	i := c.byID[id]
	if i == nil {
		return
	}
	c.dropSeries(i)
	for _, s := range series { // copied, because a part of the slice would keep all of it in memory
		size := s.size()
		if len(i.series) == maxSeriesPerClient || c.series == maxSeries || c.bytes+size > maxSeriesBytes {
			return
		}
		i.series = append(i.series, s)
		c.series, c.bytes = c.series+1, c.bytes+size
	}
}

func (c *clients) dropSeries(i *instance) {
	for _, s := range i.series {
		c.bytes -= s.size()
	}
	c.series, i.series = c.series-len(i.series), nil
}

// expire removes the clients that have sent nothing for three intervals.
func (c *clients) expire(now int64) {
	for id, i := range c.byID {
		if now-i.lastSeen > 3*int64(i.intervalMs) {
			c.remove(id)
		}
	}
}

// makeSpace makes room for another client. It first removes expired clients. If no client has expired,
// it removes an eighth of the clients: those that have been silent for the longest time.
func (c *clients) makeSpace(now int64) {
	if len(c.byID) < maxClients {
		return
	}
	if c.expire(now); len(c.byID) < maxClients {
		return
	}
	all := slices.Collect(maps.Keys(c.byID))
	slices.SortFunc(all, func(a, b [16]byte) int { return cmp.Compare(c.byID[a].lastSeen, c.byID[b].lastSeen) })
	for _, id := range all[:maxClients/8] {
		c.remove(id)
	}
}

func (c *clients) remove(id [16]byte) {
	c.dropSeries(c.byID[id])
	delete(c.byID, id)
}
