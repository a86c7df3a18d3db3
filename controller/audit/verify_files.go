package audit

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// VerifyFiles verifies files that together have one chain. They may be given in any order, and may
// overlap, as after logrotate's mode "copy". It calls `ignored` for each part of a file that no hash covers.
func VerifyFiles(names []string, ignored func(name, part string)) (all Span, err error) {
	if len(names) > 1 { // a pattern such as audit.log* also matches the files of the sender
		names = slices.DeleteFunc(names, func(name string) bool {
			isSenders := strings.HasSuffix(strings.TrimSuffix(name, ".tmp"), sentSuffix)
			if isSenders {
				ignored(name, "the whole file, in which a node records what it has sent to the topic")
			}
			return isSenders
		})
	}
	spans := map[string]Span{}
	for _, name := range names {
		err := readBytes(name, func(text io.Reader) error {
			counted := &countingReader{in: text}
			in := NewReader(counted)
			zeros := counted.bytes - int64(in.Buffered())
			span, length, err := VerifySpan(in)
			if spans[name] = span; err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if zeros > 0 {
				ignored(name, fmt.Sprintf("the first %d bytes, which are zeros", zeros))
			}
			if rest := counted.bytes - zeros - length; rest > 0 {
				ignored(name, fmt.Sprintf("the last %d bytes, which have no line end", rest))
			}
			return nil
		})
		if err != nil {
			return all, err
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(spans[a].Before.Sequence, spans[b].Before.Sequence) })
	newest := "" // the file that has all.End
	for _, name := range names {
		next := spans[name]
		if next == (Span{}) {
			continue
		}
		// The hash of an entry covers all entries before it, so one common entry proves that two copies agree.
		switch {
		case next.Before.Sequence >= all.End.Sequence:
			if err := all.Join(next); err != nil {
				return all, fmt.Errorf("%s: %w, or the file before it is missing", name, err)
			}
			newest = name
		case next.End.Sequence <= all.End.Sequence:
			err = findEntry(newest, next.End, name)
		default:
			err = findEntry(name, all.End, newest)
			all.End, newest = next.End, name
		}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// findEntry returns an error unless a file has the entry with which the file `other` ends.
func findEntry(name string, entry Chain, other string) error {
	return readFile(name, func(in *bufio.Reader) error {
		var at Chain
		for at.Sequence < entry.Sequence {
			line, err := ReadLine(in)
			if err == nil {
				err = at.Follow(line)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		if at != entry {
			return fmt.Errorf("%s: %w: its entry %d differs from that in %s", name, ErrBroken, entry.Sequence, other)
		}
		return nil
	})
}

// readFile calls read with the lines of a file, which logrotate may have compressed.
func readFile(name string, read func(*bufio.Reader) error) error {
	return readBytes(name, func(text io.Reader) error { return read(NewReader(text)) })
}

// readBytes is like readFile, but keeps the zeros at the beginning.
func readBytes(name string, read func(io.Reader) error) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	var text io.Reader = f
	switch filepath.Ext(name) {
	case ".gz":
		if text, err = gzip.NewReader(f); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	case ".xz", ".zst", ".bz2", ".lz4", ".zip":
		return fmt.Errorf("%s: only gzip is supported: decompress the file first", name)
	}
	return read(text)
}

type countingReader struct {
	in    io.Reader
	bytes int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	r.bytes += int64(n)
	return n, err
}
