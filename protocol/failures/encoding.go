package failures

import (
	"encoding/binary"
	"errors"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// Encode returns the value for a tagged field, or nil if the state is zero. All numbers are signed varints:
//
//	state:   Redrive | RedrivenIn | LogStart | the three fields of Waiting | Dropped | Returned | Deleted | Rewritten |
//	         Sent | the three fields of Forgotten | the number of FormerIDs, and 16 bytes each | 0, or 1 and copies
//	copies:  Offset | TimestampMs | Taken | Jobs | Copied | Sent
//	letters: their number, and for each: the 16 bytes of Series | Partition | Offsets
//	spans:   their number, and for each: First - the previous Last | (Last - First) | AtMs - the previous AtMs | Cause
func (s State) Encode() []byte {
	if s.IsZero() {
		return nil
	}
	out := appendNumbers(nil, s.Redrive, int64(s.RedrivenIn), int64(s.LogStart), s.Waiting.Count, int64(s.Waiting.End), s.Waiting.FailedAtMs)
	out = appendLetters(appendSpans(out, s.Dropped, s.Returned, s.Deleted, s.Rewritten), s.Sent)
	out = appendNumbers(out, s.Forgotten.Jobs, int64(s.Forgotten.First), int64(s.Forgotten.Last), int64(len(s.FormerIDs)))
	for _, id := range s.FormerIDs {
		out = append(out, id[:]...)
	}
	if s.Copies == nil {
		return appendNumbers(out, 0)
	}
	c := s.Copies
	out = appendNumbers(out, 1, int64(c.Offset), c.TimestampMs, c.Taken)
	return appendLetters(appendSpans(out, c.Jobs, c.Copied), c.Sent)
}

func appendNumbers(out []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		out = binary.AppendVarint(out, n)
	}
	return out
}

func appendSpans(out []byte, lists ...Spans) []byte {
	for _, list := range lists {
		out = appendNumbers(out, int64(len(list)))
		var previous Span
		for _, s := range list {
			out = appendNumbers(out, int64(s.First-previous.Last), int64(s.Last-s.First), s.AtMs-previous.AtMs, int64(s.Cause))
			previous = s
		}
	}
	return out
}

func appendLetters(out []byte, list []Letters) []byte {
	out = appendNumbers(out, int64(len(list)))
	for _, l := range list {
		out = appendSpans(appendNumbers(append(out, l.Series[:]...), int64(l.Partition)), l.Offsets)
	}
	return out
}

var errMalformed = errors.New("the failures of a share state are incomplete, out of order or too large")

// Decode is the inverse of Encode. It ignores further bytes, to which a later release may give a meaning.
func Decode(data []byte) (s State, _ error) {
	if len(data) == 0 {
		return s, nil
	}
	d := decoder{rest: data}
	s.Redrive, s.RedrivenIn, s.LogStart = d.number(), ids.LeaderEpoch(d.number()), ids.Offset(d.number())
	s.Waiting = Waiting{d.number(), ids.Offset(d.number()), d.number()}
	s.Dropped, s.Returned, s.Deleted, s.Rewritten, s.Sent = d.spans(), d.spans(), d.spans(), d.spans(), d.letters()
	s.Forgotten = Forgotten{d.number(), ids.Offset(d.number()), ids.Offset(d.number())}
	for n := d.number(); n > 0 && !d.hasFailed; n-- {
		s.FormerIDs = append(s.FormerIDs, d.id())
	}
	if d.number() != 0 {
		c := &Copies{Offset: ids.Offset(d.number()), TimestampMs: d.number()}
		c.Taken, c.Jobs, c.Copied, c.Sent = d.number(), d.spans(), d.spans(), d.letters()
		s.Copies = c
	}
	if d.hasFailed {
		return State{}, errMalformed
	}
	return s, nil
}

// decoder returns zero values after its first failure.
type decoder struct {
	rest      []byte
	hasFailed bool
}

func (d *decoder) fail() { d.rest, d.hasFailed = nil, true }

func (d *decoder) number() int64 {
	n, size := binary.Varint(d.rest)
	if size <= 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) id() (id ids.TopicID) {
	if copy(id[:], d.rest) < len(id) {
		d.fail()
		return id
	}
	d.rest = d.rest[len(id):]
	return id
}

func (d *decoder) spans() (list Spans) {
	var s Span
	for n := d.number(); n > 0 && !d.hasFailed; n-- {
		s.First = s.Last + ids.Offset(d.number())
		s.Last = s.First + ids.Offset(d.number())
		s.AtMs += d.number()
		s.Cause = jobformat.Cause(d.number())
		list = append(list, s)
	}
	if !list.IsValid() {
		d.fail()
	}
	return list
}

func (d *decoder) letters() (list []Letters) {
	for n := d.number(); n > 0 && !d.hasFailed; n-- {
		list = append(list, Letters{d.id(), int32(d.number()), d.spans()})
	}
	return list
}
