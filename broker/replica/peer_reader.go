package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
)

const (
	// peerTimeout is the time for which a request to another replica may be silent.
	peerTimeout = 10 * time.Second
	// segmentFetchBytes is the size of one fetch while a segment is copied.
	segmentFetchBytes = 4 << 20
)

var (
	errNoCopy    = errors.New("no other replica returned the records")
	errNoRecords = errors.New("the response contains no records")
	errDiverged  = errors.New("another replica has these offsets from another leader epoch")
)

// peerReader reads one partition from other brokers, for a repair or a comparison. It asks as a consumer, so leaders and
// followers answer, and only with committed records. It dials each broker at most once.
type peerReader struct {
	m     *Manager
	topic ids.TopicID
	tp    ids.TopicPartition
	peers map[ids.NodeID]dialedPeer
}

type dialedPeer struct {
	Peer
	err error
}

func (m *Manager) newPeerReader(topic ids.TopicID, tp ids.TopicPartition) *peerReader {
	return &peerReader{m: m, topic: topic, tp: tp, peers: map[ids.NodeID]dialedPeer{}}
}

func (r *peerReader) connect(ctx context.Context, id ids.NodeID) (Peer, error) {
	peer, dialed := r.peers[id]
	if !dialed {
		peer.Peer, peer.err = r.m.opts.DialBroker(ctx, id)
		r.peers[id] = peer
	}
	return peer.Peer, peer.err
}

func (r *peerReader) close() {
	for _, peer := range r.peers {
		if peer.err == nil {
			_ = peer.Close()
		}
	}
}

func (r *peerReader) reader(id ids.NodeID, maxBytes int32) logread.Reader {
	send := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		peer, err := r.connect(ctx, id)
		if err != nil {
			return nil, err
		}
		if fetch, ok := req.(*kmsg.FetchRequest); ok {
			fetch.Version = FetchVersion(r.m.Image().Features.MetadataVersion())
		}
		return peer.Do(ctx, req)
	}
	return logread.Reader{Send: send, MaxBytes: max(maxBytes, 1<<20)}
}

func (r *peerReader) position(offset ids.Offset, maxBytes int32) logread.Position {
	return logread.Position{Topic: r.tp.Topic, TopicID: r.topic, Partition: r.tp.Partition,
		LeaderEpoch: int32(ids.NoEpoch), Offset: int64(offset), MaxBytes: maxBytes}
}

// read returns the batches from an offset on, the first one also if it is larger than maxBytes. It does not wait for
// records. The bytes are valid until the next request to this broker.
func (r *peerReader) read(ctx context.Context, id ids.NodeID, offset ids.Offset, maxBytes int32) logread.Answer {
	answers, _ := r.reader(id, maxBytes).Fetch(ctx, r.position(offset, maxBytes))
	return answers[0]
}

// logStart returns the log start offset of the leader.
func (r *peerReader) logStart(ctx context.Context, leader ids.NodeID) (ids.Offset, error) {
	listed := r.reader(leader, 0).List(ctx, []logread.Position{r.position(0, 0)}, logread.Start)[0]
	return ids.Offset(listed.Offsets[0]), listed.Err
}

// copySource gets what a log needs from the other replicas, during one attempt. Package integrity says whom it asks, and which
// copies it refuses. It implements partlog.Source.
type copySource struct {
	*peerReader
	ctx      context.Context
	log      *partlog.Log
	need     integrity.Need
	replicas integrity.Replicas

	asked   ids.NodeID              // the replica of the latest request
	reasons integrity.NoCopyReasons // of the requests for which no replica had a copy
	// matchesAt is an offset at which the asked replica has the same epoch as the log, or 0.
	matchesAt ids.Offset
	// unreached has Unreached and LeaderUnreached of the latest Fetch. They count if its copy is refused.
	unreached integrity.NoCopyReasons
}

// Fetch returns the batches of the first replica that has any.
func (s *copySource) Fetch(from ids.Offset) ([]byte, error) {
	var reasons integrity.NoCopyReasons
	errs := []error{fmt.Errorf("%w at offset %d", errNoCopy, from)}
	s.unreached = 0
	for _, id := range s.need.Sources(s.replicas) {
		s.matchesAt = s.matchAfterHoles(id) // first, because a replica that matches afterwards may have truncated meanwhile
		batches, reason, err := s.ask(id, from, segmentFetchBytes)
		if len(batches) > 0 {
			return batches, nil
		}
		s.unreached |= reason & integrity.Unreached
		if reason == integrity.Unreached && id == s.replicas.Leader {
			s.unreached |= integrity.LeaderUnreached
		}
		reasons |= reason
		errs = append(errs, err)
	}
	s.reasons |= reasons
	return nil, errors.Join(errs...)
}

// matchAfterHoles compares the first batch after the holes with the log's history, if the replica is outside the ISR. It
// returns the last offset of that batch if the epochs are equal, and otherwise 0.
func (s *copySource) matchAfterHoles(id ids.NodeID) ids.Offset {
	holes := s.log.Defects().Of(defects.Hole)
	if len(holes) == 0 || slices.Contains(s.replicas.InSync, id) {
		return 0
	}
	batches, _, err := s.ask(id, holes[len(holes)-1].To, 1)
	if err != nil {
		return 0
	}
	h, _, err := new(segment.Decoder).Next(batches)
	if err != nil {
		return 0
	}
	if epoch, known := s.log.EpochForOffset(h.Last); !known || epoch != h.Epoch {
		return 0
	}
	return h.Last
}

// ask returns the batches of one replica, or why there are none.
func (s *copySource) ask(id ids.NodeID, from ids.Offset, maxBytes int32) ([]byte, integrity.NoCopyReasons, error) {
	s.asked = id
	if s.skips(id) {
		return nil, integrity.Unreached, fmt.Errorf("broker %d cannot be reached", id)
	}
	ctx, cancel := conn.WithSilenceTimeout(s.ctx, peerTimeout)
	defer cancel()
	got := s.read(ctx, id, from, maxBytes)
	if got.Err == nil && len(got.RecordBatches) > 0 {
		return got.RecordBatches, 0, nil
	}
	reason := reasonOf(got.Err)
	if reason != integrity.Unreached && id == s.replicas.Leader {
		reason |= integrity.LeaderLacks
	}
	return nil, reason, fmt.Errorf("broker %d: %w", id, cmp.Or(got.Err, errNoRecords))
}

// skips reports whether a broker is not dialed. A follower fetches nothing while it waits for a segment, so it must not
// wait for the timeout of a broker that is fenced.
func (s *copySource) skips(id ids.NodeID) bool {
	if _, dialed := s.peers[id]; dialed || s.need == integrity.DamagedBatch {
		return false
	}
	b := s.m.Image().Cluster.Broker(id)
	return b == nil || b.Fenced
}

// reasonOf classifies the error of a response without records, which may be nil.
func reasonOf(err error) integrity.NoCopyReasons {
	var code *kerr.Error
	if err != nil && !errors.As(err, &code) {
		return integrity.Unreached
	}
	switch code {
	case kerr.CorruptMessage:
		return integrity.Damaged
	case nil, kerr.OffsetOutOfRange, kerr.KafkaStorageError, kerr.TopicAuthorizationFailed, kerr.OffsetNotAvailable:
		return integrity.Lacks // a replica with the same hole answers KAFKA_STORAGE_ERROR
	}
	return integrity.Unreached
}

// Admit returns errDiverged if a batch of the latest request may be from another history.
func (s *copySource) Admit(h *segment.Header) error {
	c := integrity.Copy{InSync: slices.Contains(s.replicas.InSync, s.asked), Epoch: h.Epoch, Expected: ids.NoEpoch, Latest: ids.NoEpoch}
	c.MatchesLater = h.Last < s.matchesAt
	if epoch, known := s.log.EpochForOffset(h.Last); known {
		c.Expected = epoch
	}
	if epoch, known := s.log.LatestEpoch(); known {
		c.Latest = epoch
	}
	if !s.need.Diverged(c) {
		return nil
	}
	s.reasons |= s.unreached
	return fmt.Errorf("broker %d: %w", s.asked, errDiverged)
}

// replaceBatch overwrites the damaged batch at an offset with the first copy that fits.
func (s *copySource) replaceBatch(base ids.Offset) error {
	err := errors.New("there is no other replica")
	for _, id := range s.need.Sources(s.replicas) {
		if s.ctx.Err() != nil {
			break
		}
		start := s.log.LocalStartOffset() // the other replicas have deleted the batches before it
		var copied []byte
		var reason integrity.NoCopyReasons
		if copied, reason, err = s.ask(id, max(base, start), 1); err == nil {
			reason, err = s.writeBatch(copied, base, start)
		}
		if err == nil {
			break
		}
		s.reasons |= reason
	}
	return err
}

// writeBatch overwrites a damaged batch with the first of the copied ones. If the other replica has deleted the batch, it gets no records.
func (s *copySource) writeBatch(copied []byte, base, start ids.Offset) (integrity.NoCopyReasons, error) {
	h, _, err := new(segment.Decoder).Next(copied)
	if err != nil {
		err = fmt.Errorf("broker %d: %w", s.asked, err)
	} else {
		err = s.Admit(&h)
	}
	switch {
	case err != nil:
	case base < start && h.Base > base:
		err = s.log.ReplaceDeleted(base, copied[:h.Size])
	default:
		err = s.log.ReplaceDamaged(copied[:h.Size])
	}
	switch {
	case err == nil:
		return 0, nil
	case errors.Is(err, segment.ErrCorrupt), errors.Is(err, partlog.ErrCorrupt), errors.Is(err, partlog.ErrOffsetOutOfRange):
		return integrity.Unfit, err
	}
	return integrity.Unreached, err // a later attempt may succeed
}
