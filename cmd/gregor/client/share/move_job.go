package share

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
)

// MovedJob is the result of gregor share skip and retry. Its JSON names must not change, because scripts use them.
type MovedJob struct {
	Group string `json:"group"`
	sharegroup.JobChange
}

func newSkipCommand(o *client.Options) *cobra.Command {
	return newMoveCommand(o, sharegroup.SkipJob, "skipped", "Give up one job of a queue, so that its key continues",
		`Gives up a job that 'gregor share jobs' lists, as if a member had rejected it. It becomes a dead
letter if the group has a dead-letter topic. A member that has locked it may still work on it.`)
}

func newRetryCommand(o *client.Options) *cobra.Command {
	return newMoveCommand(o, sharegroup.RetryJob, "available", "Deliver one job of a queue again now",
		`Ends the lock or the delay of a job that 'gregor share jobs' lists. A stopped job gets one more
delivery, and so does one that is past --max-age. A member that has locked the job may still work on it.`)
}

func newMoveCommand(o *client.Options, action, result, short, long string) *cobra.Command {
	usage := command.Usage("name one job: gregor share %s GROUP TOPIC PARTITION OFFSET ('gregor share jobs GROUP' shows them)", action)
	return command.Acts(&cobra.Command{
		Use: action + " GROUP TOPIC PARTITION OFFSET", Short: short, Long: long,
		Example: "  gregor share " + action + " billing orders 0 1742 -b broker:9092",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 4 || args[0] == "" || args[1] == "" {
				return usage
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			partition, err1 := strconv.ParseUint(args[2], 10, 31)
			offset, err2 := strconv.ParseUint(args[3], 10, 63)
			if err1 != nil || err2 != nil {
				return usage
			}
			m := MovedJob{args[0], sharegroup.JobChange{Topic: args[1], Partition: int32(partition), Offset: ids.Offset(offset), Action: action}}
			run, is, question := m.run, "is", ""
			if command.DryRun(cmd) {
				run, is = m.find, "would be"
			}
			if action == sharegroup.SkipJob {
				question = fmt.Sprintf("Give up offset %d of %v?", m.Offset, topicPartition{m.Topic, m.Partition})
			}
			return client.Show(cmd, o, client.Destructive(cmd, o, question, client.Each(args[:1], named(run))), func(t io.Writer, _ []MovedJob) {
				fmt.Fprintf(t, "%s: offset %d of %v %s %s\n", command.Text(m.Group), m.Offset, topicPartition{m.Topic, m.Partition}, is, result)
			})
		},
	})
}

// run first asks for jobs, which finds a leader that knows the request.
func (m MovedJob) run(ctx context.Context, cl *kgo.Client, g *group) (MovedJob, error) {
	partitions, err := JobFilter{Topic: m.Topic, Partition: m.Partition}.partitions(ctx, g)
	if err != nil {
		return m, err
	}
	_, leader, err := askJobs(ctx, newLogReader(cl), g.name, partitions[0], 0)
	if err != nil {
		return m, fmt.Errorf("%v: %w", partitions[0], err)
	}
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = g.name
	change, _ := json.Marshal(m.JobChange) // it cannot fail for this type
	req.UnknownTags.Set(extensions.JobsTag, change)
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return m, err
	}
	return m, config.NewError(resp.ErrorCode, resp.ErrorMessage)
}

// find returns an error if the group certainly lacks the job.
func (m MovedJob) find(ctx context.Context, cl *kgo.Client, g *group) (MovedJob, error) {
	list, err := JobFilter{Topic: m.Topic, Partition: m.Partition, Limit: sharegroup.MaxJobs}.list(ctx, cl, g)
	switch {
	case err != nil:
		return m, errors.New(err.Error()) // the result is not partial
	case list.More == 0 && !list.Incomplete && !slices.ContainsFunc(list.Jobs, func(j Job) bool { return j.Offset == m.Offset }):
		return m, fmt.Errorf("it has no job at offset %d; 'gregor share jobs' shows them", m.Offset)
	}
	return m, nil
}
