package share

import (
	"bytes"
	"context"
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
	"strings"
)

// blockOffsets is the number of offsets in one block of sentLetters.
const blockOffsets = 8192

// sentLetters says which letters of a group were sent, with one bit per offset of the dead-letter topic. It is
// stored in a compacted topic with one partition; docs/internals/formats.md describes the records.
type sentLetters struct {
	topic    string
	replicas int16
	prefix   string // of the keys for this group and this dead-letter topic
	blocks   map[blockID][]byte
	changed  map[blockID]bool
}

// blockID identifies the block of offsets that begins at `first` in a partition of the dead-letter topic.
type blockID struct {
	partition int32
	first     int64
}

func newSentLetters(group string, letters *kmsg.MetadataResponseTopic) *sentLetters {
	return &sentLetters{topic: *letters.Topic + ".redriven", replicas: int16(len(letters.Partitions[0].Replicas)),
		prefix: hex.EncodeToString(letters.TopicID[:]) + " " + group + "\n", blocks: map[blockID][]byte{}, changed: map[blockID]bool{}}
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
	return logs.each(ctx, all[0], true, func(r *kgo.Record) error {
		place, ours := strings.CutPrefix(string(r.Key), s.prefix)
		var id blockID
		if !ours || strings.Contains(place, "\n") {
			return nil
		}
		if _, err := fmt.Sscanf(place, "%d %d", &id.partition, &id.first); err != nil || id.partition < 0 || len(r.Value) != blockOffsets/8 {
			return fmt.Errorf("offset %d has an unknown format; use the version of gregor that wrote it", r.Offset)
		}
		if int(id.partition) < len(letters) && id.first+blockOffsets > letters[id.partition].start {
			s.blocks[id] = bytes.Clone(r.Value)
		}
		return nil
	})
}

func placeOf(l *letter) (id blockID, index int64, mask byte) {
	bit := l.stored.Offset % blockOffsets
	return blockID{l.stored.Partition, l.stored.Offset - bit}, bit / 8, 1 << (bit % 8)
}

func (s *sentLetters) has(l *letter) bool {
	id, index, mask := placeOf(l)
	return s.blocks[id] != nil && s.blocks[id][index]&mask != 0
}

func (s *sentLetters) add(l *letter) {
	id, index, mask := placeOf(l)
	if s.blocks[id] == nil {
		s.blocks[id] = make([]byte, blockOffsets/8)
	}
	s.blocks[id][index] |= mask
	s.changed[id] = true
}

// takeChanges returns the records that store the additions since the last call.
func (s *sentLetters) takeChanges() (out []*kgo.Record) {
	for id := range s.changed {
		out = append(out, &kgo.Record{Topic: s.topic, Key: fmt.Appendf(nil, "%s%d %d", s.prefix, id.partition, id.first), Value: bytes.Clone(s.blocks[id])})
	}
	clear(s.changed)
	return out
}
