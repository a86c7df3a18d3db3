package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/keyhash"
)

const (
	// maxRoundBytes keeps a batch below the default of max.message.bytes.
	maxRoundBytes = 1_000_000
	// readAhead is the number of groups of lines that are read while a round is sent.
	readAhead = maxRoundBytes/readBytes + 1
)

// Settings say how a Writer writes.
type Settings struct {
	Topic, Acks, Compression string
	Limit                    Limit
	BatchBytes               int           // 0 means maxRoundBytes; a larger record is sent alone
	Linger                   time.Duration // for which a record waits for others
	Timeout                  time.Duration // for an acknowledgement
	SignalGrace              time.Duration // in which the lines that were read may still be written after a signal
	CreatesTopic             bool          // the brokers may create a missing topic
	Sync                     bool          // send each record alone, and stop at the first error
	// Report is called at once for each line that is bad or refused, because the input may have no end.
	Report func(line int, err error)

	partitioner keyhash.Partitioner
	dryRun      bool // the lines are only checked
}

// Outcome says what has become of the lines.
type Outcome struct {
	Written int
	// Failed has the numbers of the lines that were not written, and Unanswered of those that may have been written.
	Failed, Unanswered []int
	// FirstFailure says why the first bad or refused line was not written.
	FirstFailure error
	// Stopped is the reason why the writer has given up or has not read the whole input, or nil.
	Stopped error
	// Next is the first line that was not tried. It is 0 if all were.
	Next int
}

// Writer writes one record per line. It goes on after a bad line, and stops if the cluster fails.
type Writer struct {
	Settings
	sender     sender
	rules      *topicRules // nil until they are needed
	roundBytes int         // shrinks while brokers refuse batches
	tried      int         // number of the last line that was tried
	used       chan []line // for Input.used
	gathered   []line      // its memory is reused
	outcome    Outcome
}

// NewWriter returns a writer, and the options for its client.
func NewWriter(s Settings) (*Writer, []kgo.Opt, error) {
	s.BatchBytes = min(cmp.Or(s.BatchBytes, maxRoundBytes), maxRoundBytes, s.Limit.Bytes)
	codec, _ := batch.ParseCodec(s.Compression) // Options checks the name
	w := &Writer{Settings: s, roundBytes: s.BatchBytes, sender: sender{
		topic: s.Topic, timeout: s.Timeout, acks: s.Acks, codec: codec, partitioner: s.partitioner, createsTopic: s.CreatesTopic,
	}}
	_, err := Options(s.Acks, s.Compression)
	return w, w.sender.options(), err
}

// Run writes the lines of the input, in order within each partition.
func (w *Writer) Run(ctx context.Context, cl *kgo.Client, input Input) Outcome {
	w.sender.cl = cl
	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	sending, stopSending := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stopSending(nil)
	defer context.AfterFunc(ctx, func() { time.AfterFunc(w.SignalGrace, func() { stopSending(context.Cause(ctx)) }) })()
	if w.Acks == "0" || w.dryRun { // no broker will say that it has refused a batch
		w.loadRules(ctx)
	}
	if w.dryRun && w.rules.failure != nil {
		return Outcome{Stopped: w.rules.failure}
	}
	input.limit = sync.OnceValue(func() Limit { return w.lineLimit(reading, input.isJSON) })
	w.used = make(chan []line, 2*readAhead)
	input.used, input.memory = w.used, new(slabs)
	var unread int
	var readErr error
	groups := make(chan []line, readAhead)
	go func() {
		defer close(groups)
		unread, readErr = input.read(reading, groups)
	}()
	for group := range groups {
		if w.outcome.Stopped == nil {
			w.outcome.Stopped = w.write(sending, w.gather(group, groups))
			input.memory.finished.Store(int64(w.tried))
		} else if len(group) > 0 {
			w.outcome.Next = w.tried + 1
		}
		if w.outcome.Stopped != nil {
			stopReading()
		}
	}
	if readErr != nil {
		w.outcome.Stopped, w.outcome.Next = cmp.Or(w.outcome.Stopped, readErr), cmp.Or(w.outcome.Next, unread)
	}
	slices.Sort(w.outcome.Failed)
	return w.outcome
}

// gather adds the groups that have been read, or are read within w.Linger, until they fill a round.
func (w *Writer) gather(first []line, groups <-chan []line) []line {
	linger := time.After(w.Linger)
	clear(w.gathered)
	lines := w.take(w.gathered[:0], first)
	for size := sizeOf(lines); size < w.BatchBytes && !w.Sync; {
		more, open := []line(nil), false
		if len(groups) > 0 {
			more, open = <-groups
		} else {
			select {
			case more, open = <-groups:
			case <-linger:
			}
		}
		if !open {
			break
		}
		size += sizeOf(more)
		lines = w.take(lines, more)
	}
	w.gathered = lines
	return lines
}

// take appends a group, and gives its memory back to the reader.
func (w *Writer) take(lines, group []line) []line {
	lines = append(lines, group...)
	if clear(group); group != nil && len(w.used) < cap(w.used) {
		w.used <- group[:0]
	}
	return lines
}

func sizeOf(lines []line) (size int) {
	for i := range lines {
		size += max(lines[i].size, recordOverhead) // bad lines need memory too
	}
	return size
}

// write writes lines in rounds. A broker refuses a whole batch for one bad record, so refused lines are sent
// again in rounds of half the size, until a bad one is alone. It returns an error if the writer must stop.
func (w *Writer) write(ctx context.Context, lines []line) (stopped error) {
	for len(lines) > 0 && stopped == nil {
		var refused []line
		round, rest := w.takeRound(lines)
		if w.rules != nil && w.rules.source != "" { // without acknowledgements, no broker would say so
			stopped = w.refuseAsClosed(round...)
		} else if w.dryRun {
			w.outcome.Written += len(round)
		} else if len(round) > 0 {
			refused, stopped = w.sendRound(ctx, round)
		}
		lines = lines[len(lines)-len(rest)-len(refused):]
		copy(lines, refused)
		if w.Sync && len(w.outcome.Failed) > 0 {
			stopped = cmp.Or(stopped, errors.New("a record was not written"))
		}
	}
	for _, l := range lines {
		if l.number > w.tried {
			w.outcome.Next = l.number
			break
		}
		w.outcome.Failed = append(w.outcome.Failed, l.number)
	}
	return stopped
}

// takeRound returns the first good lines that fit into a round, and reports the bad ones among them.
func (w *Writer) takeRound(lines []line) (round, rest []line) {
	size, limit := batchOverhead, w.roundBytes
	if w.rules != nil && w.rules.maxBytes > 0 {
		limit = min(limit, w.rules.maxBytes)
	}
	round = lines[:0]
	for i := range lines {
		l := &lines[i]
		if len(round) > 0 && size+l.size > limit || i > 0 && w.Sync {
			return round, lines[i:]
		}
		w.tried = max(w.tried, l.number)
		if err := w.check(l); err != nil {
			w.fail(l, err)
		} else if size += l.size; len(round) == i {
			round = round[:i+1]
		} else {
			round = append(round, *l)
		}
	}
	return round, nil
}

// check returns why a line cannot be written, if that is known without sending it.
func (w *Writer) check(l *line) error {
	switch {
	case l.err != nil:
		return l.err
	case batchOverhead+l.size > w.Limit.Bytes:
		return TooLargeError{w.Limit, batchOverhead + l.size}
	case w.rules != nil:
		return w.rules.check(l, w.Compression != "none")
	}
	return nil
}

// sendRound returns the lines that must be sent again, and an error if the writer must stop.
func (w *Writer) sendRound(ctx context.Context, round []line) (refused []line, stopped error) {
	errs, stopped := w.sender.send(ctx, round)
	if errors.Is(errors.Join(errs...), kerr.PolicyViolation) {
		w.rules = nil // the topic may have been closed since they were read
		w.loadRules(ctx)
	}
	anyRefused := slices.ContainsFunc(errs, isAboutRecord)
	if anyRefused {
		w.roundBytes = sizeOf(round) / 2
		w.loadRules(ctx)
	} else {
		w.roundBytes = min(2*max(w.roundBytes, batchOverhead+sizeOf(round)), w.BatchBytes)
	}
	if errs == nil {
		w.outcome.Written += len(round)
	}
	for i := range errs {
		l := &round[i]
		switch err := errs[i]; {
		case err == nil:
			w.outcome.Written++
		case errors.Is(err, errUnanswered):
			w.outcome.Unanswered = append(w.outcome.Unanswered, l.number)
		case errors.Is(err, kerr.PolicyViolation):
			stopped = cmp.Or(stopped, w.refuseAsClosed(*l))
		case !isAboutRecord(err):
			w.fail(l, err)
			stopped = cmp.Or(stopped, err)
		case len(round) > 1:
			refused = append(refused, *l)
		case errors.Is(err, kerr.MessageTooLarge):
			w.fail(l, w.rules.tooLarge(l))
		case errors.Is(err, kerr.InvalidRecord) && w.check(l) == nil:
			w.fail(l, w.rules.schemas.explain(w.Topic, l, err))
		default:
			w.fail(l, cmp.Or(w.check(l), err))
		}
	}
	return refused, stopped
}

// refuseAsClosed counts lines as failed, and returns the reason to stop. That one message is enough for all of them.
func (w *Writer) refuseAsClosed(lines ...line) error {
	for _, l := range lines {
		w.outcome.Failed = append(w.outcome.Failed, l.number)
	}
	return admin.ClosedError{Topic: w.Topic, Source: w.rules.source}
}

// isAboutRecord reports whether a broker has refused a batch for its content, so that it may accept other records.
func isAboutRecord(err error) bool {
	return err != nil && (errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge) || errors.Is(err, kerr.InvalidRecord) || errors.Is(err, kerr.InvalidTimestamp))
}

func (w *Writer) loadRules(ctx context.Context) {
	if w.rules == nil {
		ctx, cancel := context.WithTimeout(ctx, w.Timeout)
		defer cancel()
		w.rules = new(describeRules(ctx, w.sender.cl, w.Topic))
	}
}

func (w *Writer) fail(l *line, err error) {
	w.outcome.Failed, w.outcome.FirstFailure = append(w.outcome.Failed, l.number), cmp.Or(w.outcome.FirstFailure, err)
	w.Report(l.number, err)
}

// LineNumbers returns ascending numbers as a text like "line 3" or "lines 3, 5-9".
func LineNumbers(numbers []int) string {
	if len(numbers) == 1 {
		return fmt.Sprint("line ", numbers[0])
	}
	var ranges []string
	for first, last := 0, 0; first < len(numbers); first = last + 1 {
		for last = first; last+1 < len(numbers) && numbers[last+1] == numbers[last]+1; {
			last++
		}
		text := fmt.Sprint(numbers[first])
		if last > first {
			text += fmt.Sprint("-", numbers[last])
		}
		ranges = append(ranges, text)
	}
	return "lines " + strings.Join(ranges, ", ")
}
