package transfer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

// AccessHistoryTopic stores the AccessHistory in the destination. The value of each record is a sequence of facts.
const AccessHistoryTopic = admin.MirrorAccessTopic

const (
	factsPerRecord = 4096
	// historyWait limits each read and write, so that access is still revoked while the topic is unavailable.
	historyWait = 4 * time.Second
)

// fact is a digest of a statement such as "this source gave the destination this ACL". It reveals neither names nor keys.
type fact [16]byte

func factOf(source, statement string, details ...any) fact {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %s %q", source, statement, details))
	return fact(sum[:])
}

// AccessHistory is the set of the facts about ownership. The set only grows, so any number of mirrors may write to it, also
// late or twice. Only one goroutine may use it.
type AccessHistory struct {
	destination *kgo.Client
	topicID     [16]byte // zero until the topic has been read
	next        int64    // the first offset that has not been read
	stored      map[fact]bool
	unsaved     map[fact]bool
	isPartial   bool // the last read has failed, so facts of other mirrors may be missing
}

// NewAccessHistory sends no request.
func NewAccessHistory(destination *kgo.Client) *AccessHistory {
	return &AccessHistory{destination: destination, stored: map[fact]bool{}, unsaved: map[fact]bool{}}
}

func (h *AccessHistory) has(f fact) bool { return h.stored[f] || h.unsaved[f] }

// add records a fact that is true already. Save stores it.
func (h *AccessHistory) add(f fact) {
	if !h.stored[f] {
		h.unsaved[f] = true
	}
}

// load reads the facts that were stored since the last call. After an error, the known facts remain true.
func (h *AccessHistory) load(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, historyWait)
	defer cancel()
	err := h.read(ctx)
	if h.isPartial = err != nil; h.isPartial {
		return historyError(err)
	}
	return nil
}

func (h *AccessHistory) read(ctx context.Context) error {
	var names []string // all topics, because brokers log a request for a missing one, and doctor reports it
	if h.topicID != [16]byte{} {
		names = []string{AccessHistoryTopic}
	}
	found, err := admin.Metadata(ctx, h.destination, names)
	if err != nil {
		return err
	}
	t := admin.TopicsOf(found)[AccessHistoryTopic]
	if t == nil && names == nil {
		return nil
	} else if t == nil {
		return admin.ErrNoAnswer
	}
	if t.TopicID != h.topicID { // the operator has deleted the topic, to let the mirror forget
		h.topicID, h.next = t.TopicID, 0
		clear(h.stored)
		h.destination.PurgeTopicsFromProducing(AccessHistoryTopic)
	}
	if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return nil
	}
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil || len(t.Partitions) != 1 {
		return cmp.Or(err, errors.New("it must have one partition; delete it"))
	}
	const fetchBytes = 8 << 20
	p := t.Partitions[0]
	if p.Leader < 0 {
		return kerr.LeaderNotAvailable
	}
	reader := logread.Reader{Send: h.destination.Broker(int(p.Leader)).Request, MaxBytes: fetchBytes}
	return h.readFrom(ctx, reader, logread.Position{Topic: AccessHistoryTopic, TopicID: t.TopicID, LeaderEpoch: p.LeaderEpoch, MaxBytes: fetchBytes})
}

func (h *AccessHistory) readFrom(ctx context.Context, reader logread.Reader, from logread.Position) error {
	for {
		from.Offset = h.next
		answers, _ := reader.Fetch(ctx, from)
		records, next, err := admin.Records(&answers[0])
		if errors.Is(err, kerr.OffsetOutOfRange) { // the topic was emptied, or has lost its tail
			start := reader.List(ctx, []logread.Position{from}, logread.Start)[0]
			if start.Err == nil {
				h.next = start.Offsets[0]
				clear(h.stored)
			}
		}
		if err != nil {
			return err
		}
		for _, r := range records {
			for rest := r.Value; len(rest) >= len(fact{}); rest = rest[len(fact{}):] {
				h.stored[fact(rest)] = true
				delete(h.unsaved, fact(rest))
			}
		}
		h.next = next
		if next >= answers[0].HighWatermark {
			return nil
		}
		if next == from.Offset {
			return logread.ErrNoRecords
		}
	}
}

// Save stores the facts that CopyAccess has found.
func (h *AccessHistory) Save(ctx context.Context) error {
	if h.isPartial { // load has returned the error
		return nil
	}
	return h.store(ctx, slices.Collect(maps.Keys(h.unsaved)))
}

// store returns nil when the facts are durable. It creates the topic with the first fact.
func (h *AccessHistory) store(ctx context.Context, facts []fact) error {
	if len(facts) == 0 {
		return nil
	}
	if h.isPartial { // the facts may be about an entry's former life
		return errors.New("no user or ACL is added until that topic can be read")
	}
	ctx, cancel := context.WithTimeout(ctx, historyWait)
	defer cancel()
	if err := h.write(ctx, facts); err != nil {
		return historyError(err)
	}
	for _, f := range facts {
		h.stored[f] = true
		delete(h.unsaved, f)
	}
	return nil
}

func (h *AccessHistory) write(ctx context.Context, facts []fact) error {
	if h.topicID == [16]byte{} {
		settings := map[string]*string{
			prop.CleanupPolicy.Name(): new("delete"), prop.RetentionMs.Name(): new("-1"), prop.RetentionBytes.Name(): new("-1"),
		}
		created, err := topic.Create(ctx, h.destination, topic.Spec(AccessHistoryTopic, 1, -1, settings), topic.How{})
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		admin.AwaitTopic(ctx, h.destination, AccessHistoryTopic)
		h.topicID = created.TopicID
	}
	var all []byte
	for _, f := range facts {
		all = append(all, f[:]...)
	}
	for value := range slices.Chunk(all, factsPerRecord*len(fact{})) {
		// ProduceSync outlasts its context while a request is in flight.
		result := make(chan error, 1)
		h.destination.Produce(ctx, &kgo.Record{Topic: AccessHistoryTopic, Value: value}, func(_ *kgo.Record, err error) { result <- err })
		select {
		case err := <-result:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func historyError(err error) error {
	return fmt.Errorf("the copying of users and ACLs needs the destination's topic %s: %w", AccessHistoryTopic, err)
}
