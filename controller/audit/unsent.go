package audit

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// sentSuffix ends the name of the file that has the last entry that was sent to the topic.
const sentSuffix = ".sent"

// maxUnsentBytes limits the lines that are kept in memory until the topic has them.
const maxUnsentBytes = 4 << 20

// lineBytes is about the memory of an unsentLine without its text.
const lineBytes = 128

// unsentLines has the newest lines that the topic lacks, so that they are sent whatever happens to the file.
// Older lines are read from the files.
type unsentLines struct {
	mu     sync.Mutex
	before Chain // the entry before the first line
	lines  []unsentLine
	bytes  int
}

type unsentLine struct {
	text  []byte // without the newline
	entry Chain
}

func (u *unsentLines) add(text []byte, entry Chain) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lines, u.bytes = append(u.lines, unsentLine{bytes.Clone(text), entry}), u.bytes+len(text)+lineBytes
	for u.bytes > maxUnsentBytes {
		u.dropFirst()
	}
}

func (u *unsentLines) dropFirst() {
	u.before, u.bytes = u.lines[0].entry, u.bytes-len(u.lines[0].text)-lineBytes
	u.lines[0], u.lines = unsentLine{}, u.lines[1:]
}

// after forgets the lines up to the entry sent, and returns the next one. If it is not in memory, the line is nil,
// and before is the newest entry that is not in memory.
func (u *unsentLines) after(sent Chain) (line []byte, before Chain) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for len(u.lines) > 0 && u.lines[0].entry.Sequence <= sent.Sequence {
		u.dropFirst()
	}
	if len(u.lines) > 0 && u.before == sent {
		line = u.lines[0].text
	}
	return line, u.before
}

// readSent returns the last entry that was sent to the topic. If the topic has no entry of the present chain, it
// returns the entry before the present file.
func (a *Log) readSent(end Chain) (sent Chain, err error) {
	raw, err := os.ReadFile(a.path + sentSuffix)
	if err == nil && len(raw) == 0 { // logrotate empties this file too if its pattern is the whole directory
		err = fs.ErrNotExist
	}
	if err == nil {
		err = json.Unmarshal(raw, &sent)
	}
	switch {
	case err == nil && (sent.Sequence < end.Sequence || sent == end):
		return sent, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return sent, fmt.Errorf("%s: %w: remove the file to send all entries again", a.path+sentSuffix, err)
	}
	sent = end
	if before, ok := entryBefore(a.path); ok {
		sent = before
	}
	_ = a.writeSent(sent) // the sender reports the error when it has sent an entry
	return sent, nil
}

// writeSent replaces the whole file, so that after a crash the file has either the old or the new content.
func (a *Log) writeSent(sent Chain) error {
	raw, err := json.Marshal(sent)
	if err != nil {
		return err
	}
	return partlog.ReplaceFile(vfs.OS, a.path+sentSuffix, raw)
}

// entryBefore returns the entry that precedes the first one of a file. The bool is false if the file begins with no entry.
func entryBefore(name string) (Chain, bool) {
	var first Span
	err := readFile(name, func(in *bufio.Reader) error {
		line, err := ReadLine(in)
		if err == nil {
			first, err = Begin(line)
		}
		return err
	})
	return first.Before, err == nil
}

// filesAfter returns the present and the rotated files that may have the entry after sent, the most likely first.
func (a *Log) filesAfter(sent Chain) (names []string) {
	target, err := filepath.EvalSymlinks(a.path)
	if err != nil {
		target = a.path
	}
	entries, _ := os.ReadDir(filepath.Dir(target)) // without the list, the present file is still read
	stem, starts := strings.TrimSuffix(filepath.Base(target), filepath.Ext(target)), map[string]int64{}
	all := []string{target}
	for _, e := range entries {
		if e.Type().IsRegular() && strings.HasPrefix(e.Name(), stem) && e.Name() != filepath.Base(target) {
			all = append(all, filepath.Join(filepath.Dir(target), e.Name()))
		}
	}
	for _, name := range all {
		if before, ok := entryBefore(name); ok && before.Sequence <= sent.Sequence {
			names, starts[name] = append(names, name), before.Sequence
		}
	}
	slices.SortStableFunc(names, func(x, y string) int {
		return cmp.Or(cmp.Compare(starts[y], starts[x]), cmp.Compare(modified(y), modified(x)))
	})
	return names
}

// modified returns the time of a file's last change in ns since 1970, or 0.
func modified(name string) int64 {
	st, err := os.Stat(name)
	if err != nil {
		return 0
	}
	return st.ModTime().UnixNano()
}
