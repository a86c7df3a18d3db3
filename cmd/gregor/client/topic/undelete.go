package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

const undeleted = "undeleted"

// returnTimeout limits each of the waits: for the recovery of logs, for open transactions to end, and for leaders.
const returnTimeout = 2 * time.Minute

func newUndeleteCommand(o *client.Options) *cobra.Command {
	var choice UndeleteOptions
	var acceptLoss bool
	cmd := &cobra.Command{
		Use: "undelete TOPIC", Short: "Bring back a deleted topic with its records and settings",
		Long: `Print from which brokers a deleted topic can return, and what may be lost. With
--execute, bring it back. Repeat the command if it is interrupted.

The topic keeps its id, and the records keep their offsets. Share groups continue
where they were. The offsets of consumer groups do not return.`,
		Example: `  gregor topic undelete orders -b broker:9092
  gregor topic undelete orders --replace --execute
  gregor topic undelete orders --as orders-old --execute`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return command.Usage("name one topic: gregor topic undelete TOPIC ('gregor topic list --deleted' shows them)")
			}
			execute := !command.DryRun(cmd)
			return client.Show(cmd, o, func(ctx context.Context, cl *kgo.Client) (list []*Undeletion, _ error) {
				u, err := PlanUndelete(ctx, cl, args[0], choice)
				if execute && err == nil && u.hasOpenTransaction() {
					fmt.Fprintln(cmd.ErrOrStderr(), "Waiting for transactions to end that were open at the deletion.")
					for until := time.Now().Add(returnTimeout); err == nil && u.hasOpenTransaction() && time.Now().Before(until); {
						time.Sleep(2 * time.Second)
						choice.ID = u.ID
						u, err = PlanUndelete(ctx, cl, args[0], choice)
					}
				}
				if err == nil {
					if list, err = append(list, u), u.checkLosses(acceptLoss); execute {
						err = u.Execute(ctx, cl, acceptLoss)
					}
				}
				if err != nil {
					err = fmt.Errorf("topic %s: %w", args[0], err)
				}
				return list, err
			}, printUndeletion)
		},
	}
	cmd.Flags().StringVar(&choice.ID, "id", "", "`id` of the topic, if several deleted topics had the name")
	cmd.Flags().StringVar(&choice.As, "as", "", "new `name` for the topic, if its own is taken")
	cmd.Flags().BoolVar(&choice.Replace, "replace", false, "delete the topic that has taken the name, in the same step; it can return with --as")
	command.Previews(cmd, "bring the topic back")
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "go on although the plan shows that records may be lost")
	return cmd
}

func (u *Undeletion) hasOpenTransaction() bool {
	return slices.ContainsFunc(u.Transactions, func(t OpenTransaction) bool { return t.pending })
}

func (u *Undeletion) checkLosses(accepted bool) error {
	if len(u.Losses) > 0 && !accepted {
		return fmt.Errorf("%s. Start the brokers that are down and repeat the command, or add --accept-loss", u.Losses[0])
	}
	return nil
}

// Execute brings the topic back, and waits until all its partitions have leaders.
func (u *Undeletion) Execute(ctx context.Context, cl *kgo.Client, acceptLoss bool) error {
	if u.hasOpenTransaction() {
		return errors.New("a transaction that has written to it is still open: wait for its timeout or end it with 'gregor txn abort', and repeat the command")
	}
	err := u.checkLosses(acceptLoss)
	if err == nil {
		err = u.writeMarkers(ctx, cl)
	}
	if err == nil && u.Result != undeleted {
		err = u.create(ctx, cl, false)
	}
	if errors.Is(err, kerr.UnknownTopicID) { // the client may have sent the request twice
		for until := time.Now().Add(settleTime); err != nil && time.Now().Before(until); time.Sleep(askAgainAfter) {
			if t, _ := findDeleted(ctx, cl, u.Topic, u.ID, u.As); t.ReturnedAs != "" {
				err = nil
			}
		}
	}
	if err != nil {
		return err
	}
	u.Result = undeleted
	return u.awaitLeaders(ctx, cl)
}

var errNameTaken = errors.New("add --replace, or choose another name with --as")

// create asks the controller for the topic.
func (u *Undeletion) create(ctx context.Context, cl *kgo.Client, validateOnly bool) error {
	field := extensions.Undeletion{ID: u.topic.ID, LeaderEpoch: u.topic.LeaderEpoch, Sources: make([]image.Source, u.Partitions), Replaces: u.replaces}
	for i, log := range u.Logs {
		field.Sources[i] = image.Source{Brokers: log.Brokers, End: log.End}
	}
	req, t := kmsg.NewPtrCreateTopicsRequest(), kmsg.CreateTopicsRequestTopic{Topic: u.As, ReplicationFactor: -1}
	extensions.UndeleteTag.Set(&t.UnknownTags, field)
	req.Topics, req.ValidateOnly = append(req.Topics, t), validateOnly
	resp, err := req.RequestWith(ctx, cl)
	if err != nil || len(resp.Topics) != 1 {
		return cmp.Or(err, offsets.ErrNoAnswer)
	}
	switch resp.Topics[0].ErrorCode {
	case kerr.TopicAlreadyExists.Code:
		return fmt.Errorf("another topic has the name %s, perhaps because a client has created it again: %w", u.As, errNameTaken)
	case kerr.InvalidPartitions.Code:
		return errors.New("the active controller is Apache Kafka or an older gregor, which cannot bring a topic back: run this version of gregor on all nodes")
	}
	return refusal(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func (u *Undeletion) awaitLeaders(ctx context.Context, cl *kgo.Client) error {
	for until := time.Now().Add(returnTimeout); ctx.Err() == nil && time.Now().Before(until); time.Sleep(askAgainAfter) {
		resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &u.As}}}).RequestWith(ctx, cl)
		if err != nil || len(resp.Topics) != 1 {
			continue
		}
		t := resp.Topics[0]
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return fmt.Errorf("it has returned, but its leaders cannot be checked: %w", kerr.TopicAuthorizationFailed)
		}
		if t.TopicID == u.topic.ID && len(t.Partitions) > 0 && !slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader < 0 || p.LeaderEpoch <= int32(u.topic.LeaderEpoch)
		}) {
			client.AwaitTopic(ctx, cl, u.As)
			return nil
		}
	}
	return errors.New("it has returned, but not all its partitions have a leader yet: repeat the command to wait again; 'gregor doctor' names the brokers that are down")
}

func printUndeletion(t io.Writer, list []*Undeletion) {
	u := list[0]
	if len(u.Logs) > 0 {
		printDeleted(t, []Deleted{u.Deleted})
		fmt.Fprintln(t, "\nPARTITION\tFROM BROKERS\tSTART\tEND\tON DISK")
		for _, l := range u.Logs {
			fmt.Fprintf(t, "%d\t%s\t%d\t%d\t%s\n", l.Partition, command.OrDash(command.Join(l.Brokers, ",")), l.Start, l.End, command.Bytes(l.Bytes))
		}
		if len(u.Transactions) > 0 {
			fmt.Fprintln(t, "\nPARTITION\tOPEN TRANSACTION AT\tPRODUCER\tOUTCOME")
		}
		for _, x := range u.Transactions {
			fmt.Fprintf(t, "%d\t%d\t%d\t%s\n", x.Partition, x.First, x.ProducerID, x.Outcome)
		}
		fmt.Fprintln(t, "\nWhat may be lost:\n- the offsets of consumer groups: stop the consumers, and set their offsets with 'gregor group reset' after the return")
		for _, loss := range u.Losses {
			fmt.Fprintln(t, "-", loss)
		}
		if u.Replaces != "" {
			fmt.Fprintf(t, "- the topic that has the name now: it is deleted, and can return with 'gregor topic undelete %s --id %s --as NEW-NAME'\n", command.Text(u.As), u.Replaces)
		}
		if u.As != u.Topic {
			fmt.Fprintf(t, "- the protection by the ACLs of %s: those of %s decide who can read the records\n", command.Text(u.Topic), command.Text(u.As))
		}
		fmt.Fprintln(t)
	}
	if u.Result == undeleted {
		fmt.Fprintf(t, "%s: %s\n", command.Text(u.As), undeleted)
	} else {
		fmt.Fprintf(t, "The topic is still deleted. With --execute it returns as %s.\n", command.Text(u.As))
	}
}
