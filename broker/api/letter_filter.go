package api

import (
	"bytes"
	"cmp"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// maxCopiedLetterBytes is the size after which a response gets no further copy of a batch.
const maxCopiedLetterBytes = 1 << 20

// letterFilter finds the dead letters that a client may not read, for one request. A letter has the content of its job, so
// it needs READ on each topic that its headers name. The decision needs no state besides the letter, and therefore
// also covers shared, restored and mirrored topics.
type letterFilter struct {
	access  access
	image   *image.Image
	scanner batch.Scanner
	refuses bool // a hidden letter causes an error, which the audit log records
	copied  int  // bytes of the response

	allowed map[string]bool             // by the present name of a job's topic; "" stands for an unknown topic
	names   map[ids.TopicID]string      // results of image.NameOf
	last    map[string]jobformat.Origin // by the name in a letter: the present name, and the time for which it was found
	ofQueue map[string]string           // results of hiddenTopicOfQueue
	origins []jobformat.Origin
	buffer  []byte
}

func newLetterFilter(a access, img *image.Image, slots *batch.Slots, owner *fair.Owner) *letterFilter {
	return &letterFilter{access: a, image: img, scanner: slots.Scanner(owner),
		allowed: map[string]bool{}, names: map[ids.TopicID]string{}, last: map[string]jobformat.Origin{}, ofQueue: map[string]string{}}
}

// presentName returns the name whose ACLs protect the jobs of an origin, or "" if it is not known.
func (l *letterFilter) presentName(o jobformat.Origin) string {
	name, isKnown := l.names[o.ID]
	if !isKnown {
		name = l.image.NameOf(o.ID)
		l.names[o.ID] = name
	}
	if name != "" || o.Topic == "" {
		return name
	}
	last, isKnown := l.last[o.Topic]
	if !isKnown || last.AtMs != o.AtMs { // the letters of a batch have the same time
		last = jobformat.Origin{Topic: l.image.NameSince(o.Topic, o.AtMs), AtMs: o.AtMs}
		l.last[o.Topic] = last
	}
	return last.Topic
}

// mayRead reports whether the client may read the jobs of a topic. If the topic is unknown, it must be allowed to read all topics.
func (l *letterFilter) mayRead(topic string) bool {
	allowed, isKnown := l.allowed[topic]
	switch a := &l.access; {
	case isKnown:
		return allowed
	case topic == "":
		allowed = a.rules.ReadsAllTopics(&a.client)
	default:
		allowed = a.rules.Allows(&a.client, opRead, topicType, topic)
	}
	l.allowed[topic] = allowed
	return allowed
}

// hiddenTopic returns a topic of a record that the client may not read.
func (l *letterFilter) hiddenTopic(r *batch.Record) (topic string, isHidden bool) {
	l.origins = jobformat.AppendOrigins(l.origins[:0], r, l.scanner.IsCut())
	for _, o := range l.origins {
		if topic = l.presentName(o); !l.mayRead(topic) {
			return topic, true
		}
		if l.names[o.ID] != "" {
			continue
		}
		if topic = l.hiddenTopicOfQueue(r); topic != "" {
			return topic, true
		}
	}
	return "", false
}

// hiddenTopicOfQueue returns a topic of a letter's queue that the client may not read, or "". After a restore or a failover,
// the id in a letter is unknown or missing, and its name may be from before a rename. The job is then in any topic of the queue.
func (l *letterFilter) hiddenTopicOfQueue(r *batch.Record) string {
	i := slices.IndexFunc(r.Headers, func(h batch.Header) bool { return string(h.Key) == jobformat.GroupHeader })
	if i < 0 {
		return ""
	}
	hidden, isKnown := l.ofQueue[string(r.Headers[i].Value)]
	if isKnown {
		return hidden
	}
	queue := string(r.Headers[i].Value)
	for _, h := range l.image.Configs.HoldsOf(queue) {
		if name := cmp.Or(l.image.NameOf(h.TopicID), h.Topic); !l.mayRead(name) {
			hidden = name
		}
	}
	l.ofQueue[queue] = hidden
	return hidden
}

// withoutHidden returns a copy of a batch without the hidden letters, or nil if the batch has none. The copy covers the
// same offsets, so that the consumer advances.
func (l *letterFilter) withoutHidden(v batch.View) ([]byte, error) {
	if v.IsControl() || v.Count() == 0 {
		return nil, nil
	}
	defer l.scanner.Release()
	if err := l.scanner.Reset(v); err != nil {
		return nil, err
	}
	var visible batch.Selection
	var r batch.Record
	count := int32(0)
	for i := int32(0); l.scanner.Next(&r); i++ {
		switch topic, isHidden := l.hiddenTopic(&r); {
		case !isHidden:
			visible.Add(i)
			count++
		case l.refuses:
			return nil, hiddenLetterError{topic}
		}
	}
	switch err := l.scanner.Err(); {
	case err != nil || count == v.Count():
		return nil, err
	case count == 0:
		return batch.Empty(v.BaseOffset(), v.NextOffset(), v.LeaderEpoch(), batch.HeaderSize), nil
	}
	return l.scanner.AppendSubset(nil, visible, count)
}

// hiddenLetterError has the topic of a job that the client may not read, or "" if that topic is unknown.
type hiddenLetterError struct{ topic string }

func (e hiddenLetterError) Error() string { return "the client may not read the job of a dead letter" }
func (e hiddenLetterError) Unwrap() error { return kerr.TopicAuthorizationFailed }

// scan calls visit for each batch in the first n bytes of a slice, until it returns false. `pos` is the batch's
// position in the slice, and `filtered` is the result of withoutHidden.
func (l *letterFilter) scan(s partlog.Slice, n int, visit func(pos int, v batch.View, filtered []byte) bool) error {
	log := segment.NewReader(s.File, s.Off, s.Off+int64(n), l.buffer)
	log.ReadAhead = 128 << 10
	defer func() { l.buffer = log.Buffer() }()
	for {
		_, v, pos, err := log.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return s.ReportError(err)
		}
		filtered, err := l.withoutHidden(v)
		if hidden, isHidden := err.(hiddenLetterError); isHidden && hidden.topic != "" {
			l.access.topic(opRead, hidden.topic) // records the denial, now that the scanner has released its slot
		}
		if err != nil || !visit(int(pos-s.Off), v, filtered) {
			return err
		}
	}
}

// check returns how many of the first n bytes of a slice precede the first batch with a hidden letter, and the error for that
// batch. The members of a share group get their records from one sequence, so a record that is left out for one member
// would be lost for all.
func (l *letterFilter) check(s partlog.Slice, n int) (visible int, err error) {
	l.refuses = true
	err = l.scan(s, n, func(pos int, v batch.View, _ []byte) bool {
		visible = pos + len(v)
		return true
	})
	return visible, err
}

// apply removes the hidden letters from the result of a read. A slice without any remains a region of the file. One that
// begins with visible batches ends after these, so only a slice that begins with a hidden letter is copied.
func (l *letterFilter) apply(res *replica.ReadResult) error {
	s := &res.Slice
	var copies []byte
	length, end := s.Len, s.End
	err := l.scan(*s, s.Len, func(pos int, v batch.View, filtered []byte) bool {
		if copies == nil && filtered == nil {
			return true
		}
		if copies == nil && pos > 0 || l.copied >= maxCopiedLetterBytes {
			length, end, res.More = pos, max(v.BaseOffset(), s.FirstOffset), true
			return false
		}
		if filtered == nil {
			filtered = v
		}
		copies = append(copies, filtered...)
		l.copied += len(filtered)
		return true
	})
	if err != nil {
		return err
	}
	s.Len, s.End = length, end
	if copies != nil {
		s.Release()
		*s = partlog.SliceOf(copiedBatches{bytes.NewReader(copies)}, len(copies), s.FirstOffset, end, nil)
	}
	return nil
}

// copiedBatches is a partlog.SliceFile in memory.
type copiedBatches struct{ *bytes.Reader }

func (copiedBatches) Name() string { return "filtered dead letters" }
func (copiedBatches) Fd() uintptr  { return vfs.NoFd }
