package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

const failedJobsCheck = "failed jobs"

// The timestamps of ListOffsets for the two ends of a log.
const earliestOffset, latestOffset = -2, -1

// failureIsProblem is the time for which a failed job that waits for a redrive is a problem. Later it gets a note, as do
// the jobs that a worker has rejected, because their application may handle them.
const failureIsProblem = 24 * time.Hour

// failedJobs are the jobs of one share group that a redrive could send.
type failedJobs struct {
	letters          int64
	letterTopic      string
	dropped          map[string]int64 // by cause
	letterAt, dropAt time.Time        // of the latest failure
}

// failedJobs reports dead letters that nobody has redriven, and jobs that were dropped without a letter.
func (e *examination) failedJobs(ctx context.Context, backlogs []backlog) {
	letterTopics := e.letterTopicsOf(ctx, backlogs)
	wanted := map[ids.TopicPartition]bool{}
	for _, b := range backlogs {
		for p, f := range b.failures {
			if tp, exists := letterTopics[b.group].partitionFor(p); exists && mayHaveLetters(&f) {
				wanted[tp] = true
			}
			if len(f.Dropped)+len(f.Returned) > 0 {
				wanted[ids.TopicPartition{Topic: b.topic, Partition: p}] = true
			}
		}
	}
	starts, ends := e.askAllLeaders(ctx, wanted, earliestOffset), e.askAllLeaders(ctx, wanted, latestOffset)
	byGroup := map[string]*failedJobs{}
	for _, b := range backlogs {
		if byGroup[b.group] == nil {
			byGroup[b.group] = &failedJobs{letterTopic: letterTopics[b.group].name, dropped: map[string]int64{}}
		}
		byGroup[b.group].add(b, letterTopics[b.group], starts, ends)
	}
	for _, group := range slices.Sorted(maps.Keys(byGroup)) {
		e.reportLetters(group, byGroup[group])
		e.reportDropped(group, byGroup[group])
	}
}

func mayHaveLetters(f *failures.State) bool {
	return f.Waiting.Count > 0 || len(f.Returned)+len(f.Deleted) > 0
}

// letterTopic is the zero value for a topic that is not known.
type letterTopic struct {
	name       string
	partitions int32
}

func (t letterTopic) partitionFor(jobs int32) (_ ids.TopicPartition, exists bool) {
	return ids.TopicPartition{Topic: t.name, Partition: jobs % max(1, t.partitions)}, t.partitions > 0
}

// letterTopicsOf returns the dead-letter topics of the groups whose states count letters.
func (e *examination) letterTopicsOf(ctx context.Context, backlogs []backlog) map[string]letterTopic {
	groups := map[string]bool{}
	for _, b := range backlogs {
		for _, f := range b.failures {
			if mayHaveLetters(&f) {
				groups[b.group] = true
			}
		}
	}
	if len(groups) == 0 {
		return nil
	}
	v, partitions, out := e.answering[0], map[string]int32{}, map[string]letterTopic{}
	for _, t := range v.metadata.Topics {
		partitions[*t.Topic] = int32(len(t.Partitions))
	}
	for group, own := range e.configs(ctx, v, failedJobsCheck, kmsg.ConfigResourceTypeGroupConfig, slices.Sorted(maps.Keys(groups)), share.LetterTopicKey) {
		out[group] = letterTopic{own[share.LetterTopicKey], partitions[own[share.LetterTopicKey]]}
	}
	return out
}

func (e *examination) askAllLeaders(ctx context.Context, wanted map[ids.TopicPartition]bool, timestamp int64) byPartition {
	all := byPartition{}
	for _, led := range askEach(e.Report, e.answering, func(r *Report, v *visit) byPartition {
		return r.listOffsets(ctx, v, failedJobsCheck, allAt(slices.Collect(maps.Keys(wanted)), timestamp))
	}) {
		maps.Copy(all, led)
	}
	return all
}

// add leaves out partitions without offsets, which other checks report.
func (j *failedJobs) add(b backlog, letters letterTopic, starts, ends byPartition) {
	for p, f := range b.failures {
		tp, _ := letters.partitionFor(p)
		if n := f.Waiting.Within(ids.Offset(starts[tp]), ids.Offset(ends[tp])); n > 0 {
			j.letters += n
			j.letterAt = later(j.letterAt, f.Waiting.FailedAtMs)
		}
		logStart := ids.Offset(starts[ids.TopicPartition{Topic: b.topic, Partition: p}])
		if lost := f.Lost(logStart); len(lost) > 0 && starts[tp] < int64(f.Waiting.End) { // their letters count as not sent
			j.letters += lost.Size()
			j.letterAt = later(j.letterAt, lost[len(lost)-1].AtMs)
		}
		if f.Forgotten.Jobs > 0 && f.Forgotten.Last >= logStart {
			j.dropped["too scattered for a redrive"] += f.Forgotten.Jobs
		}
		for _, jobs := range f.Dropped.From(logStart) {
			if jobs.Cause != jobformat.Rejected && jobs.Cause != jobformat.Skipped {
				j.dropped[jobs.Cause.String()] += int64(jobs.Last - jobs.First + 1)
				j.dropAt = later(j.dropAt, jobs.AtMs)
			}
		}
	}
}

func later(t time.Time, ms int64) time.Time {
	if ms > t.UnixMilli() {
		return time.UnixMilli(ms)
	}
	return t
}

func (e *examination) reportLetters(group string, j *failedJobs) {
	if j.letters == 0 {
		return
	}
	advice := fmt.Sprintf("Fix the cause, and run 'gregor share redrive %s'", shellWordOr(group, "GROUP"))
	if j.letterTopic == extensions.QueueLetterTopic(group) { // another topic may have the letters of other queues
		advice += fmt.Sprintf(". To give them up, run 'gregor topic empty %s'", j.letterTopic)
	}
	e.reportFailure(JobsFailed, group, j.letterAt, human.Count(int(j.letters), "dead letter waits", "dead letters wait")+" in "+j.letterTopic, advice)
}

func (e *examination) reportDropped(group string, j *failedJobs) {
	var counts []string
	for _, cause := range slices.Sorted(maps.Keys(j.dropped)) {
		counts = append(counts, fmt.Sprintf("%d %s", j.dropped[cause], cause))
	}
	if len(counts) == 0 {
		return
	}
	e.reportFailure(JobsDiscarded, group, j.dropAt, "it has dropped jobs without a dead letter ("+strings.Join(counts, ", ")+")",
		fmt.Sprintf("Get them back with 'gregor share redrive %s' before the retention deletes them. "+
			"Give it a retry delay and a dead-letter topic with 'gregor share create %[1]s TOPIC --add-defaults'", shellWordOr(group, "GROUP")))
}

func (e *examination) reportFailure(state State, group string, at time.Time, problem, advice string) {
	if e.now.Sub(at) > failureIsProblem {
		e.note("share group "+group, problem, advice)
		return
	}
	e.add(state, "share group "+group, problem, advice)
}
