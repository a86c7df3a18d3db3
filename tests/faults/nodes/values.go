package nodes

import (
	"encoding/binary"
	"hash/maphash"
	"math/rand/v2"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
)

// values hands out the values of records. It limits their bytes per phase of the run, so that a fault that lasts long
// does not fill the memory.
type values struct {
	text     []byte
	perPhase int64
	budget   atomic.Int64 // bytes that are left for values above smallValue
	largest  atomic.Bool  // the next value that may have the plan's record size has it
}

const smallValue = 32

func (v *values) init(p plan) {
	v.perPhase = int64(min(4<<20, 100*p.size[segmentBytes]))
	v.text = make([]byte, p.size[recordBytes]+256)
	rnd := random(p.seed, "values")
	for i := range v.text {
		v.text[i] = 'a' + byte(rnd.Uint32()%16) // codecs halve it
	}
}

// refill begins a phase.
func (v *values) refill() {
	v.budget.Store(v.perPhase)
	v.largest.Store(true)
}

// value returns up to most bytes, which the caller must not change.
func (v *values) value(rnd *rand.Rand, most int) []byte {
	n := logUniform(rnd, 1, min(most, 256<<10))
	if most == len(v.text)-256 && v.largest.CompareAndSwap(true, false) {
		n = most
	} else if n > smallValue && v.budget.Add(int64(-n)) < 0 {
		n = 1 + n%smallValue
	}
	return v.text[rnd.IntN(256):][:n]
}

// identify returns the header that names a record, because a value may be too short for that.
func identify(v history.Value) []kgo.RecordHeader {
	return []kgo.RecordHeader{{Key: "id", Value: binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, uint32(v.Producer)), uint64(v.N))}}
}

var hashSeed = maphash.MakeSeed()

// seen returns a record in the form that tests/history compares. Without the header it has the zero Value, which no
// producer sends.
func seen(r *kgo.Record) history.Record {
	h := history.Record{Offset: r.Offset, Content: history.Content{Sum: maphash.Bytes(hashSeed, r.Value), Timestamp: r.Timestamp.UnixMilli(), Tombstone: r.Value == nil}}
	if r.Key != nil {
		h.Key = maphash.Bytes(hashSeed, r.Key)
	}
	if len(r.Headers) > 0 && len(r.Headers[0].Value) == 12 {
		id := r.Headers[0].Value
		h.Value = history.Value{Producer: int32(binary.BigEndian.Uint32(id)), N: int64(binary.BigEndian.Uint64(id[4:]))}
	}
	return h
}
