package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

// jobLog describes a topic with jobs.
type jobLog struct {
	starts     map[int32]int64
	maxBytes   int  // of a batch
	mayCompact bool // also if the user may not read the topic's settings
}

// logOf asks once for each topic.
func (r *redrive) logOf(ctx context.Context, name string) (*jobLog, error) {
	if log := r.logsOf[name]; log != nil {
		return log, nil
	}
	var ranges []logRange
	err := logread.Retry(ctx, leaderTimeout, func() (err error) {
		ranges, err = resolve(ctx, r.cl, admin.Position{}, name)
		return err
	})
	if err != nil {
		return nil, err
	}
	values, unknown := config.Get(ctx, r.cl, topicResource(name), true)
	log := &jobLog{starts: map[int32]int64{}, maxBytes: defaultMaxMessageBytes}
	log.mayCompact = unknown != nil || strings.Contains(values[prop.CleanupPolicy.Name()], "compact")
	if n, err := strconv.Atoi(values[prop.MaxMessageBytes.Name()]); err == nil {
		log.maxBytes = min(n, maxBatchBytes)
	}
	for _, p := range ranges {
		log.starts[p.partition] = p.start
	}
	r.logsOf[name] = log
	return log, nil
}

// maxClockDifference is the time by which the clock of a producer may be ahead of the broker that writes a letter.
const maxClockDifference = time.Minute

// job is what redrive knows about the record of a letter.
type job struct {
	record     *kgo.Record // has its content, if the letter contains it or a filter needs it
	isOriginal bool        // the log still has the record
	problem    error       // why the letter is unsendable
}

// findJob reads the log only if another record may be at the letter's offset, or none.
func (r *redrive) findJob(ctx context.Context, l *letter, t *target) (j job, _ error) {
	log, err := r.logOf(ctx, t.topic)
	if err != nil {
		return j, err
	}
	_, mayBeRewritten := t.failed.Rewritten.Find(ids.Offset(l.offset))
	isSameLog := l.topicID == t.id && !mayBeRewritten
	needsContent := !l.hasCopy() && (r.Filter.Key != nil || l.cause == jobformat.BadTime)
	j = job{record: l.stored, isOriginal: l.offset >= log.starts[t.partition]}
	if j.isOriginal && (!isSameLog || log.mayCompact || needsContent) {
		found, err := recordOrNil(r.logs.at(ctx, l.origin, l.offset))
		if err != nil {
			return j, err
		}
		j.isOriginal = found != nil && (isSameLog || !l.hasCopy() || hasSameContent(found, l.stored))
		if j.isOriginal && !isSameLog && !r.IgnoreTimestamps && found.Timestamp.Sub(l.stored.Timestamp) > maxClockDifference {
			j.isOriginal = false
			j.problem = errors.New("the letter has no copy, and the record at its offset is newer, as in a topic that was created again; " +
				"if only the producer's timestamps are ahead, add --ignore-timestamps")
		}
		if j.isOriginal {
			j.record = found
		}
	}
	if !j.isOriginal && (l.hasCopy() || j.problem == nil) {
		j.problem = r.checkCopy(l, log)
	}
	return j, nil
}

// checkCopy returns why the copy in a letter cannot be appended, or nil.
func (r *redrive) checkCopy(l *letter, log *jobLog) error {
	switch {
	case !l.hasCopy():
		return errors.New("the letter has no copy, and the record is deleted")
	case !r.MayCopy:
		return errors.New("the record is deleted, so a copy would have to be appended")
	case batchSize(l.record()) > log.maxBytes:
		return errors.New("the uncompressed record exceeds max.message.bytes of the topic, " +
			"which counts as 1 MiB without DESCRIBE_CONFIGS on it")
	}
	return nil
}

// takeDropped selects among the jobs that the group has given up without a letter.
func (r *redrive) takeDropped(ctx context.Context, t *target) error {
	log, err := r.logOf(ctx, t.topic)
	if err != nil {
		return err
	}
	if f := t.failed.Forgotten; f.Jobs > 0 && int64(f.Last) >= log.starts[t.partition] {
		r.countsOf(t.topicPartition).Unsendable += f.Jobs
		r.problem = cmp.Or(r.problem, fmt.Errorf("the group no longer knows which jobs it has dropped from offset %d to %d of %v; "+
			"'gregor share reset' repeats them with all others", f.First, f.Last, t.topicPartition))
	}
	for _, jobs := range t.failed.Dropped.From(ids.Offset(log.starts[t.partition])) {
		first := time.UnixMilli(jobs.AtMs)
		switch {
		case !r.Filter.selectsFailure(jobs.Cause, first, first.Add(failures.DropResolutionMs*time.Millisecond-1)):
		case r.Filter.Key == nil:
			err = r.takeSpan(ctx, t, jobs)
		default:
			err = r.logs.each(ctx, logRange{topicPartition: t.topicPartition, start: int64(jobs.First), end: int64(jobs.Last) + 1}, false,
				func(record *kgo.Record) error {
					if !r.Filter.selectsKey(record) {
						return nil
					}
					return r.takeSpan(ctx, t, failures.Span{First: ids.Offset(record.Offset), Last: ids.Offset(record.Offset), Cause: jobs.Cause})
				})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *redrive) takeSpan(ctx context.Context, t *target, jobs failures.Span) error {
	size := int64(jobs.Last - jobs.First + 1)
	t.counts = r.countsOf(t.topicPartition)
	if r.leavesOut(jobs.Cause, size, r.scheduled) {
		return nil
	}
	if r.Count > 0 {
		size = min(size, r.Count-r.taken)
	}
	taken := failures.Span{First: jobs.First, Last: jobs.First + ids.Offset(size) - 1}
	t.step.Jobs.Add(taken)
	t.taken.Add(taken)
	t.step.counts.add(LetterCounts{Sent: size, WithoutLetter: size})
	r.taken += size
	return r.afterTaking(ctx, t)
}
