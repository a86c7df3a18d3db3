package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// Controller sends a request to the active controller and retries it until ctx ends.
// *forward.Client implements it.
type Controller interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}

// Limits of the reports.
const (
	reportBatch   = 2000                   // partitions in one request
	reportTimeout = 10 * time.Second       // time limit for one request
	reportPause   = 100 * time.Millisecond // pause after the first failure; it doubles after each further failure
	reportMaxWait = 10 * time.Second
)

// reporter reports to the controller what only this broker knows:
//
//	the log directory of a partition, if it differs from the metadata   → AssignReplicasToDirs (KIP-858)
//	a change of the ISR of a partition that this broker leads           → AlterPartition (KIP-497)
//
// Partitions that may need a report are queued. The reporter computes each report from the current
// metadata just before it sends the request, except that it repeats a pending ISR proposal unchanged. A
// repeated report is refused or has no effect. One goroutine sends the requests, one at a time.
//
// Reports start when the metadata contains the registration of this process. Until then another
// process may be registered with this broker id, and a report would take the partitions of that
// process offline.
type reporter struct {
	m    *Manager
	wake chan struct{} // capacity 1

	mu sync.Mutex // guards the field `list`; no other lock is taken while it is held
	// list contains the queued partitions, and how often each of them was queued. If the number has
	// changed during a request, the partition was queued again.
	list map[*Partition]int
}

func newReporter(m *Manager) *reporter {
	return &reporter{m: m, wake: make(chan struct{}, 1), list: map[*Partition]int{}}
}

// enqueue queues a partition.
func (r *reporter) enqueue(p *Partition) {
	if r.m.opts.Controller == nil {
		return
	}
	r.mu.Lock()
	r.list[p]++
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default: // a wake-up is pending already
	}
}

// opened adds p to the queue if its log was opened in a directory that differs from the metadata. The
// caller holds p.mu.
func (r *reporter) opened(p *Partition, dir ids.DirectoryID) {
	if reg := r.m.Image().Topics.Partition(p.TP()); reg != nil {
		if noted, here := reg.DirectoryOf(r.m.opts.Node); here && noted != dir {
			r.enqueue(p)
		}
	}
}

// assigned adds p to the queue if its new registration differs from the state of this broker.
func (r *reporter) assigned(p *Partition, reg *image.Partition) {
	if _, moved := r.moved(p, reg); moved || p.wantsISRChange() {
		r.enqueue(p)
	}
}

// partitionReport contains the report for one partition.
type partitionReport struct {
	p       *Partition
	n       int // how often the partition had been queued when the report was made
	dir     ids.DirectoryID
	moved   bool      // the directory must be reported
	elects  bool      // the partition has no leader, and this replica returns from ids.FullDir
	isr     *proposal // nil = no change
	refused error
}

// moved returns the directory of p, and reports whether the registration contains a different
// directory.
func (r *reporter) moved(p *Partition, reg *image.Partition) (ids.DirectoryID, bool) {
	known, here := reg.DirectoryOf(r.m.opts.Node)
	if !here || !r.m.Image().Features.MetadataVersion().SupportsDirectories() {
		return known, false
	}
	dir, open := p.directory(reg)
	return dir, open && dir != known
}

// run sends reports until the manager stops.
func (r *reporter) run() {
	r.m.opts.Tasks.Sleep(r.m.workers.Stopped(), r.m.caughtUp, 0)
	if r.m.workers.Stopping() {
		return
	}
	ctx, pause := r.m.workers.Context(), time.Duration(0)
	for {
		if err := r.report(ctx); err == nil {
			pause = 0
		} else if ctx.Err() == nil {
			pause = min(max(2*pause, reportPause), reportMaxWait)
			r.m.log.Warn("Cannot report partitions to the controller; retrying", zap.Error(err), zap.Duration("after", pause))
		}
		if !r.sleep(ctx, pause) {
			return
		}
	}
}

// sleep waits until a partition is queued. After a failure it waits until the given pause has passed.
// It returns false if the manager stops.
func (r *reporter) sleep(ctx context.Context, pause time.Duration) bool {
	wake := r.wake
	if pause > 0 {
		wake = nil
	}
	r.m.opts.Tasks.Sleep(ctx.Done(), wake, pause)
	return ctx.Err() == nil
}

// report sends reports until the queue is empty or a request fails.
func (r *reporter) report(ctx context.Context) error {
	for {
		reports := r.collect()
		if len(reports) == 0 {
			return nil
		}
		if err := r.send(ctx, reports); err != nil {
			return err
		}
		var refused error
		for _, s := range reports {
			if s.refused == nil {
				r.dequeue(s)
			} else {
				refused = fmt.Errorf("%v: %w", s.p.TP(), s.refused)
			}
		}
		if refused != nil {
			return refused
		}
	}
}

// collect returns the reports for the queued partitions, at most reportBatch, sorted by
// topic. It removes partitions from the queue that need no report.
func (r *reporter) collect() []*partitionReport {
	r.mu.Lock()
	list := maps.Clone(r.list) // proposeISR locks p.mu, and p.mu must not be locked while r.mu is held
	r.mu.Unlock()
	img := r.m.Image()
	var out []*partitionReport
	for p, n := range list {
		var reg *image.Partition
		if topic := img.Topics.ByID(p.TopicID()); topic != nil {
			reg = topic.Partition(p.index)
		}
		s := &partitionReport{p: p, n: n}
		if reg != nil {
			s.dir, s.moved = r.moved(p, reg)
			noted, _ := reg.DirectoryOf(r.m.opts.Node)
			s.elects = s.moved && noted == ids.FullDir && !reg.HasLeader()
			s.isr = p.proposeISR()
		}
		if s.moved || s.isr != nil {
			out = append(out, s)
		} else {
			r.dequeue(s)
		}
	}
	slices.SortFunc(out, func(a, b *partitionReport) int {
		return cmp.Or(cmp.Compare(a.p.topic.name, b.p.topic.name), cmp.Compare(a.p.index, b.p.index))
	})
	return out[:min(len(out), reportBatch)]
}

// dequeue removes a partition from the queue unless it was queued again after the report
// was made.
func (r *reporter) dequeue(s *partitionReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.list[s.p] == s.n {
		delete(r.list, s.p)
	}
}

// send sends the requests for the reports. Errors of single partitions are stored in the
// reports. The returned error concerns a whole request.
func (r *reporter) send(ctx context.Context, reports []*partitionReport) error {
	ctx, cancel := r.m.opts.Tasks.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if err := r.sendDirectories(ctx, reports); err != nil {
		return err
	}
	// Apache Kafka's controller judges a replica by the directory that it had before the request. It elects the replica
	// only if the request is repeated.
	if slices.ContainsFunc(reports, func(s *partitionReport) bool { return s.elects }) {
		if err := r.sendDirectories(ctx, reports); err != nil {
			return err
		}
	}
	return r.sendISRs(ctx, reports)
}

func (r *reporter) sendDirectories(ctx context.Context, reports []*partitionReport) error {
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID, req.BrokerEpoch = int32(r.m.opts.Node), r.m.opts.BrokerEpoch()
	for _, s := range reports {
		if s.moved {
			addDirectory(req, s)
		}
	}
	if len(req.Directories) == 0 {
		return nil
	}
	resp, err := r.m.opts.Controller.Do(ctx, req)
	if err != nil {
		return fmt.Errorf("assign replicas to directories: %w", err)
	}
	answer, ok := resp.(*kmsg.AssignReplicasToDirsResponse)
	if !ok {
		return errors.New("assign replicas to directories: the response has the wrong type")
	}
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		return fmt.Errorf("assign replicas to directories: %w", err)
	}
	codes := errorCodes{}
	for _, d := range answer.Directories {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				codes[partitionKey{t.TopicID, p.Partition}] = p.ErrorCode
			}
		}
	}
	for _, s := range reports {
		if s.moved {
			s.refused = kerr.ErrorForCode(codes.of(s.p))
		}
	}
	return nil
}

// addDirectory adds a partition to its directory and topic in the request. Calls must be
// sorted by topic.
func addDirectory(req *kmsg.AssignReplicasToDirsRequest, s *partitionReport) {
	i := slices.IndexFunc(req.Directories, func(d kmsg.AssignReplicasToDirsRequestDirectory) bool { return d.ID == s.dir })
	if i < 0 {
		i = len(req.Directories)
		d := kmsg.NewAssignReplicasToDirsRequestDirectory()
		d.ID = s.dir
		req.Directories = append(req.Directories, d)
	}
	topics := &req.Directories[i].Topics
	if n := len(*topics); n == 0 || (*topics)[n-1].TopicID != s.p.TopicID() {
		t := kmsg.NewAssignReplicasToDirsRequestDirectoryTopic()
		t.TopicID = s.p.TopicID()
		*topics = append(*topics, t)
	}
	t := &(*topics)[len(*topics)-1]
	p := kmsg.NewAssignReplicasToDirsRequestDirectoryTopicPartition()
	p.Partition = s.p.index
	t.Partitions = append(t.Partitions, p)
}

// errorCodes are the error codes in a response, by partition.
type errorCodes map[partitionKey]int16

type partitionKey struct {
	topic     ids.TopicID
	partition int32
}

// of() returns the code of p. It is UNKNOWN_SERVER_ERROR if the response lacks the partition, so that
// the report is repeated.
func (c errorCodes) of(p *Partition) int16 {
	if code, ok := c[partitionKey{p.TopicID(), p.index}]; ok {
		return code
	}
	return kerr.UnknownServerError.Code
}
