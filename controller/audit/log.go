package audit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Log appends entries to gregor.audit.log.file.
type Log struct {
	node    ids.NodeID
	refuse  bool                  // refuse changes that cannot be recorded: gregor.audit.log.failure
	missing atomic.Int64          // entries that could not be written
	failure atomic.Pointer[error] // why the last entry could not be written; nil after a success
	sender  *sender               // nil without gregor.audit.log.topic
	limit   sharedLimit
	now     func() time.Time

	written atomic.Int64 // the number of the last entry
	waiting atomic.Int64 // entries of appendBriefly that are not written yet
	stalled atomic.Bool  // one of them has waited for auditWait

	rotatedBytes atomic.Int64

	mu sync.Mutex // guards the fields below
	logFile
	line   []byte // buffer
	closed bool
}

// Options configure a Log.
type Options struct {
	Node     ids.NodeID
	Path     string // gregor.audit.log.file
	MaxBytes int64  // gregor.audit.log.max.bytes
	Refuse   bool   // refuse changes that cannot be recorded: gregor.audit.log.failure
	Topic    string // gregor.audit.log.topic; "" = none
	// Brokers returns the addresses of the brokers that are not fenced, and Dial connects to one of them. Both are
	// needed only with a Topic.
	Brokers func() []string
	Dial    func(ctx context.Context, address string) (net.Conn, error)
	Now     func() time.Time
	Logger  *zap.Logger
}

// Open opens the audit log. It continues the hash chain of an existing file. If the last line is incomplete
// after a crash, it removes this line.
func Open(o Options) (*Log, error) {
	a := &Log{node: o.Node, refuse: o.Refuse, now: o.Now, logFile: logFile{path: o.Path, maxBytes: o.MaxBytes, log: o.Logger}}
	if err := a.open(); err != nil {
		return nil, fmt.Errorf("gregor.audit.log.file: %w", err)
	}
	a.written.Store(a.chain.Sequence)
	if o.Topic != "" {
		var err error
		if a.sender, err = newSender(a, o); err != nil {
			return nil, errors.Join(err, a.closeFiles())
		}
	}
	return a, nil
}

// Missing returns the number of entries that could not be written.
func (a *Log) Missing() int64 { return a.missing.Load() }

// WriteError returns why the last entry could not be written, or nil.
func (a *Log) WriteError() error {
	if err := a.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// maxKeptLine is the largest buffer that the next line uses again. The deletion of many groups is a line of megabytes.
const maxKeptLine = 64 << 10

// append writes one line. After an error the file ends with the last complete line.
func (a *Log) append(e Entry, flush bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	e.Node, e.Time = int32(a.node), a.now().UTC().Format("2006-01-02T15:04:05.000Z")
	chain := a.chain
	line, err := chain.Append(a.line[:0], e)
	if errors.Is(err, ErrTooLong) && len(e.Changes) == 1 && e.Changes[0].Old != nil {
		c := e.Changes[0]
		c.Old = err.Error() // without the old value, the entry may fit
		e.Changes = []Change{c}
		line, err = chain.Append(a.line[:0], e)
	}
	if err == nil && a.closed {
		err = os.ErrClosed
	}
	if err == nil {
		err = a.write(line, chain, flush)
	}
	if err != nil {
		a.missing.Add(1)
		if a.WriteError() == nil && !a.closed {
			a.log.Error("Cannot write to the audit log", zap.String("file", a.path), zap.Bool("changes_are_refused", a.refuse), zap.Error(err))
		}
		a.failure.Store(new(err))
		return err
	}
	if cap(line) <= maxKeptLine {
		a.line = line
	}
	a.failure.Store(nil)
	a.written.Store(chain.Sequence)
	a.sender.add(line[:len(line)-1], chain)
	return nil
}

// Rotate begins a new file, or opens the one that logrotate has created.
func (a *Log) Rotate() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}
	if err := a.hangup(); err != nil {
		a.log.Error("Cannot open a new audit log", zap.String("file", a.path), zap.Error(err))
	}
}

// flushed() writes the file to disk. It returns the last entry before the flush. All entries up to
// this one are safely on disk.
func (a *Log) flushed() (Chain, error) {
	a.mu.Lock()
	end, file := a.chain, a.file
	a.mu.Unlock()
	if err := file.Sync(); err != nil && !errors.Is(err, os.ErrClosed) { // a rotation flushes the file before it closes it
		return end, err
	}
	return end, nil
}

// Unsent returns the number of entries that the topic does not have yet.
func (a *Log) Unsent() int64 {
	if a.sender == nil {
		return 0
	}
	return max(0, a.written.Load()-a.sender.reached.Load())
}

// Change is a method of api.Auditor, for controllers. The entry is on disk when the method returns.
func (a *Log) Change(c *authz.Client, h *frame.Header, changes []Change, granted []authz.Grant) error {
	e := NewEntry(Changed, c, h)
	e.Changes, e.Allowed = changes, Permissions(granted)
	return a.Add(c.Host, e)
}

// Add writes an entry with the event Changed, Failed or Denied about the client at an address. After an error a change must be refused.
func (a *Log) Add(from netip.Addr, e Entry) error {
	if e.Event == Denied {
		a.appendLimited(from, e)
		return nil
	}
	err := a.append(e, true)
	if a.refuse {
		return err
	}
	if errors.Is(err, ErrTooLong) { // the client, address and request are recorded in any case
		e.Changes, e.Allowed = []Change{{Record: e.Request, New: err.Error()}}, nil
		_ = a.append(e, true) // append() counts the error
	}
	return nil
}

// Request is a method of api.RequestAuditor, for brokers.
func (a *Log) Request(c *authz.Client, h *frame.Header, old any, req kmsg.Request, granted []authz.Grant) error {
	return a.Change(c, h, []Change{{Record: h.Key.String(), Old: old, New: req}}, granted)
}

// Failed is a method of api.Auditor, for controllers, and of api.RequestAuditor, for brokers.
func (a *Log) Failed(c *authz.Client, h *frame.Header, err error) {
	e := NewEntry(Failed, c, h)
	e.Error = err.Error()
	_ = a.append(e, true) // append() counts the error
}
