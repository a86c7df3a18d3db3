package share

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"slices"
	"strings"
	"time"
)

// Before redrives were a part of a queue's state, the command noted the sent letters in a topic. It only reads these
// notes, and marks their letters in the state.

const (
	// blockOffsets is the number of offsets in one block of sentLetters.
	blockOffsets = 8192
	bitmapBytes  = blockOffsets / 8
	// receiptsKey begins the keys of receipts, in the place where the key of a bitmap has a topic id.
	receiptsKey = "receipts"
	// olderBitsHeader contains those bits of a bitmap that a release without receipts has set. Without the header, these are all.
	olderBitsHeader = "older-bits"
)

// sentLetters contains the notes of one group. A receipt stays valid when a restore or a mirror gives the topics new ids,
// whereas a bitmap is for one id of the dead-letter topic.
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
	group   string
	topicID string // of the dead-letter topic, in hex

	receipts map[fingerprint]receipt        // of earlier runs
	bitmaps  map[blockID]map[string]*bitmap // by topic id
}

// bitmap has one bit for each offset of a block.
type bitmap struct {
	bits      []byte
	olderBits []byte // see olderBitsHeader; may be empty
	written   time.Time
}

// blockID identifies the block of offsets that begins at `first` in a partition of the dead-letter topic.
type blockID struct {
	partition int32
	first     int64
}

// loadNotes reads the notes that have the name of the dead-letter topic, once. With `all` it also reads those under other
// names, because the topic may have been renamed without them.
func (r *redrive) loadNotes(ctx context.Context, all bool) error {
	own := r.letterTopic + jobformat.NotesSuffix
	if !r.hasOwnNotes {
		r.hasOwnNotes = true
		_, err := r.logs.topic(own).Describe(ctx)
		switch {
		case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.InvalidTopicException):
		case errors.Is(err, kerr.TopicAuthorizationFailed): // a broker returns this error also for a topic that does not exist
			r.hiddenNotes = fmt.Errorf("earlier redrives may have noted it in %s: %w", own, err)
		default:
			if err := r.readNotes(ctx, own); err != nil {
				return err
			}
		}
	}
	if !all || r.hasOtherNotes {
		return nil
	}
	r.hasOtherNotes = true
	visible, err := admin.Metadata(ctx, r.cl, nil)
	if err != nil {
		return err
	}
	for name := range admin.TopicsOf(visible) {
		if name == own || !strings.HasSuffix(name, jobformat.NotesSuffix) {
			continue
		}
		if err := r.readNotes(ctx, name); err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			return err
		}
	}
	return nil
}

func (r *redrive) readNotes(ctx context.Context, name string) error {
	if r.notes == nil {
		r.notes = &sentLetters{group: r.group, topicID: hex.EncodeToString(r.letterTopicID[:]),
			receipts: map[fingerprint]receipt{}, bitmaps: map[blockID]map[string]*bitmap{}}
	}
	var all []logRange
	err := logread.Retry(ctx, retryTimeout, func() (err error) {
		all, err = resolve(ctx, r.cl, admin.Position{}, name)
		return err
	})
	if err == nil {
		isOwn := name == r.letterTopic+jobformat.NotesSuffix
		err = r.logs.each(ctx, all[0], true, func(note *kgo.Record) error { return r.notes.apply(note, r.ends, isOwn) })
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}

// apply ignores the notes of other groups, and those of deleted letters. Under another name than that of the
// dead-letter topic, it also ignores the bitmaps for other ids.
func (s *sentLetters) apply(r *kgo.Record, letters []logRange, isOwn bool) error {
	kind, rest, _ := strings.Cut(string(r.Key), " ")
	block, hasPrefix := strings.CutPrefix(rest, s.group+"\n")
	isBitmap := len(kind) == len(s.topicID)
	isOfOtherGroup := !hasPrefix || strings.Contains(block, "\n")
	isOfUnknownKind := !isBitmap && kind != receiptsKey
	isOfOtherTopic := isBitmap && !isOwn && kind != s.topicID
	if isOfOtherGroup || isOfUnknownKind || isOfOtherTopic {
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
