package share

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
)

// Jobs is the result of gregor share jobs. Its JSON names must not change, because scripts use them.
type Jobs struct {
	Group    string `json:"group"`
	IsPaused bool   `json:"paused"`
	Jobs     []Job  `json:"jobs"`
	More     int64  `json:"more"` // jobs beyond the limit
	// Incomplete is true if a leader has not searched its whole log for scheduled jobs.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Job is a record that a group has begun and not finished.
type Job struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	extensions.Job
	Key *string `json:"key"` // at most maxKeyBytes; nil if there is none, or if the client may not read it
}

const maxKeyBytes = 200

// leaderTimeout is the time for which a request about jobs waits for an election.
const leaderTimeout = 5 * time.Second

var errNoJobs = errors.New("its leader is Apache Kafka, which cannot show or move single jobs")

// JobFilter selects the jobs of a group.
type JobFilter struct {
	Topic     string // empty for all
	Partition int32  // -1 for all
	Limit     int    // per partition
	Keys      bool   // read the keys from the topic
}

// List returns the jobs of a group. If only some partitions have errors, it returns the other jobs and the errors.
func (f JobFilter) List(ctx context.Context, cl *kgo.Client, name string) (*Jobs, error) {
	return Named(f.list)(ctx, cl, name)
}

// partitions returns the selected partitions of a group, sorted. There is at least one.
func (f JobFilter) partitions(ctx context.Context, g *Group) ([]topicPartition, error) {
	starts, err := g.starts(ctx)
	if err != nil {
		return nil, err
	} else if !g.exists {
		return nil, errNoGroup
	}
	maps.DeleteFunc(starts, func(tp topicPartition, _ int64) bool {
		return f.Topic != "" && tp.topic != f.Topic || f.Partition >= 0 && tp.partition != f.Partition
	})
	if len(starts) == 0 {
		return nil, errors.New("it reads no such partition; 'gregor share describe' shows its partitions")
	}
	return slices.SortedFunc(maps.Keys(starts), topicPartition.compare), nil
}

func (f JobFilter) list(ctx context.Context, cl *kgo.Client, g *Group) (*Jobs, error) {
	partitions, err := f.partitions(ctx, g)
	if err != nil {
		return nil, err
	}
	out, log := &Jobs{Group: g.name, Jobs: []Job{}}, newLogReader(cl)
	if out.IsPaused, err = g.isPaused(ctx); err != nil {
		return nil, err
	}
	var failed []error
	for _, tp := range partitions {
		list, _, err := askJobs(ctx, log, g.name, tp, f.Limit)
		out.More += list.More
		out.Incomplete = out.Incomplete || list.Incomplete
		for _, j := range list.Jobs {
			job := Job{Topic: tp.topic, Partition: tp.partition, Job: j}
			if f.Keys && err == nil {
				job.Key, err = keyAt(ctx, log, tp, int64(j.Offset))
			}
			out.Jobs = append(out.Jobs, job)
		}
		if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
			failed = append(failed, fmt.Errorf("%v: %w", tp, err))
		}
	}
	return out, admin.Partial(errors.Join(failed...))
}

func keyAt(ctx context.Context, log *logReader, tp topicPartition, offset int64) (*string, error) {
	switch r, err := log.at(ctx, tp, offset); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return nil, nil
	case err != nil || r.Key == nil:
		return nil, err
	default:
		return new(string(r.Key[:min(len(r.Key), maxKeyBytes)])), nil
	}
}

// askJobs returns the jobs of a partition, and the leader that has answered.
func askJobs(ctx context.Context, log *logReader, group string, tp topicPartition, limit int) (list extensions.JobList, leader *kgo.Broker, err error) {
	query := extensions.JobQuery{Group: group, Topic: tp.topic, Partition: tp.partition, Limit: limit}
	answered := false
	err = logread.Retry(ctx, leaderTimeout, func() error {
		leaders := log.topic(tp.topic)
		id, _, err := leaders.Find(ctx, tp.partition)
		leaders.Forget() // the leader may change before the next attempt
		if err != nil {
			return err
		}
		leader = log.cl.Broker(int(id))
		list, answered, err = extensions.ListJobs.Send(ctx, leader.Request, query)
		return err
	})
	if err == nil && !answered {
		err = errNoJobs
	}
	return list, leader, err
}
