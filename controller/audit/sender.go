package audit

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// sender copies the lines of the audit log to gregor.audit.log.topic, in their order and with one
// record per line. Lines that cannot be sent yet remain in the files, so no line is lost while the
// topic cannot be written.
type sender struct {
	log   *Log
	topic string
	// The function `brokers` returns the addresses of the registered brokers, and `dial` connects to
	// them.
	brokers func() []string
	dial    func(ctx context.Context, address string) (net.Conn, error)
	recent  unsentLines
	sent    Chain         // the last entry that was sent; used only by run()
	resent  bool          // the present file was sent from its beginning, because it has another chain; used only by run()
	reached atomic.Int64  // the sequence number of the last entry that was sent
	wake    chan struct{} // has an element if there are new lines
	last    failure.Last
	// waitsSince is the time at which the oldest unsent entry became the next one to send.
	waitsSince atomic.Pointer[time.Time]
}

const (
	// maxAuditRecord is the maximum size of a record, in bytes. A large change makes a long line.
	maxAuditRecord = 64 << 20
	// auditRetry is the delay before the lines are sent again after a failure. It doubles with each further failure, up
	// to maxAuditRetry: each attempt may log in, and each login adds an entry to the audit log.
	auditRetry    = time.Second
	maxAuditRetry = 30 * time.Second
	// quietFailureTime is the time for which only refusals are logged. Other failures are normal while brokers start.
	quietFailureTime = 20 * time.Second
)

func newSender(a *Log, o Options) (*sender, error) {
	s := &sender{log: a, topic: o.Topic, brokers: o.Brokers, dial: o.Dial, wake: make(chan struct{}, 1)}
	s.recent.before = a.chain
	var err error
	s.sent, err = a.readSent(a.chain)
	s.setSent(s.sent)
	return s, err
}

// Send copies the entries to the topic until ctx ends. The remaining entries are sent after the next start. Without a topic,
// Send returns at once.
func (a *Log) Send(ctx context.Context) {
	if a.sender != nil {
		a.sender.run(ctx)
	}
}

// add gives a new line to the goroutine of the sender.
func (s *sender) add(line []byte, entry Chain) {
	if s == nil {
		return
	}
	if s.reached.Load() == entry.Sequence-1 {
		s.waitsSince.Store(new(time.Now()))
	}
	s.recent.add(line, entry)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *sender) run(ctx context.Context) {
	for attempt := 1; ; {
		before := s.reached.Load()
		err := s.connectAndSend(ctx)
		if ctx.Err() != nil {
			return
		}
		s.recordFailure(err)
		if !sleep.For(ctx, backoff.Delay(auditRetry, maxAuditRetry, attempt)) {
			return
		}
		if attempt++; s.reached.Load() != before {
			attempt = 1
		}
	}
}

var errNoBroker = errors.New("no running broker has the listener that inter.broker.listener.name names on this node")

// recordFailure stores why entries cannot be sent, and logs it.
func (s *sender) recordFailure(err error) {
	if errors.Is(err, kgo.ErrRecordTimeout) {
		err = fmt.Errorf("%w (%w)", err, context.DeadlineExceeded) // a timeout does not replace the error of a dial
	}
	if errors.Is(err, kerr.InvalidReplicationFactor) {
		err = fmt.Errorf("the topic is created when as many brokers have started as default.replication.factor says: %w", err)
	}
	s.last.Record(err)
	if cause := s.last.ToLog(quietFailureTime); cause != nil {
		s.log.log.Warn("Cannot send the audit log to its topic; the entries stay in the file and are sent later",
			zap.String("topic", s.topic), zap.Error(cause))
	}
}

// dialAndRecord records a failed dial at once, because the producer retries it for a long time and then reports a timeout.
func (s *sender) dialAndRecord(ctx context.Context, _, address string) (net.Conn, error) {
	nc, err := s.dial(ctx, address)
	if err != nil && s.log.Unsent() > 0 {
		s.recordFailure(fmt.Errorf("the broker at %s: %w", address, err))
	}
	return nc, err
}

// Backlog describes the entries that the topic lacks. It is the zero value if there are none.
type Backlog struct {
	Entries int64
	Since   time.Time // since when entries wait and none was sent, by time.Now; not before the start of the node
	Err     error     // the last cause, with its fix; nil if no attempt has failed
}

// Backlog returns the entries that wait for the topic. It does not wait for the disk.
func (a *Log) Backlog() Backlog {
	unsent := a.Unsent()
	if unsent == 0 {
		return Backlog{}
	}
	return Backlog{Entries: unsent, Since: *a.sender.waitsSince.Load(), Err: a.sender.last.Series().Err}
}

// Status returns what a client needs to check that the topic is complete.
func (a *Log) Status() extensions.AuditStatus {
	if a.sender == nil {
		return extensions.AuditStatus{}
	}
	status := extensions.AuditStatus{Topic: a.sender.topic, Written: a.written.Load(), Sent: a.sender.reached.Load()}
	if err := a.Backlog().Err; err != nil {
		status.Error = err.Error()
	}
	return status
}

// lastAnswerTimeout is the time for which a node that ends waits for the acknowledgement of a line. Without one, it
// sends the line again after its next start.
const lastAnswerTimeout = time.Second

// connectAndSend sends lines until an error or the end of ctx.
func (s *sender) connectAndSend(ctx context.Context) error {
	seeds := s.brokers()
	for ; len(seeds) == 0; seeds = s.brokers() {
		s.recordFailure(errNoBroker)
		if !sleep.For(ctx, auditRetry/10) {
			return nil
		}
	}
	// The connections stay open. Each new connection would be a login, and each login adds an entry to the
	// audit log.
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ClientID("gregor-audit-"+strconv.Itoa(int(s.log.node))), kgo.DefaultProduceTopic(s.topic),
		kgo.Dialer(s.dialAndRecord), kgo.ConnIdleTimeout(8*time.Minute),
		kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(maxAuditRecord), kgo.RecordDeliveryTimeout(30*time.Second), kgo.RetryTimeout(30*time.Second))
	if err != nil {
		return err
	}
	closeClient := sync.OnceFunc(cl.Close)
	defer closeClient()
	// An idempotent producer ignores the end of ctx once it has sent a record, and would wait for a broker indefinitely.
	defer context.AfterFunc(ctx, func() { time.AfterFunc(lastAnswerTimeout, closeClient) })()
	if err := s.create(ctx, cl); err != nil {
		return err
	}
	for {
		if err := s.sendNew(ctx, cl); err != nil {
			return err
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
			return nil
		}
	}
}

// create creates the topic unless it exists. The topic has only one partition, so that the entries of
// all nodes are in one order. Its records stay until an operator sets its retention.ms.
func (s *sender) create(ctx context.Context, cl *kgo.Client) error {
	size := strconv.Itoa(maxAuditRecord)
	_, err := kadm.NewClient(cl).CreateTopic(ctx, 1, -1, map[string]*string{"retention.ms": kadm.StringPtr("-1"), "max.message.bytes": &size}, s.topic)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return err
}

// sendNew sends the new lines of the audit log. It flushes the file first. Otherwise, after a power
// failure, the topic could contain lines that the file has lost.
func (s *sender) sendNew(ctx context.Context, cl *kgo.Client) error {
	end, err := s.log.flushed()
	if err != nil || s.sent.Sequence >= end.Sequence {
		return err
	}
	send := func(line []byte) error { return s.send(ctx, cl, line) }
	for s.sent.Sequence < end.Sequence && err == nil {
		if line, before := s.recent.after(s.sent); line != nil {
			err = send(line)
		} else {
			err = s.sendStored(before, end.Sequence, send)
		}
	}
	return errors.Join(err, s.log.writeSent(s.sent))
}

// send sends one line. It skips a line that is not an entry of this node.
func (s *sender) send(ctx context.Context, cl *kgo.Client, line []byte) error {
	entry, err := Begin(line)
	if err != nil || entry.End.Sequence > s.log.written.Load() {
		return nil
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Key: strconv.AppendInt(nil, int64(s.log.node), 10), Value: line}).FirstErr(); err != nil {
		return err
	}
	s.setSent(entry.End)
	if s.sent.Sequence%MaxRepeated == 0 {
		return s.log.writeSent(s.sent)
	}
	return nil
}

func (s *sender) setSent(entry Chain) {
	s.sent = entry
	s.last.Record(nil)
	s.waitsSince.Store(new(time.Now()))
	s.reached.Store(entry.Sequence)
}

// sendStored sends the next lines from the file that has them, up to the entry with the number last. If no file has
// them, it skips to the present file, or to the entry inMemory, after which the lines are in memory.
func (s *sender) sendStored(inMemory Chain, last int64, send func([]byte) error) error {
	from := s.sent
	for _, name := range s.log.filesAfter(from) {
		var failed error
		_ = readFile(name, func(in *bufio.Reader) error { // a file that cannot be read counts as one without the lines
			for s.sent.Sequence < last && failed == nil {
				line, err := ReadLine(in)
				if err != nil {
					return err
				}
				if s.sent != from || from.Precedes(line) {
					failed = send(line)
				}
			}
			return nil
		})
		if failed != nil || s.sent != from {
			return failed
		}
	}
	next := inMemory
	if before, ok := entryBefore(s.log.path); ok && before == (Chain{}) && !s.resent {
		next, s.resent = before, true
	} else if ok && before.Sequence > from.Sequence && before.Sequence < next.Sequence {
		next = before
	}
	s.log.log.Error("Entries of the audit log were removed before they were sent to its topic; verify-topic will report the gap",
		zap.Int64("last_sent", from.Sequence), zap.Int64("next", next.Sequence+1))
	s.setSent(next)
	return nil
}
