package nodes

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// nodeLogs writes the lines of all nodes to one file, and collects the ERROR lines that no fault explains.
type nodeLogs struct {
	dir     string
	file    *os.File
	starved func() bool // reports whether the machine may have caused the loss of brokers

	mu        sync.Mutex     // guards the fields below
	explained *regexp.Regexp // nil if no ERROR line is expected
	lines     int
	tolerated []*regexp.Regexp
	found     []history.Violation
}

func (l *nodeLogs) open() (err error) {
	l.file, err = os.OpenFile(filepath.Join(l.dir, "nodes.log"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o644)
	return err
}

// explain sets the regular expression for the ERROR lines that are expected from now on.
func (l *nodeLogs) explain(pattern string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.explained = nil; pattern != "" {
		l.explained = regexp.MustCompile(pattern)
	}
}

// tolerate adds a regular expression for ERROR lines that may come at any time from now on.
func (l *nodeLogs) tolerate(pattern string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tolerated = append(l.tolerated, regexp.MustCompile(pattern))
}

// maxLines ends a run in which a node spins, before its disks fill the memory.
const maxLines = 30_000

// Write takes one line of slog's text handler.
func (l *nodeLogs) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "remote error: tls: bad certificate") && strings.Contains(string(line), "listener=CLIENT") { // a client may retry without a pause
		return len(line), nil
	}
	l.mu.Lock()
	if l.lines++; l.lines > maxLines {
		panic("the nodes log without end: " + string(line))
	}
	if len(l.found) < 10 {
		l.found = append(l.found, history.CheckOutput("a node's log", string(line), load.Secret)...)
		if bytes.Contains(line, []byte(" level=ERROR ")) && !l.explains(line) {
			l.found = append(l.found, history.Violation{Name: "error-line", Where: "a node's log", Evidence: strings.TrimSpace(string(line))})
		}
	}
	l.mu.Unlock()
	return l.file.Write(line)
}

func (l *nodeLogs) explains(line []byte) bool {
	return l.explained != nil && l.explained.Match(line) || bytes.Contains(line, []byte(noLeader)) && l.starved() ||
		slices.ContainsFunc(l.tolerated, func(re *regexp.Regexp) bool { return re.Match(line) })
}

// note adds a line of the test, so that a reader sees the faults between the lines of the nodes.
func (l *nodeLogs) note(text string) {
	fmt.Fprintf(l.file, "time=%s TEST %s\n", time.Now().Format("2006-01-02T15:04:05.000Z07:00"), text)
}

func (l *nodeLogs) close() []history.Violation {
	_ = l.file.Close() // the file only helps to explain a failure
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.found
}
