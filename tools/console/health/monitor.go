package health

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
)

const (
	// maxAge is the time for which the result of a check is used.
	maxAge = time.Second
	// A quota is reported if it demands a pause of at least noticeablePause, and until quotaMemory after that pause.
	noticeablePause = 500 * time.Millisecond
	quotaMemory     = 5 * time.Second
)

// Monitor checks a cluster for one user. It sends nothing unless Watch runs.
type Monitor struct {
	// Client avoids silent brokers, and fails at once where it would wait for a missing controller.
	Client *kgo.Client
	// Limit is the time after which a broker counts as silent.
	Limit time.Duration

	connection dial.Connection
	known      *Known
	ctx        context.Context
	cancel     context.CancelFunc
	state      atomic.Pointer[State]

	// turn has an element while a check runs, and guards the two fields below it.
	turn    chan struct{}
	probes  map[string]*probe // by address
	checked time.Time

	mu          sync.Mutex
	open        map[abortable]bool
	pausedUntil map[int32]time.Time // by broker
	quotaUntil  time.Time
}

// Open returns a monitor whose client has the given options. A broker is silent after a tenth of the dialer's timeout.
func Open(c dial.Connection, known *Known, options ...kgo.Opt) (m *Monitor, err error) {
	m = &Monitor{connection: c, known: known, Limit: c.Dialer.Timeout / 10, turn: make(chan struct{}, 1),
		open: map[abortable]bool{}, pausedUntil: map[int32]time.Time{}}
	m.state.Store(&State{Seeds: c.Brokers})
	if m.Client, err = m.Connection().Open(append(options, kgo.WithHooks(m), kgo.RetryTimeoutFn(m.retryTimeout))...); err != nil {
		return nil, err
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m, nil
}

// retryTimeout is short while no controller answers, because no other leader or coordinator can be elected.
func (m *Monitor) retryTimeout(int16) time.Duration {
	if m.State().NoController {
		return m.Limit / 10
	}
	return m.connection.Dialer.Timeout
}

// Close closes the client and the probes.
func (m *Monitor) Close() {
	m.cancel()
	m.turn <- struct{}{} // no check runs after this
	for _, p := range m.probes {
		p.close()
	}
	m.Client.Close()
}

// State returns the result of the last check.
func (m *Monitor) State() *State { return m.state.Load() }

// Watch brings the state up to date, and keeps it so until stop is called.
func (m *Monitor) Watch() (stop func()) {
	ctx, stop := context.WithCancel(m.ctx)
	validFor := m.checkIfDue()
	go func() {
		for {
			select {
			case <-time.After(validFor):
				validFor = m.checkIfDue()
			case <-ctx.Done():
				return
			}
		}
	}()
	return stop
}

func (m *Monitor) checkIfDue() (validFor time.Duration) {
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-m.ctx.Done():
		return maxAge
	}
	if age := time.Since(m.checked); age < maxAge {
		return maxAge - age
	}
	last := m.known.metadata.Load()
	s, newest := judge(m.connection.Brokers, last, m.probeInTurns(last))
	if newest != last { // another user may know more
		m.known.Learn(newest)
	}
	before := m.state.Swap(s)
	m.abortBlocked(s)
	if !slices.Equal(s.Seeds, before.Seeds) {
		_ = m.Client.UpdateSeedBrokers(s.Seeds...) // the addresses are valid, because they were used
	}
	if !s.Unreachable && !slices.Equal(s.Silent, before.Silent) {
		m.updateClient(2*len(s.Silent) + 1)
	}
	m.checked = time.Now()
	return maxAge
}

// probeInTurns checks only a few of the healthy addresses fully, because each such answer lists all brokers. If one of
// these fails, it checks all.
func (m *Monitor) probeInTurns(last *kmsg.MetadataResponse) map[string]answer {
	const perTurn = 8
	healthy := slices.DeleteFunc(slices.Collect(maps.Values(m.probes)), func(p *probe) bool { return !p.last.controller })
	if len(healthy) <= perTurn {
		return m.probeAll(last, nil)
	}
	slices.SortFunc(healthy, func(a, b *probe) int { return cmp.Compare(b.skipped, a.skipped) })
	answers := m.probeAll(last, healthy[perTurn:])
	if slices.ContainsFunc(healthy[:perTurn], func(p *probe) bool { return !answers[p.address].controller }) {
		return m.probeAll(last, nil)
	}
	return answers
}

// probeAll asks all addresses at once, also those that it learns of meanwhile.
func (m *Monitor) probeAll(last *kmsg.MetadataResponse, pinged []*probe) map[string]answer {
	var mu sync.Mutex // guards the maps
	var asking sync.WaitGroup
	answers, unused := map[string]answer{}, m.probes
	m.probes = map[string]*probe{}
	var found func(*kmsg.MetadataResponse)
	start := func(address string) {
		mu.Lock()
		defer mu.Unlock()
		if m.probes[address] != nil {
			return
		}
		p := cmp.Or(unused[address], &probe{monitor: m, address: address})
		m.probes[address] = p
		delete(unused, address)
		check := p.check
		if slices.Contains(pinged, p) {
			check = p.ping
		}
		asking.Go(func() {
			a := check(m.ctx, found)
			mu.Lock()
			defer mu.Unlock()
			answers[address] = a
		})
	}
	found = func(metadata *kmsg.MetadataResponse) {
		for _, b := range brokersOf(metadata) {
			start(b.Address)
		}
	}
	for _, address := range m.connection.Brokers {
		start(address)
	}
	found(last)
	asking.Wait()
	for _, p := range unused {
		p.close()
	}
	return answers
}

// updateClient makes the client read the list of brokers again. An attempt fails if it chooses only silent ones.
func (m *Monitor) updateClient(attempts int) {
	ctx, cancel := context.WithTimeout(m.ctx, m.Limit)
	defer cancel()
	for range attempts {
		if _, err := admin.Brokers(ctx, m.Client); err == nil {
			return
		}
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (m *Monitor) OnBrokerThrottle(broker kgo.BrokerMetadata, pause time.Duration, _ bool) {
	m.noteQuota(pause)
	m.mu.Lock()
	defer m.mu.Unlock()
	if end := time.Now().Add(pause); end.After(m.pausedUntil[broker.NodeID]) {
		m.pausedUntil[broker.NodeID] = end
	}
}

func (m *Monitor) noteQuota(pause time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if end := time.Now().Add(pause + quotaMemory); pause >= noticeablePause && end.After(m.quotaUntil) {
		m.quotaUntil = end
	}
}

// Pause returns the time for which a quota still delays the client's requests to a broker.
func (m *Monitor) Pause(broker int32) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(time.Until(m.pausedUntil[broker]), 0)
}

// IsThrottled reports whether a quota delays the user's requests noticeably.
func (m *Monitor) IsThrottled() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.quotaUntil)
}
