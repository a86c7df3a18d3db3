package frame

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

// Decoding a message may allocate budgetBase bytes, and budgetFactor bytes for each byte of the
// message. The total is limited to maxRequestBudget or maxResponseBudget. Byte slices that alias the
// frame do not count. The limit for responses is higher, because they come from nodes of the same
// cluster.
const (
	budgetBase        = 1 << 20
	budgetFactor      = 16
	maxRequestBudget  = 64 << 20
	maxResponseBudget = 1 << 30
)

// maxElements is the largest number of elements in all arrays of a request. An element may have only four bytes,
// for example the number of a partition, but its part of the response often needs 100 bytes of memory. Honest
// requests are smaller: a reassignment of 200,000 partitions with three replicas each has 800,000 elements.
const maxElements = 1 << 20

// Memory for unknown tagged fields: a map, and an entry for each field.
const (
	costTagMap   = 512
	costTagEntry = 128
)

// MaxUnknownTags is the largest number of unknown tagged fields in a request. No known client sends any, but the private
// tags of gregor's nodes and tools count too.
const MaxUnknownTags = 1024

var (
	errShort   = errors.New("ends within a field")
	errVarint  = errors.New("varint too long")
	errLength  = errors.New("impossible length")
	errString  = errors.New("a string has more than 32,767 bytes")
	errNull    = errors.New("null where none may be")
	errTags    = errors.New("too many tagged fields")
	errTagSize = errors.New("tagged field of a wrong size")
	errTag     = errors.New("tagged field of another version")
	errBudget  = errors.New("over the budget")
)

// checkRequest verifies that body has the structure that belongs to the API key and version in h. It
// also verifies that decoding body stays within the memory budget. The result is the size of the
// message. As in Kafka, body may have more bytes after the message. checkRequest allocates memory only
// when it fails, or when it checks a version for the first time.
func checkRequest(h Header, body []byte) (int, error) {
	if err := h.supported(); err != nil {
		return 0, err
	}
	return check(request, h.Key, h.Version, body, budget(len(body), maxRequestBudget))
}

func budget(size int, most int64) int64 { return min(budgetBase+budgetFactor*int64(size), most) }

func check(d direction, key apikey.Key, version int16, body []byte, limit int64) (int, error) {
	sh := shapeOf(d, key, version)
	if sh == nil {
		return 0, fmt.Errorf("%w: %v version %d", ErrUnsupportedVersion, key, version)
	}
	s := scan{buf: body, limit: limit, isResponse: d == response}
	if d == request {
		s.maxElements = maxElements
	}
	s.shape(sh)
	if s.err == nil {
		return s.pos, nil
	}
	if s.err == errString && key == apikey.TxnOffsetCommit {
		s.err = fmt.Errorf(`%w; if it claims records of a share group, write ranges such as "accept:0-499", or lower max.poll.records`, s.err)
	}
	kind := ErrMalformed
	if s.err == errBudget {
		kind = ErrTooCostly
	}
	return 0, fmt.Errorf("%w: %v %s version %d of %d bytes: %w", kind, key, directionNames[d], version, len(body), s.err)
}

// scan is the state of the check of one message. Only the first error is kept. After an error, the
// current position is set to the end of the message, so that the remaining steps end quickly.
type scan struct {
	buf         []byte
	pos         int
	cost, limit int64
	unknown     int // unknown tags so far
	isResponse  bool
	err         error
	// elements is the number of array elements so far. If maxElements is 0, there is no limit.
	elements, maxElements int
}

func (s *scan) fail(err error) {
	if s.err == nil {
		s.err = err
	}
	s.pos = len(s.buf)
}

func (s *scan) left() int { return len(s.buf) - s.pos }

func (s *scan) skip(n int) {
	if n > s.left() {
		s.fail(errShort)
		return
	}
	s.pos += n
}

// charge adds n bytes to the memory that the decoded message needs. The sum cannot overflow, because n
// is computed from a count that is not larger than the number of remaining bytes.
func (s *scan) charge(n int64) {
	if s.cost += n; s.cost > s.limit {
		s.fail(errBudget)
	}
}

func (s *scan) uvarint() uint32 {
	if s.pos < len(s.buf) && s.buf[s.pos] < 0x80 {
		s.pos++
		return uint32(s.buf[s.pos-1])
	}
	v, n := binary.Uvarint(s.buf[s.pos:])
	switch {
	case n == 0:
		s.fail(errShort)
		return 0
	case n < 0 || n > 5 || v > 1<<32-1:
		s.fail(errVarint)
		return 0
	}
	s.pos += n
	return uint32(v)
}

// length reads the length or count of the field o. The result is -1 for null. It is never larger than
// the number of remaining bytes.
func (s *scan) length(o *op) int {
	var n int
	switch {
	case o.compact:
		n = int(s.uvarint()) - 1
	case s.left() < o.lengthSize():
		s.fail(errShort)
		return -1
	case o.kind == opString:
		n = int(int16(binary.BigEndian.Uint16(s.buf[s.pos:])))
		s.pos += 2
	default:
		n = int(int32(binary.BigEndian.Uint32(s.buf[s.pos:])))
		s.pos += 4
	}
	switch {
	case s.err != nil:
		return -1
	case n < 0 && !o.nullable:
		// Kafka treats every negative length as null, and this field cannot be null.
		s.fail(errNull)
	case n > s.left():
		s.fail(errLength)
	}
	return n
}

func (s *scan) shape(sh *shape) {
	for i := range sh.ops {
		if s.err != nil {
			return
		}
		s.op(&sh.ops[i])
	}
	if sh.tags != nil && s.err == nil {
		s.tags(sh.tags)
	}
}

func (s *scan) op(o *op) {
	switch o.kind {
	case opFixed:
		s.skip(o.size)
	case opString:
		s.string(o)
	case opBytes:
		if n := s.length(o); n > 0 && s.err == nil {
			s.pos += n
		}
	case opArray:
		s.array(o)
	case opStruct:
		s.structure(o)
	}
}

// maxString is the longest string that Kafka accepts, in bytes.
const maxString = 1<<15 - 1

func (s *scan) string(o *op) {
	n := s.length(o)
	switch {
	case s.err != nil || n <= 0:
	case n > maxString:
		s.fail(errString)
	default:
		s.pos += n
		s.charge(int64(n + n/8 + 16)) // the copy, rounded up like the allocator does
	}
}

func (s *scan) array(o *op) {
	n := s.length(o)
	if n <= 0 || s.err != nil {
		return
	}
	if n > s.left()/max(o.elem.min, 1) {
		s.fail(errLength)
		return
	}
	if s.elements += n; s.maxElements > 0 && s.elements > s.maxElements {
		s.fail(errBudget)
		return
	}
	cost := int64(n) * o.elemCost
	s.charge(cost + cost/8)
	if o.elem.fixed {
		s.skip(n * o.elem.min)
		return
	}
	for ; n > 0 && s.err == nil; n-- {
		s.shape(o.elem)
	}
}

func (s *scan) structure(o *op) {
	if o.nullable {
		if s.left() == 0 {
			s.fail(errShort)
			return
		}
		mark := int8(s.buf[s.pos])
		s.pos++
		if mark < 0 {
			// Kafka writes -1 for null and accepts every negative byte; kmsg accepts only -1.
			if mark != -1 {
				s.fail(errNull)
			}
			return
		}
		s.charge(o.elem.cost)
	}
	s.shape(o.elem)
}

// tags checks a section of tagged fields. If sec is nil, all tags are unknown.
func (s *scan) tags(sec *tagSection) {
	n := s.uvarint()
	if n == 0 || s.err != nil {
		return
	}
	if int(n) > s.left()/2 {
		s.fail(errLength)
		return
	}
	first := true
	for ; n > 0 && s.err == nil; n-- {
		tag, size := s.uvarint(), s.uvarint()
		if int(size) > s.left() {
			s.fail(errLength)
			return
		}
		if t := sec.find(tag); t != nil {
			s.tagged(t, int(size))
			continue
		}
		if sec != nil && slices.Contains(sec.otherVersions, tag) {
			s.fail(errTag)
			return
		}
		s.unknownTag(int(size), first)
		first = false
	}
}

func (sec *tagSection) find(tag uint32) *tagged {
	if sec == nil {
		return nil
	}
	for i := range sec.known {
		if sec.known[i].tag == tag {
			return &sec.known[i]
		}
	}
	return nil
}

// tagged checks the value of a known tag. During the check, s.buf ends where the value ends, so that a
// count in the value cannot include the bytes after the value.
func (s *scan) tagged(t *tagged, size int) {
	whole, end := s.buf, s.pos+size
	s.buf = whole[:end]
	if !t.nullableStruct || s.uvarint() != 0 {
		s.charge(t.value.cost)
		s.shape(&t.value)
	}
	if s.err == nil && s.pos != end {
		s.fail(errTagSize)
	}
	s.buf = whole
}

func (s *scan) unknownTag(size int, first bool) {
	s.pos += size
	s.unknown++
	cost := int64(costTagEntry)
	if first {
		cost += costTagMap
	}
	if s.isResponse { // it may have a small private tag for each partition, and the client cannot know their number
		s.limit = min(s.limit+cost, maxResponseBudget)
	} else if s.unknown > MaxUnknownTags {
		s.fail(errTags)
	}
	s.charge(cost)
}

// nullableString reads a string of the header, which never has the compact form.
func (s *scan) nullableString() []byte {
	n := s.length(&op{kind: opString, nullable: true})
	if s.err != nil || n < 0 {
		return nil
	}
	s.pos += n
	return s.buf[s.pos-n : s.pos : s.pos]
}
