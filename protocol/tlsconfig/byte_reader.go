package tlsconfig

// byteReader reads the fields of a binary format. After a failure it returns only empty values, so
// the caller checks the field failed once at the end.
type byteReader struct {
	rest   []byte
	failed bool
}

func (r *byteReader) fail() { r.rest, r.failed = nil, true }

func (r *byteReader) take(n uint64) (out []byte) {
	if n > uint64(len(r.rest)) {
		r.fail()
		return nil
	}
	out, r.rest = r.rest[:n], r.rest[n:]
	return out
}

// number reads a big-endian number of size bytes.
func (r *byteReader) number(size uint64) (n uint64) {
	for _, b := range r.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// expect skips the bytes of want, and fails if the input has other bytes.
func (r *byteReader) expect(want string) {
	if string(r.take(uint64(len(want)))) != want {
		r.fail()
	}
}
