package produce

import "sync/atomic"

const slabBytes, maxFullSlabs = 512 << 10, 16

// slabs has the memory of the texts of lines, and uses it again once they are written. Garbage would cost more CPU than all
// other work on a line. Only the reader may call its methods.
type slabs struct {
	// finished is the number of the last line that the writer no longer needs.
	finished atomic.Int64
	// reading is the number of the line to which the next text belongs.
	reading int

	current, free []byte // free is the end of current
	full          []fullSlab
}

type fullSlab struct {
	memory   []byte
	lastLine int
}

// extend appends to the last result of extend, or begins another text if `text` is nil. The result is never nil.
func (s *slabs) extend(text, more []byte) []byte {
	if size := len(text) + len(more); size > cap(s.free) || s.free == nil {
		if cap(s.current) == slabBytes {
			s.full = append(s.full, fullSlab{s.current, s.reading})
		}
		if len(s.full) > maxFullSlabs { // the writer learns nothing of blank lines
			s.full = s.full[1:]
		}
		if len(s.full) > 0 && int64(s.full[0].lastLine) <= s.finished.Load() && size <= slabBytes {
			s.current, s.full = s.full[0].memory, s.full[1:]
		} else {
			s.current = make([]byte, 0, max(slabBytes, 2*size))
		}
		s.free = append(s.current, text...)
	}
	return append(s.free[:len(text)], more...)
}

// keep ends a text, so that no later one overwrites it.
func (s *slabs) keep(text []byte) []byte {
	s.free = text[len(text):]
	return text[:len(text):len(text)]
}
