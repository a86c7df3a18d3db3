package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// crowd holds the members of one group. They send heartbeats at the interval that the coordinator sets.
type crowd struct {
	o          options
	addr       string
	begin      time.Time
	partitions int
	members    []*member
	dials      chan struct{} // limits the members that connect at the same time
	beats      atomic.Int64
	errs       atomic.Int64
	why        atomic.Value
	change     atomic.Int64 // time from the start of the measurement to the last join or change of partitions
	joined     atomic.Int64

	mu           sync.Mutex
	owned        map[partition]bool
	doubleOwners int // how often a partition had two owners at the same time
}

type partition struct {
	topic [16]byte
	index int32
}

func newCrowd(ctx context.Context, o options) (*crowd, error) {
	if err := raiseFileLimit(uint64(o.n/o.perConnection) + 200); err != nil {
		return nil, err
	}
	addr, err := o.coordinator(ctx, o.group)
	return &crowd{o: o, addr: addr, begin: time.Now(), partitions: max(o.topics, 1) * o.partitions,
		dials: make(chan struct{}, 64), owned: map[partition]bool{}}, err
}

func (c *crowd) changed() { c.change.Store(int64(time.Since(c.begin))) }

func (c *crowd) fail(why any) {
	c.errs.Add(1)
	c.why.Store(fmt.Sprint(why))
}

// line is a connection on which several requests may be in flight.
type line struct {
	dial func() error // connects at its first call
	mu   sync.Mutex   // guards out and last
	out  *wire
	in   *wire
	last chan struct{} // closed when the response to the latest request was read
}

func (c *crowd) newLine(addr string) *line {
	l := &line{last: make(chan struct{})}
	close(l.last)
	l.dial = sync.OnceValue(func() (err error) {
		c.dials <- struct{}{}
		defer func() { <-c.dials }()
		if l.out, err = dialWire(addr, ""); err == nil {
			l.in = &wire{conn: l.out.conn}
		}
		return err
	})
	return l
}

func (l *line) do(req kmsg.Request) (kmsg.Response, error) {
	if err := l.dial(); err != nil {
		return nil, err
	}
	read := make(chan struct{})
	defer close(read)
	l.mu.Lock()
	earlier := l.last
	l.last = read
	err := l.out.write(req)
	l.mu.Unlock()
	if <-earlier; err != nil {
		return nil, err
	}
	return l.in.read(req)
}

// member is one KIP-848 member.
type member struct {
	c            *crowd
	line         *line
	id           string
	rack         *string
	stop, left   chan struct{}
	epoch        int32
	full         bool // the next heartbeat has all fields
	owned        []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic
	ownedChanged bool // its partitions have changed since its last heartbeat
}

// run joins the group and sends heartbeats until the member is stopped.
func (m *member) run() {
	defer close(m.left)
	for {
		wait := m.beat()
		select {
		case <-m.stop:
			m.take(nil)
			m.epoch, m.ownedChanged, m.full = -1, false, false
			m.beat()
			return
		case <-time.After(wait):
		}
	}
}

// leave returns when the member has left.
func (m *member) leave() {
	close(m.stop)
	<-m.left
}

// beat sends one heartbeat and returns the delay before the next.
func (m *member) beat() time.Duration {
	r, err := m.line.do(m.request())
	m.c.beats.Add(1)
	if err != nil {
		m.c.fail(err)
		return time.Second
	}
	resp := r.(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.ErrorCode != 0 {
		m.c.fail(resp.ErrorCode)
		return 500 * time.Millisecond
	}
	if m.full {
		m.full = false
		m.c.joined.Add(1)
	}
	m.epoch = resp.MemberEpoch
	if resp.MemberID != nil {
		m.id = *resp.MemberID
	}
	if resp.Assignment == nil {
		return time.Duration(resp.HeartbeatIntervalMillis) * time.Millisecond
	}
	m.take(resp.Assignment.Topics)
	return 0 // acknowledge at once, as the Java client does
}

func (m *member) request() *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version = 1
	req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = m.c.o.group, m.id, m.epoch, -1
	switch {
	case m.full:
		assignor := "uniform"
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.ServerAssignor = 60_000, []string{m.c.o.topic}, &assignor
		req.RackID, req.Topics = m.rack, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if m.c.o.topics > 0 {
			req.SubscribedTopicNames, req.SubscribedTopicRegex = []string{}, new(m.c.o.topic+"-.*")
		}
	case m.ownedChanged:
		m.ownedChanged = false
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range m.owned {
			rt := kmsg.NewConsumerGroupHeartbeatRequestTopic()
			rt.TopicID, rt.Partitions = t.TopicID, t.Partitions
			req.Topics = append(req.Topics, rt)
		}
	}
	return req
}

// take replaces the member's partitions by an assignment.
func (m *member) take(topics []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic) {
	c := m.c
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range m.owned {
		for _, p := range t.Partitions {
			delete(c.owned, partition{t.TopicID, p})
		}
	}
	for _, t := range topics {
		for _, p := range t.Partitions {
			if c.owned[partition{t.TopicID, p}] {
				c.doubleOwners++
			}
			c.owned[partition{t.TopicID, p}] = true
		}
	}
	m.owned, m.ownedChanged = topics, true
	c.changed()
}

func (m *member) hasPartitions() bool {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	return len(m.owned) > 0
}

func (c *crowd) count() (owned, ownedTwice int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.owned), c.doubleOwners
}

// launch starts another member. If l is nil, the member gets a new connection, or shares that of the previous one.
func (c *crowd) launch(l *line) {
	i := len(c.members)
	switch {
	case l != nil:
	case i%c.o.perConnection > 0 && i < c.o.n:
		l = c.members[i-1].line
	default:
		l = c.newLine(spread(c.addr, i, c.o.addresses))
	}
	m := &member{c: c, line: l, id: fmt.Sprintf("%s-m%06d", c.o.group, i), full: true, stop: make(chan struct{}), left: make(chan struct{})}
	if racks := strings.Split(c.o.racks, ","); c.o.racks != "" {
		m.rack = &racks[i%len(racks)]
	}
	c.members = append(c.members, m)
	go m.run()
}

// settle waits until every partition has one owner and nothing has changed for longer than a heartbeat
// interval. It returns the time from the start of the measured phase to the last change. If settle has
// waited longer than limit, it returns -1. The first parameter is the start of the measured phase.
func (c *crowd) settle(from time.Duration, limit time.Duration) time.Duration {
	const quiet = 6 * time.Second
	for {
		time.Sleep(50 * time.Millisecond)
		last, now := time.Duration(c.change.Load()), time.Since(c.begin)
		owned, _ := c.count()
		if owned == c.partitions && int(c.joined.Load()) == len(c.members) && now-max(last, from) > quiet {
			return max(last-from, 0)
		}
		if now-from > limit {
			return -1
		}
	}
}

// members is a mode of kbench that measures three things: the time until -n members have joined and
// have their partitions, the load while nothing changes, and the time until another member has its
// partitions.
func members(ctx context.Context, o options) error {
	c, err := newCrowd(ctx, o)
	if err != nil {
		return err
	}
	used := cpu(o.pid)
	for range o.n {
		c.launch(nil)
	}
	join := c.settle(0, 10*time.Minute)
	joinCPU := cpu(o.pid) - used
	beats, used, at := c.beats.Load(), cpu(o.pid), time.Now()
	time.Sleep(o.duration)
	span := time.Since(at).Seconds()
	rate, steady, memory := float64(c.beats.Load()-beats)/span, (cpu(o.pid)-used)/span*100, rss(o.pid)
	used = cpu(o.pid)
	from := time.Since(c.begin)
	c.launch(nil)
	one := c.settle(from, 5*time.Minute)
	owned, twice := c.count()
	why := c.why.Load()
	fmt.Printf("mode=members n=%d partitions=%d join_all_s=%.2f join_cpu_s=%.2f hb_per_s=%.0f steady_cpu_pct=%.2f rss_mib=%.0f one_more_s=%.2f one_more_cpu_s=%.2f owned=%d owned_twice=%d errors=%d last_error=%v\n",
		o.n, o.partitions, join.Seconds(), joinCPU, rate, steady, memory, one.Seconds(), cpu(o.pid)-used, owned, twice, c.errs.Load(), why)
	c.end()
	return nil
}

// end tells all members to leave the group, and waits at most 20 s until they have left.
func (c *crowd) end() {
	limit := time.After(20 * time.Second)
	for _, m := range c.members {
		close(m.stop)
	}
	for _, m := range c.members {
		select {
		case <-m.left:
		case <-limit:
			return
		}
	}
}
