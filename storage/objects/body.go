package objects

import (
	"fmt"
	"io"
	"sync"
)

const copyBufferBytes = 256 << 10

var copyBuffers = sync.Pool{New: func() any { return new([copyBufferBytes]byte) }}

// readExactly reads the first size bytes of body.
func readExactly(body io.ReaderAt, size int64) io.Reader {
	return &exactReader{r: io.NewSectionReader(body, 0, size), left: size}
}

// exactReader fails if its source ends before `left` bytes were read.
type exactReader struct {
	r    io.Reader
	left int64
}

func (e *exactReader) Read(p []byte) (int, error) {
	n, err := e.r.Read(p)
	e.left -= int64(n)
	if err == io.EOF && e.left > 0 {
		err = fmt.Errorf("the data to upload ended %d bytes early", e.left)
	}
	return n, err
}
