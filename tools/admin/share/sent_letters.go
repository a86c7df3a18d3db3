package share

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"slices"
	"strings"
	"time"
)

// NotesSuffix follows the name of a dead-letter topic in the name of the topic in which redrive notes the sent letters.
const NotesSuffix = ".redriven"

const (
	// blockOffsets is the number of offsets in one block of sentLetters.
	blockOffsets = 8192
	bitmapBytes  = blockOffsets / 8
	// receiptsKey begins the keys of receipts, in the place where the key of a bitmap has a topic id.
	receiptsKey = "receipts"
	// fenceKey begins the key of the first record of each transaction. Readers ignore that record.
	fenceKey = "fence"
	// olderBitsHeader contains those bits of a bitmap that a release without receipts has set. Without the header, these are all.
	olderBitsHeader = "older-bits"
)

// sentLetters says which letters of a group were sent. It is stored in a compacted topic with one partition.
//
// Each letter gets a receipt, which stays valid when a restore or a mirror gives the topics new ids. Earlier releases
// wrote bitmaps for the id of the dead-letter topic, which are still read.
//
// The records of bitmaps and of receipts are:
//
//	key:   id of the dead-letter topic in hex | space | group | line feed | partition | space |
//	       first offset, a multiple of 8192
//	value: 1024 bytes; bit i%8 of byte i/8 is set if the letter at the first offset + i was sent
//	header older-bits: the bits that a release without receipts has set. Without the header, these are all bits
//
//	key:   "receipts" | space | group | line feed | partition | space | first offset | space |
//	       8 bytes of the value's SHA-256 in hex
//	value: for each letter, 8 bytes each: its fingerprint | the first half of the id of the job's topic |
//	       the offset of the sent record, or -1 for a duplicate | that record's timestamp
//
// The fingerprint begins the SHA-256 of the letter's partition, offset and timestamp, and the job's partition, offset
// and topic name. Numbers have 64 bits, big-endian.
type sentLetters struct {
	topic    string
	replicas int16
	group    string
	topicID  string // of the dead-letter topic, in hex

	receipts map[fingerprint]receipt        // of earlier runs
	bitmaps  map[blockID]map[string]*bitmap // by topic id
	changed  map[blockID][]pendingReceipt   // since the last transaction
}

// bitmap has one bit for each offset of a block.
type bitmap struct {
	bits      []byte
	olderBits []byte // see olderBitsHeader; may be empty
	written   time.Time
}

// pendingReceipt is a letter of the next transaction. Its record, which is nil for a duplicate, has no offset yet.
type pendingReceipt struct {
	letter  fingerprint
	topicID [8]byte
	record  *kgo.Record
}

// blockID identifies the block of offsets that begins at `first` in a partition of the dead-letter topic.
type blockID struct {
	partition int32
	first     int64
}

func newSentLetters(group string, letters *kmsg.MetadataResponseTopic) *sentLetters {
	return &sentLetters{topic: *letters.Topic + NotesSuffix, replicas: int16(len(letters.Partitions[0].Replicas)),
		group: group, topicID: hex.EncodeToString(letters.TopicID[:]),
		receipts: map[fingerprint]receipt{}, bitmaps: map[blockID]map[string]*bitmap{}, changed: map[blockID][]pendingReceipt{}}
}

func (s *sentLetters) createTopic(ctx context.Context, cl *kgo.Client) error {
	if found, err := admin.DescribeTopics(ctx, cl, []string{s.topic}); err == nil && found.Err(s.topic) == nil {
		return nil // so that later runs need no permission to create topics
	}
	spec := topic.Spec(s.topic, 1, s.replicas, map[string]*string{prop.CleanupPolicy.Name(): new("compact")})
	_, err := topic.Create(ctx, cl, spec, topic.How{})
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create the topic %s, which records the sent letters: %w", s.topic, err)
	}
	return nil
}

// load reads the blocks of the letters that still exist. If transactions of other runs are open, it waits for them.
func (s *sentLetters) load(ctx context.Context, logs *logReader, letters []logRange, mayBeMissing bool) error {
	if _, err := logs.topic(s.topic).Describe(ctx); mayBeMissing && errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil
	}
	var all []logRange
	err := logread.Retry(ctx, retryTimeout, func() (err error) {
		all, err = resolve(ctx, logs.cl, admin.Position{}, s.topic)
		return err
	})
	if err != nil {
		return err
	}
	return logs.each(ctx, all[0], true, func(r *kgo.Record) error { return s.apply(r, letters) })
}

// apply ignores the notes of other groups, and those of deleted letters.
func (s *sentLetters) apply(r *kgo.Record, letters []logRange) error {
	kind, rest, _ := strings.Cut(string(r.Key), " ")
	block, isOfGroup := strings.CutPrefix(rest, s.group+"\n")
	isBitmap := len(kind) == len(s.topicID)
	if !isOfGroup || strings.Contains(block, "\n") || (!isBitmap && kind != receiptsKey) {
		return nil
	}
	var id blockID
	_, err := fmt.Sscanf(block, "%d %d", &id.partition, &id.first)
	hasValidSize := len(r.Value) == bitmapBytes || (!isBitmap && len(r.Value)%receiptBytes == 0)
	switch {
	case err != nil || id.partition < 0 || !hasValidSize:
		return fmt.Errorf("offset %d has an unknown format; use the version of gregor that wrote it", r.Offset)
	case int(id.partition) >= len(letters) || id.first+blockOffsets <= letters[id.partition].start:
	case isBitmap:
		older := r.Value
		if len(r.Headers) > 0 && r.Headers[0].Key == olderBitsHeader {
			older = r.Headers[0].Value
		}
		if s.bitmaps[id] == nil {
			s.bitmaps[id] = map[string]*bitmap{}
		}
		s.bitmaps[id][kind] = &bitmap{bytes.Clone(r.Value), bytes.Clone(older), r.Timestamp}
	default:
		for data := range slices.Chunk(r.Value, receiptBytes) {
			letter, sent := parseReceipt(data)
			s.receipts[letter] = sent
		}
	}
	return nil
}

func bitOf(l *letter) (id blockID, index int, mask byte) {
	bit := l.stored.Offset % blockOffsets
	return blockID{l.stored.Partition, l.stored.Offset - bit}, int(bit / 8), 1 << (bit % 8)
}

// hasBit reports whether a bitmap marks a letter that has no receipt. A bitmap for another topic id belongs to the original of a
// restored or mirrored topic, or to a deleted topic of this name. Only in the first case is the letter older than the bitmap.
func (s *sentLetters) hasBit(l *letter) bool {
	id, index, mask := bitOf(l)
	for topicID, b := range s.bitmaps[id] {
		var bits []byte
		if topicID == s.topicID {
			bits = b.bits
		} else if !l.stored.Timestamp.After(b.written) {
			bits = b.olderBits
		}
		if index < len(bits) && bits[index]&mask != 0 {
			return true
		}
	}
	return false
}

// add notes a letter for the next transaction. The record is nil for a duplicate.
func (s *sentLetters) add(l *letter, record *kgo.Record, to target) {
	id, _, _ := bitOf(l)
	s.changed[id] = append(s.changed[id], pendingReceipt{l.fingerprint(), to.id, record})
}

func (s *sentLetters) key(kind string, id blockID) []byte {
	return fmt.Appendf(nil, "%s %s\n%d %d", kind, s.group, id.partition, id.first)
}

// fence returns a record without content. Compaction keeps one per group.
func (s *sentLetters) fence() *kgo.Record {
	return &kgo.Record{Topic: s.topic, Key: []byte(fenceKey + " " + s.group), Value: []byte{}}
}

// takeReceipts returns the records that store the receipts of the added letters, whose records must have been produced.
// Each key ends with a hash of its value, so that compaction removes no receipt.
func (s *sentLetters) takeReceipts() (out []*kgo.Record) {
	for id, pending := range s.changed {
		var data []byte
		for _, p := range pending {
			sent := receipt{offset: -1}
			if p.record != nil {
				sent = receipt{p.topicID, p.record.Offset, p.record.Timestamp.UnixMilli()}
			}
			data = appendReceipt(data, p.letter, sent)
		}
		for value := range slices.Chunk(data, bitmapBytes) {
			sum := sha256.Sum256(value)
			out = append(out, &kgo.Record{Topic: s.topic, Key: fmt.Appendf(s.key(receiptsKey, id), " %x", sum[:8]), Value: value})
		}
	}
	clear(s.changed)
	return out
}
