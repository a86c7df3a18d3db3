package api

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	maxKnownHeaders = 512
	// minKnownBatch leaves out small batches, because one read of a Scanner has the headers of several.
	minKnownBatch = 2 << 10
)

// knownHeaders has the headers of the last batches whose keys or times were read. Several fetches pass over each of these
// batches, and would each need a system call for its header. A share partition ends with its leader epoch, so the file
// is not truncated meanwhile. Compaction writes another file.
type knownHeaders struct {
	file *vfs.PooledFile
	list []knownHeader // by position
}

type knownHeader struct {
	pos int64
	segment.Header
}

// rememberHeader adds the header of a batch in p.res.Slice. It may only be called during p.share.Acquire, or without p.share.
func (p *sharePart) rememberHeader(h *segment.Header, pos int64) {
	file, local := p.res.Slice.File.(*vfs.PooledFile)
	if p.share == nil || !local || h.Legacy || h.Size < minKnownBatch {
		return
	}
	k, _ := p.share.ReaderCache.(*knownHeaders)
	if k == nil || k.file != file {
		k = &knownHeaders{file: file}
		p.share.ReaderCache = k
	}
	if n := len(k.list); n == 0 || k.list[n-1].pos < pos {
		k.list = append(k.list[max(0, n+1-maxKnownHeaders):], knownHeader{pos, *h})
	}
}

// headerScanner is a segment.Scanner that reads only the headers that are not known.
type headerScanner struct {
	segment.Scanner
	file     segment.Source
	pos, end int64
	known    []knownHeader // from pos on
	behind   bool          // the Scanner is not at pos
}

func newHeaderScanner(s *partlog.Slice, cache any) headerScanner {
	scanner := headerScanner{file: s.File, pos: s.Off, end: s.Off + int64(s.Len), behind: true}
	file, _ := s.File.(*vfs.PooledFile)
	if k, ok := cache.(*knownHeaders); ok && k.file == file {
		i, _ := slices.BinarySearchFunc(k.list, s.Off, func(h knownHeader, pos int64) int { return cmp.Compare(h.pos, pos) })
		scanner.known = k.list[i:]
	}
	return scanner
}

func (s *headerScanner) Next() (h segment.Header, pos int64, err error) {
	if len(s.known) > 0 && s.known[0].pos == s.pos && s.pos < s.end {
		h, pos, s.known, s.behind = s.known[0].Header, s.pos, s.known[1:], true
	} else {
		if s.behind {
			s.Close()
			s.Scanner, s.behind = segment.NewScanner(s.file, s.pos, s.end), false
		}
		h, pos, err = s.Scanner.Next()
	}
	s.pos += int64(h.Size)
	return h, pos, err
}
