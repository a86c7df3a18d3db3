package fetchsession

import (
	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Key identifies a partition in a session: by topic id, or by name if the id is zero.
type Key struct {
	ID        ids.TopicID
	Name      string
	Partition int32
}

// Partition is one partition of a fetch. It holds the values of the request.
type Partition struct {
	Key
	Offset           ids.Offset
	MaxBytes         int32
	CurrentEpoch     ids.LeaderEpoch
	LastFetchedEpoch ids.LeaderEpoch
	Probe            bool       // a stream starts again at Offset, and sends nothing ahead
	LogStart         ids.Offset // log start offset of the follower
	// HighWatermark is the high watermark in the follower's request, or NoOffset if the request contains
	// none. If the leader's high watermark is higher, the leader answers at once, because consumers read
	// from the follower (KIP-1166).
	HighWatermark ids.Offset
	// Topic is set only if the client requests the topic by id. It is the topic's name, or empty until a
	// read has found the topic.
	Topic string
	// WasReadable is set in a Fetch if the last response about the partition had no error.
	WasReadable bool
}

// entry is a partition in a session. It also holds the values that were last sent to the client.
type entry struct {
	Partition
	sentHighWatermark, sentLogStart ids.Offset
	watched                         *wait.Key // only set in a session with a watch
	// A stream has sent the records before sentEnd, the last ones in the response with the number sentIn.
	sentEnd ids.Offset
	sentIn  int64
}

// session is one fetch session. Cache.mu says how its fields are guarded.
type session struct {
	mu         bubble.Mutex
	id         int32
	usesIDs    bool
	privileged bool // the client is a follower
	owner      fair.Owner
	created    int64
	lastUsed   int64
	epoch      int32 // the epoch that the next request must have
	order      []*entry
	byKey      map[Key]*entry
	watch      *wait.Watch // nil if the session belongs to a consumer, and has always had few partitions
	allRead    int64       // time when all partitions of a session with a watch were last read, in ms
	window     window
}

// readAllAfter is a time in ms. After this time, all partitions of a follower's session are read
// again, even if they have not changed. This is necessary because retention advances log start offsets
// without waking the session.
const readAllAfter = 30_000

// consumerReadsAllAfter is the same for a consumer, which must also notice changes of ACLs, leases and preferred replicas. It is the
// default of fetch.max.wait.ms, so a busy consumer notices them as early as an idle one.
const consumerReadsAllAfter = 500

// fewPartitions is the size up to which reading a consumer's whole session costs less than a watch.
const fewPartitions = 16

// keepsSize reports whether the session is not empty, and a request neither adds nor removes partitions.
func (s *session) keepsSize(r *Request) bool {
	for i := range r.Partitions {
		if s.byKey[r.Partitions[i].Key] == nil {
			return false
		}
	}
	return len(r.Forgotten) == 0 && len(s.order) > 0
}

// update applies the partitions of an incremental request to the session.
func (s *session) update(r *Request) {
	for i := range r.Partitions {
		p := &r.Partitions[i]
		e := s.byKey[p.Key]
		if e == nil {
			s.add(&entry{Partition: *p, sentHighWatermark: ids.NoOffset, sentLogStart: ids.NoOffset})
			continue
		}
		if p.CurrentEpoch != e.CurrentEpoch || p.Probe {
			e.sentHighWatermark, e.sentIn = ids.NoOffset, 0 // the follower ignores the earlier responses
		}
		topic := e.Topic // the request does not contain it
		e.Partition = *p
		e.Topic = topic
		if s.watch != nil {
			e.watched.WakeAt(s.wakesAt(e))
			e.watched.Mark()
		}
	}
	gone := false
	for _, k := range r.Forgotten {
		if p := s.byKey[k]; p != nil {
			if s.watch != nil {
				p.watched.Remove()
			}
			delete(s.byKey, k)
			gone = true
		}
	}
	if gone {
		s.order = compact(s.order, func(p *entry) bool { return s.byKey[p.Key] == p })
	}
}

func (s *session) add(p *entry) {
	s.byKey[p.Key] = p
	s.order = append(s.order, p)
	if s.watch != nil {
		s.addKey(p)
	}
}

func (s *session) startWatch(now int64) {
	s.watch, s.allRead = &wait.Watch{}, now
	for _, p := range s.order {
		s.addKey(p)
	}
}

func (s *session) addKey(p *entry) {
	p.watched = s.watch.NewKey(p)
	p.watched.WakeAt(s.wakesAt(p))
}

// wakesAt returns the positions whose change wakes a waiting fetch.
func (s *session) wakesAt(p *entry) wait.Position {
	switch {
	case !s.privileged: // each request names its isolation level
		return wait.HighWatermark | wait.LastStable | wait.Loaded
	case p.HighWatermark == ids.NoOffset:
		return wait.LogEnd | wait.Loaded
	}
	return wait.LogEnd | wait.HighWatermark | wait.Loaded
}

// compact removes the partitions for which keep() returns false.
func compact(list []*entry, keep func(*entry) bool) []*entry {
	out := list[:0]
	for _, p := range list {
		if keep(p) {
			out = append(out, p)
		}
	}
	clear(list[len(out):])
	return out
}

// rotate moves the partitions that returned records to the end of the order.
func (s *session) rotate(f *Fetch, results []Result, include []bool) {
	if len(s.order) < 2 {
		return
	}
	served := make(map[*entry]bool)
	var last []*entry
	for i := range results {
		if include[i] && results[i].Bytes > 0 {
			served[f.live[i]] = true
			last = append(last, f.live[i])
		}
	}
	s.order = append(compact(s.order, func(p *entry) bool { return !served[p] }), last...)
}
