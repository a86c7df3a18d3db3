package share

import (
	"cmp"
	"encoding/json"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kgo"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"
	"time"
)

// LetterPosition is the place of a letter in its dead-letter topic.
type LetterPosition struct {
	Partition int32
	Offset    int64
}

// letter is a record of a dead-letter topic.
type letter struct {
	stored *kgo.Record
	origin topicPartition // with the present name of the topic
	// namedTopic is the name that the topic had when the letter was written. topicID and series may be zero.
	namedTopic string
	topicID    ids.TopicID
	series     jobformat.Series
	offset     int64 // of the original record
	cause      jobformat.Cause
	identity   failures.Letter // as the state of its queue knows it; Targets.find sets it
}

// parseLetter returns false if the record is no letter of the group.
func parseLetter(r *kgo.Record, group string) (l letter, ok bool) {
	l = letter{stored: r, origin: topicPartition{partition: -1}, offset: -1}
	for _, h := range r.Headers {
		switch h.Key {
		case jobformat.GroupHeader:
			ok = string(h.Value) == group
		case jobformat.TopicHeader:
			l.namedTopic = string(h.Value)
			l.origin.topic = l.namedTopic
		case jobformat.TopicIDHeader:
			id, _ := ids.ParseUUID(string(h.Value))
			l.topicID = ids.TopicID(id)
		case jobformat.SeriesHeader:
			l.series = jobformat.ParseSeries(string(h.Value))
		case jobformat.PartitionHeader:
			l.origin.partition = int32(numberOf(h.Value, 32))
		case jobformat.OffsetHeader:
			l.offset = numberOf(h.Value, 62)
		}
		l.cause = cmp.Or(l.cause, causeIn(h)) // the count comes first, and Apache Kafka guesses the message from it
	}
	return l, ok && l.origin.topic != "" && l.origin.partition >= 0 && l.offset >= 0
}

// hasCopy reports whether the letter contains its job.
func (l *letter) hasCopy() bool {
	isOwn := func(h kgo.RecordHeader) bool { return !strings.HasPrefix(h.Key, jobformat.LetterHeaders) }
	return l.stored.Key != nil || l.stored.Value != nil || slices.ContainsFunc(l.stored.Headers, isOwn)
}

// badTimeMessage begins the message for jobformat.BadTime in all versions of gregor.
const badTimeMessage = "The header gregor-deliver-at "

// causeIn returns the cause that a header of a letter names, or jobformat.Unknown. Apache Kafka writes only
// the message. If a gregor leader has stored the cause, Apache Kafka copies it into the delivery count.
func causeIn(h kgo.RecordHeader) (why jobformat.Cause) {
	switch text := string(h.Value); h.Key {
	case jobformat.CauseHeader:
		why, _ = CauseNamed(text)
	case jobformat.DeliveriesHeader:
		why, _ = jobformat.SplitCount(int16(numberOf(h.Value, 16)))
	case jobformat.MessageHeader:
		for c := range jobformat.NumCauses {
			if text == c.Message() || c == jobformat.BadTime && strings.HasPrefix(text, badTimeMessage) {
				why = c
			}
		}
	}
	return why
}

// CauseNamed is the inverse of Cause.String.
func CauseNamed(name string) (_ jobformat.Cause, ok bool) {
	for c := range jobformat.NumCauses {
		if c.String() == name {
			return c, true
		}
	}
	return jobformat.Unknown, false
}

// hasBadTime reports whether a group with scheduled jobs would give the record up.
func hasBadTime(r *kgo.Record) bool {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == jobformat.DeliverAtHeader {
			_, ok := jobformat.ParseDue(string(h.Value))
			return !ok
		}
	}
	return false
}

// numberOf returns -1 if the text is no number.
func numberOf(text []byte, bits int) int64 {
	n, err := strconv.ParseInt(string(text), 10, bits)
	if err != nil {
		return -1
	}
	return n
}

// record returns the copy of the original record, addressed to its partition. It is empty if the letter has no copy.
func (l *letter) record() *kgo.Record {
	r := &kgo.Record{Topic: l.origin.topic, Partition: l.origin.partition, Key: l.stored.Key, Value: l.stored.Value}
	for _, h := range l.stored.Headers {
		if !strings.HasPrefix(h.Key, jobformat.LetterHeaders) {
			r.Headers = append(r.Headers, h)
		}
	}
	return r
}

// batchSize returns an upper bound for the size, in bytes, of an uncompressed batch with only this record.
func batchSize(r *kgo.Record) int {
	const batchAndRecordFields, headerFields = 96, 10
	n := batchAndRecordFields + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerFields + len(h.Key) + len(h.Value)
	}
	return n
}

// letterFilter selects letters. A field with its zero value selects all.
type letterFilter struct {
	Topics       []string
	Partitions   []int32
	Since, Until time.Time
	Key          *string
	Causes       []jobformat.Cause
	Letter       *LetterPosition
}

func (f *letterFilter) selectsPartition(tp topicPartition) bool {
	return (len(f.Topics) == 0 || slices.Contains(f.Topics, tp.topic)) && (len(f.Partitions) == 0 || slices.Contains(f.Partitions, tp.partition))
}

// selectsFailure reports whether the filter selects a failure that has happened between two times.
func (f *letterFilter) selectsFailure(cause jobformat.Cause, first, last time.Time) bool {
	return (len(f.Causes) == 0 || slices.Contains(f.Causes, cause)) && !last.Before(f.Since) && (f.Until.IsZero() || first.Before(f.Until))
}

func (f *letterFilter) selectsOrigin(l *letter) bool {
	return f.selectsPartition(l.origin) && f.selectsFailure(l.cause, l.stored.Timestamp, l.stored.Timestamp) &&
		(f.Letter == nil || *f.Letter == LetterPosition{l.stored.Partition, l.stored.Offset})
}

// selectsKey also accepts a key as 'gregor share jobs' shows it, and JSON that differs only in its escapes.
func (f *letterFilter) selectsKey(r *kgo.Record) bool {
	if f.Key == nil || r.Key == nil {
		return f.Key == nil
	}
	key := string(r.Key)
	return key == *f.Key || human.Text(key) == *f.Key || json.Valid(r.Key) && withUniformEscapes(key) == withUniformEscapes(*f.Key)
}

var jsonString = lazyregexp.New(`"(?:[^"\\]|\\.)*"`)

// withUniformEscapes decodes each string of a JSON text, and encodes it again.
func withUniformEscapes(text string) string {
	return jsonString.ReplaceAllStringFunc(text, func(quoted string) string {
		var decoded string
		if json.Unmarshal([]byte(quoted), &decoded) != nil || strings.ContainsRune(decoded, '\ufffd') { // all invalid bytes would be equal
			return quoted
		}
		return strconv.Quote(decoded)
	})
}

// recentLimit is the number of letters after which a second letter of a record may not be recognised.
const recentLimit = 100_000

// recentLetters finds the second letter of a record, which a broker writes after a timeout or an election.
type recentLetters struct{ newer, older map[letterID]seenLetter }

// letterID includes the content, because a log may have other records at the same offsets after a loss.
type letterID struct {
	offset     int64
	partition  int32
	topicID    ids.TopicID
	topic      uint64
	key, value uint64
}

// seenLetter describes the latest letter of a record.
type seenLetter struct {
	redrive int64 // as in jobformat.Series
	isTaken bool  // by this run
}

var hashSeed = maphash.MakeSeed()

func (l *letter) id() letterID {
	return letterID{l.offset, l.origin.partition, l.topicID, maphash.String(hashSeed, l.origin.topic),
		maphash.Bytes(hashSeed, l.stored.Key), maphash.Bytes(hashSeed, l.stored.Value)}
}

func (r *recentLetters) find(id letterID) (seen seenLetter, found bool) {
	if seen, found = r.newer[id]; !found {
		seen, found = r.older[id]
	}
	return seen, found
}

func (r *recentLetters) set(id letterID, seen seenLetter) {
	if r.newer == nil || len(r.newer) == recentLimit {
		r.newer, r.older = map[letterID]seenLetter{}, r.newer
	}
	r.newer[id] = seen
}
