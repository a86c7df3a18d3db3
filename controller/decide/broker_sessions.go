package decide

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"
	"weak"

	"github.com/gregorbroker/gregor/controller/health"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Sessions holds what the active controller knows from the heartbeats of brokers. Sessions are not
// replicated. A new active controller calls NewSessions, which starts a new session for each unfenced
// broker.
type Sessions struct {
	// Fixed is set if the operator has chosen the timeout. Otherwise a broker may ask for a shorter one.
	Fixed bool
	// Health finds the brokers that have a session, but delay or stop writes.
	Health *health.Cluster

	sessionMs int64
	brokers   map[ids.NodeID]*session
	// inherited is set if brokers had registered before this controller became active.
	inherited bool
	// firstHeard is the time of the first heartbeat of any broker, in ms; 0 before that.
	firstHeard int64
	isrs       isrHistory
	transfers  map[partitionKey]transfer // the latest announcement for each partition
	// transfersSwept is the time at which old announcements were last removed.
	transfersSwept int64

	unfenced   []unfencedSession // sorted by id
	unfencedOf *image.Cluster    // the registrations in `unfenced`; nil after a session was added, replaced or removed
}

// unfencedSession lets each heartbeat compare all sessions with the clock, without a lookup or an allocation.
type unfencedSession struct {
	*session
	registration *image.Broker
	timeoutMs    int64
}

type session struct {
	incarnation ids.UUID
	epoch       int64
	contact     int64 // ms; 0: no heartbeat yet, or the session has ended
	// heard is set when this controller has received a heartbeat of the broker's current process.
	heard bool
	// refuses is set if the broker's ports have refused connections since its latest heartbeat.
	refuses bool
	// offset is the metadata offset that the broker reported last, or -1 if unknown.
	offset int64
	// registered is the offset of the broker's latest registration record.
	registered ids.Offset
	// shutdownOffset is the offset of the last record that moved leadership away from a broker in
	// controlled shutdown. It is -1 if the broker is not shutting down.
	shutdownOffset int64
	// drains is SessionUpdate.Drains of the latest heartbeat. It is false for a fenced broker.
	drains bool
	// offline are the log directories that the latest heartbeat reported as failed.
	offline [][16]byte
	// logEnds are the log ends in the latest heartbeat.
	logEnds map[partitionKey]extensions.LogEnd
	// firstHeard is the time of the first heartbeat of the current process, in ms; valid if heard is set.
	firstHeard int64
	// fencedAt is the offset of the record that fenced the broker: beforeActive if an earlier controller
	// appended it, and notFenced if the broker is unfenced or is starting.
	fencedAt int64
	// applied is the highest offset that the current process is known to have applied while it was unfenced,
	// or -1. formerlyApplied is the same for the broker's earlier processes.
	applied, formerlyApplied int64
	// leadsNoneOf is the version of the topics in which this impaired broker was found to lead no partition.
	leadsNoneOf weak.Pointer[image.Topics]
	readiness   readiness
}

// Special values of session.fencedAt.
const (
	beforeActive = 0
	notFenced    = math.MaxInt64
)

func newSession() *session {
	return &session{offset: -1, shutdownOffset: -1, fencedAt: notFenced, applied: -1, formerlyApplied: -1}
}

// SessionUpdate is the change that a decision makes to Sessions.
type SessionUpdate struct {
	Broker ids.NodeID
	Epoch  int64
	// Registered is set if the decision appends a registration record.
	Registered bool
	// NewIncarnation discards the state of the broker's earlier process.
	NewIncarnation bool
	Incarnation    ids.UUID // valid if Registered is set
	Removed        bool
	// Heartbeat is set if the broker has reported MetadataOffset, OfflineDirs and LogEnds.
	Heartbeat      bool
	MetadataOffset int64
	OfflineDirs    [][16]byte
	LogEnds        []extensions.LogEnd
	Fenced         bool
	// ShuttingDown is set if the broker enters controlled shutdown. The offset of the decision's last
	// record is then stored in the field shutdownOffset of the broker's session.
	ShuttingDown bool
	// Drains is set if the heartbeat is that of a draining broker (draining_brokers.go).
	Drains bool
	// Gone is set if the session ends, because the controller allows the broker to exit or because the
	// broker's process has ended.
	Gone bool
}

// NewSessions returns the sessions of the brokers in the given image. The sessions of unfenced brokers
// start at the current time, which is the parameter `now` (ms).
func NewSessions(img *image.Image, sessionMs, now int64) *Sessions {
	l := &Sessions{sessionMs: sessionMs, brokers: map[ids.NodeID]*session{}, inherited: img.Cluster.Brokers() > 0}
	l.transfers = map[partitionKey]transfer{}
	l.isrs, l.Health = isrHistory{}, health.New(l.timeout)
	img.Cluster.EachBroker(func(b *image.Broker) bool {
		s := newSession()
		s.incarnation, s.epoch, s.registered = b.Incarnation, b.Epoch, ids.Offset(b.Epoch)
		if b.Fenced {
			s.fencedAt = beforeActive
		} else {
			s.contact, s.applied = now, beforeActive
		}
		l.brokers[b.ID] = s
		return true
	})
	return l
}

// timeout returns the length of a broker's session in ms. A shorter one is in the registration, because it must outlast the broker's
// lease under every controller, also while the nodes have different settings.
func (l *Sessions) timeout(b *image.Broker) int64 {
	for _, f := range b.Features {
		if f.Feature == extensions.SessionFeature && f.Max > 0 && !l.Fixed {
			return min(int64(f.Max), l.sessionMs)
		}
	}
	return l.sessionMs
}

// Backdate lets the session of broker b begin before this controller's election, so that the death of the former active
// controller's node costs one timeout instead of two. b is the broker in that node, or nil. `fetched` is the time at which
// that node last answered this node's Fetch, and maxIdle is this controller's interval of NoOp records, both in ms.
// It must be called directly after NewSessions, and changes only a session that gregor.failure.timeout.ms has shortened.
//
// Rules, with q as a quarter of the session timeout:
//  1. The session does not end before the broker's lease, or two leaders could serve clients. The former controller has
//     answered its last heartbeat at most two idle intervals after `fetched` (active.core.requestWithin), and a lease
//     lasts 3q (authority.NewTimes). So the session begins at most q before that answer.
//  2. The former controller's interval may be longer than maxIdle. The broker asks for a longer session if the interval
//     exceeds the one that its timeout implies (broker.askedSession), so the longer of these two is enough.
//  3. A broker that is alive has q to reach this controller. So the session begins at most 3q before the election.
//  4. The session never begins later than without this call.
func (l *Sessions) Backdate(b *image.Broker, fetched, maxIdle int64) {
	if b == nil || b.Fenced || l.timeout(b) == l.sessionMs {
		return
	}
	s, quarter := l.brokers[b.ID], l.timeout(b)/4
	expected := configs.ExpectedMetadataIdle(time.Duration(l.timeout(b)) * time.Millisecond)
	lastAnswer := fetched + 2*max(maxIdle, expected.Milliseconds())
	elected := s.contact
	s.contact = min(elected, max(lastAnswer-quarter, elected-3*quarter))
}

// Renew extends a broker's session. It is called before the decision on the broker's heartbeat.
func (l *Sessions) Renew(id ids.NodeID, epoch, now int64) {
	if s := l.brokers[id]; s != nil && s.epoch == epoch {
		if !s.heard {
			s.firstHeard, l.firstHeard = now, cmp.Or(l.firstHeard, now)
		}
		s.contact, s.heard, s.refuses = now, true, false
	}
}

// Refuses records that the ports of a broker's process refuse connections.
func (l *Sessions) Refuses(id ids.NodeID, epoch int64) {
	if s := l.brokers[id]; s != nil && s.epoch == epoch {
		s.refuses = true
	}
}

// Restart begins a new session for each broker that has one.
func (l *Sessions) Restart(now int64) {
	for _, s := range l.brokers {
		if s.contact > 0 {
			s.contact = now
		}
	}
}

// Apply changes the sessions as a decision requires. It is called after the decision's records were
// appended. The parameter `previous` is the offset before the first of these records, and the
// parameter `last` is the offset of the last one.
func (l *Sessions) Apply(t *SessionUpdate, previous, last ids.Offset) {
	if t == nil {
		return
	}
	if t.Removed {
		delete(l.brokers, t.Broker)
		l.unfencedOf = nil
		return
	}
	s := l.brokers[t.Broker]
	if s == nil || t.NewIncarnation || s.epoch != t.Epoch {
		l.unfencedOf = nil
	}
	if s == nil || t.NewIncarnation {
		former := s
		s = newSession()
		if former != nil {
			s.formerlyApplied = former.applied
		}
		l.brokers[t.Broker] = s
	}
	s.epoch = t.Epoch
	if t.Registered {
		s.incarnation, s.registered = t.Incarnation, last
	}
	if t.Heartbeat {
		s.offset, s.offline = t.MetadataOffset, t.OfflineDirs
		s.setLogEnds(t.LogEnds)
		s.drains = t.Drains
		l.isrs.noteIncomplete(t.Broker, t.LogEnds)
	}
	switch {
	case t.Heartbeat && !t.Fenced:
		s.fencedAt, s.applied = notFenced, t.MetadataOffset
		l.Health.Unfenced(t.Broker, last)
	case t.Fenced && (!t.Heartbeat || t.Gone) && !t.Registered:
		s.fencedAt = min(s.fencedAt, int64(last))
	}
	if t.Fenced {
		s.shutdownOffset, s.drains = -1, false
	}
	if t.Gone {
		s.contact = 0
		l.Health.Exited(t.Broker)
	}
	if t.ShuttingDown && s.shutdownOffset < 0 {
		s.shutdownOffset = int64(max(previous, last))
	}
}

func (s *session) setLogEnds(ends []extensions.LogEnd) {
	s.logEnds = nil
	if len(ends) > 0 {
		s.logEnds = make(map[partitionKey]extensions.LogEnd, len(ends))
	}
	for _, e := range ends {
		s.logEnds[partitionKey{e.Topic, e.Partition}] = e
	}
}

// HasNewLogEnds reports whether an update has a log end that the broker's session lacks.
func (l *Sessions) HasNewLogEnds(t *SessionUpdate) bool {
	return t != nil && slices.ContainsFunc(t.LogEnds, func(e extensions.LogEnd) bool {
		known, _ := l.logEnd(t.Broker, partitionKey{e.Topic, e.Partition})
		return !known.Equal(e)
	})
}

func (l *Sessions) logEnd(id ids.NodeID, key partitionKey) (end extensions.LogEnd, ok bool) {
	if s := l.brokers[id]; s != nil {
		end, ok = s.logEnds[key]
	}
	return end, ok
}

// outlived reports whether the former process of a leader still ran after the broker `other` was fenced.
// If it did not, both may have failed together, and the other replica may have every committed record.
func (l *Sessions) outlived(leader, other ids.NodeID) bool {
	s, o := l.brokers[leader], l.brokers[other]
	return o == nil || s != nil && s.formerlyApplied >= o.fencedAt
}

// heardFor returns the time since the first heartbeat of a broker's process in ms, or 0 if there was none.
func (l *Sessions) heardFor(id ids.NodeID, now int64) int64 {
	if s := l.brokers[id]; s != nil && s.heard {
		return now - s.firstHeard
	}
	return 0
}

// SinceContact returns the time since a broker's last heartbeat in ms, or -1 if there was
// none.
func (l *Sessions) SinceContact(id ids.NodeID, now int64) int64 {
	if s := l.brokers[id]; s != nil && s.contact > 0 {
		return now - s.contact
	}
	return -1
}

// hasSession reports whether the broker has an unexpired session in its registered process.
func (l *Sessions) hasSession(b *image.Broker, now int64) bool {
	s := l.brokers[b.ID]
	return s != nil && s.epoch == b.Epoch && s.contact > 0 && now-s.contact < l.timeout(b)
}

// heard() reports whether this controller has received a heartbeat of the broker's process with the
// given epoch, and its ports have not refused since.
func (l *Sessions) heard(id ids.NodeID, epoch int64) bool {
	s := l.brokers[id]
	return s != nil && s.epoch == epoch && s.heard && !s.refuses
}

func (l *Sessions) unfencedIn(img *image.Image) []unfencedSession {
	if l.unfencedOf != img.Cluster {
		l.unfencedOf, l.unfenced = img.Cluster, nil
		for _, id := range slices.Sorted(maps.Keys(l.brokers)) {
			if b := img.Cluster.Broker(id); b != nil && !b.Fenced {
				l.unfenced = append(l.unfenced, unfencedSession{l.brokers[id], b, l.timeout(b)})
			}
		}
	}
	return l.unfenced
}

// Expired returns the ids of the unfenced brokers of img whose session has expired, in ascending
// order. The second result is the time at which the next session expires (ms), or MaxInt64 if there is
// none.
func (l *Sessions) Expired(img *image.Image, now int64) (expired []ids.NodeID, next int64) {
	next = math.MaxInt64
	for _, m := range l.unfencedIn(img) {
		if m.registration.Epoch != m.epoch || m.contact == 0 {
			continue
		}
		if at := m.contact + m.timeoutMs; at <= now {
			expired = append(expired, m.registration.ID)
		} else {
			next = min(next, at)
		}
	}
	return expired, next
}

// registeredAt returns the offset that a broker must have read before it can be unfenced.
func (l *Sessions) registeredAt(b *image.Broker) int64 {
	if s := l.brokers[b.ID]; s != nil {
		return int64(s.registered)
	}
	return b.Epoch
}

func (l *Sessions) shutdownOffset(id ids.NodeID) int64 {
	if s := l.brokers[id]; s != nil {
		return s.shutdownOffset
	}
	return -1
}

// offlineDirs returns the log directories that a broker has reported as failed. A new active
// controller does not know these directories until the broker's next heartbeat.
func (l *Sessions) offlineDirs(id ids.NodeID) [][16]byte {
	if s := l.brokers[id]; s != nil {
		return s.offline
	}
	return nil
}

// lowestOffset returns the lowest metadata offset among the brokers that are neither fenced nor
// shutting down, or MaxInt64 if there is no such broker.
func (l *Sessions) lowestOffset(img *image.Image) int64 {
	low := int64(math.MaxInt64)
	for _, m := range l.unfencedIn(img) {
		if m.shutdownOffset < 0 {
			low = min(low, m.offset)
		}
	}
	return low
}
