package share

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// Jobs is the result of gregor share jobs. Its JSON names must not change, because scripts use them.
type Jobs struct {
	Group string `json:"group"`
	Jobs  []Job  `json:"jobs"`
	More  int64  `json:"more"` // jobs beyond the limit
	// Incomplete is true if a leader has not searched its whole log for scheduled jobs.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Job is a record that a group has begun and not finished.
type Job struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	window.Job
	Key *string `json:"key"` // at most maxKeyBytes; nil if there is none, or if the client may not read it
}

const maxKeyBytes = 200

// leaderTimeout is the time for which a request about jobs waits for an election.
const leaderTimeout = 5 * time.Second

var errNoJobs = errors.New("its leader is Apache Kafka or an older gregor, which cannot show or move single jobs")

// JobFilter selects the jobs of a group.
type JobFilter struct {
	Topic     string // empty for all
	Partition int32  // -1 for all
	Limit     int    // per partition
	Keys      bool   // read the keys from the topic
}

func newJobsCommand(o *client.Options) *cobra.Command {
	f := JobFilter{Keys: true}
	cmd := &cobra.Command{
		Use: "jobs GROUP...", Short: "List the jobs of a queue that are locked, wait, or block others",
		Long: `Lists the records that a share group has begun and not finished, and those that are scheduled.
  KEY      needs the permission to read the topic
  STATE    locked by a member, claimed by a transaction, delayed before a retry, available
           for a retry, scheduled for later, or stopped at the delivery limit (--block-key)
  MEMBER   a dash for a lock that an earlier leader has given
  LEFT     time until the lock or the delay ends
  BLOCKS   later records with the same key, of those that the broker has looked at`,
		Example: "  gregor share jobs billing -b broker:9092\n  gregor share jobs billing --topic orders --partition 3 --limit 500 -o json",
		Args:    command.Named("name a share group: gregor share jobs GROUP ('gregor share list' shows them)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.Limit < 1 || f.Limit > sharegroup.MaxJobs {
				return command.Usage("--limit %d: write a number from 1 to %d", f.Limit, sharegroup.MaxJobs)
			}
			return client.Show(cmd, o, client.Each(args, f.List), printJobs)
		},
	}
	cmd.Flags().StringVar(&f.Topic, "topic", "", "only jobs of this `topic`")
	cmd.Flags().Int32Var(&f.Partition, "partition", -1, "only jobs of the partition with this `number`; -1 for all")
	cmd.Flags().IntVar(&f.Limit, "limit", 20, "largest `number` of jobs per partition; stopped ones come first, then the oldest")
	return cmd
}

// List returns the jobs of a group. If only some partitions have errors, it returns the other jobs and the errors.
func (f JobFilter) List(ctx context.Context, cl *kgo.Client, name string) (*Jobs, error) {
	return named(f.list)(ctx, cl, name)
}

// partitions returns the selected partitions of a group, sorted. There is at least one.
func (f JobFilter) partitions(ctx context.Context, g *group) ([]topicPartition, error) {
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

func (f JobFilter) list(ctx context.Context, cl *kgo.Client, g *group) (*Jobs, error) {
	partitions, err := f.partitions(ctx, g)
	if err != nil {
		return nil, err
	}
	out, log := &Jobs{Group: g.name, Jobs: []Job{}}, newLogReader(cl)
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
	return out, client.Partial(errors.Join(failed...))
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
func askJobs(ctx context.Context, log *logReader, group string, tp topicPartition, limit int) (list sharegroup.JobList, leader *kgo.Broker, err error) {
	req := offsetsRequest(group)
	req.Groups[0].Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}
	query, _ := json.Marshal(sharegroup.JobQuery{Topic: tp.topic, Partition: tp.partition, Limit: limit}) // it cannot fail for this type
	req.UnknownTags.Set(extensions.JobsTag, query)
	var text []byte
	err = logread.Retry(ctx, leaderTimeout, func() error {
		t, err := log.topic(ctx, tp.topic)
		delete(log.topics, tp.topic) // the leader may change before the next attempt
		if p, ok := t.Partitions[tp.partition]; !ok || p.Leader < 0 {
			return cmp.Or(err, error(kerr.LeaderNotAvailable))
		}
		leader = log.cl.Broker(int(t.Partitions[tp.partition].Leader))
		resp, err := req.RequestWith(ctx, leader)
		if err != nil {
			return err
		}
		if text, _ = conn.TagValue(&resp.UnknownTags, extensions.JobsTag); text == nil {
			return nil
		}
		only, err := client.Only(resp.Groups)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(only.ErrorCode)
	})
	if err != nil || text == nil {
		return list, nil, cmp.Or(err, errNoJobs)
	}
	err = json.Unmarshal(text, &list)
	return list, leader, err
}

func printJobs(t io.Writer, groups []*Jobs) {
	fmt.Fprintln(t, "GROUP\tTOPIC\tPARTITION\tOFFSET\tKEY\tSTATE\tMEMBER\tDELIVERIES\tLEFT\tBLOCKS")
	more := int64(0)
	for _, g := range groups {
		more += g.More
		for _, j := range g.Jobs {
			key, left, blocks := "-", "-", "all"
			if j.Key != nil {
				key = command.Text(*j.Key)
			}
			if j.LeftMs >= 0 {
				left = (time.Duration(j.LeftMs) * time.Millisecond).Round(time.Second).String()
			}
			if j.Blocks >= 0 {
				blocks = fmt.Sprint(j.Blocks)
			}
			fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%s\t%s\t%s\t%d\t%s\t%s\n", command.Text(g.Group), j.Topic, j.Partition, j.Offset, key, j.State, command.Text(cmp.Or(j.Member, "-")), j.Deliveries, left, blocks)
		}
	}
	if more > 0 {
		fmt.Fprintf(t, "and %d more; raise --limit to see them\n", more)
	}
	if slices.ContainsFunc(groups, func(g *Jobs) bool { return g.Incomplete }) {
		fmt.Fprintln(t, "only the start of the backlog was searched for scheduled jobs; 'gregor share describe' counts all")
	}
}
