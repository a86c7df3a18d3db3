// Package bytereader reads the fields of binary files that may be damaged, such as key stores and ticket caches.
package bytereader

// Reader reads fields from the start of a slice and allocates nothing. After a failure it returns only empty values,
// so the caller checks Failed once at the end.
type Reader struct {
	rest   []byte
	failed bool
}

// New returns a reader of b.
func New(b []byte) *Reader { return &Reader{rest: b} }

// Rest returns the bytes that have not been read.
func (r *Reader) Rest() []byte { return r.rest }

// Failed reports whether a field was incomplete or invalid.
func (r *Reader) Failed() bool { return r.failed }

// Fail marks the input as invalid.
func (r *Reader) Fail() { r.rest, r.failed = nil, true }

// Take returns the next n bytes without a copy. It fails if there are fewer.
func (r *Reader) Take(n uint64) (out []byte) {
	if n > uint64(len(r.rest)) {
		r.Fail()
		return nil
	}
	out, r.rest = r.rest[:n], r.rest[n:]
	return out
}

// Number reads a big-endian number of size bytes, at most 8.
func (r *Reader) Number(size uint64) (n uint64) {
	for _, b := range r.Take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// NumberAtMost is like Number, but fails and returns 0 if the number is above limit.
func (r *Reader) NumberAtMost(size, limit uint64) uint64 {
	if n := r.Number(size); n <= limit {
		return n
	}
	r.Fail()
	return 0
}

// Expect skips the bytes of want, and fails if the input has other bytes.
func (r *Reader) Expect(want string) {
	if string(r.Take(uint64(len(want)))) != want {
		r.Fail()
	}
}
