package topic

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Deleted is a topic that can return. Its JSON names must not change.
type Deleted struct {
	Topic      string    `json:"topic"`
	ID         string    `json:"id"`
	Partitions int       `json:"partitions"`
	DeletedAt  time.Time `json:"deletedAt"`
	KeptUntil  time.Time `json:"keptUntil"`
}

// errNoUndelete says that no broker knows of deleted topics.
var errNoUndelete = errors.New("the brokers are Apache Kafka or an older gregor, which keep no deleted topics")

// listTimeout limits the wait for a broker that only reads its metadata.
const listTimeout = 3 * time.Second

// reports has the answers of the brokers. `newest` is the one with the latest metadata.
type reports struct {
	newest   *replica.DeletedReport
	byBroker map[ids.NodeID]*replica.DeletedReport
	slow     bool // a broker has not answered in time
}

// askDeleted asks all running brokers about one deleted topic, or about all if the id is zero. One answer is enough.
func askDeleted(ctx context.Context, cl *kgo.Client, id ids.TopicID) (reports, error) {
	all := reports{byBroker: map[ids.NodeID]*replica.DeletedReport{}}
	cluster, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, cl)
	if err != nil {
		return all, err
	}
	answers, errs := make([]*replica.DeletedReport, len(cluster.Brokers)), make([]error, len(cluster.Brokers))
	var asking sync.WaitGroup
	for i, b := range cluster.Brokers {
		asking.Go(func() { answers[i], errs[i] = askBroker(ctx, cl.Broker(int(b.NodeID)), id) })
	}
	asking.Wait()
	for i, r := range answers {
		if errs[i] != nil {
			all.slow = all.slow || errors.Is(errs[i], os.ErrDeadlineExceeded)
			continue
		}
		if all.byBroker[ids.NodeID(cluster.Brokers[i].NodeID)] = r; all.newest == nil || r.Offset > all.newest.Offset {
			all.newest = r
		}
	}
	if all.newest == nil {
		return all, cmp.Or(cmp.Or(errs...), offsets.ErrNoAnswer)
	}
	return all, nil
}

func askBroker(ctx context.Context, b *kgo.Broker, id ids.TopicID) (*replica.DeletedReport, error) {
	if id.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, listTimeout)
		defer cancel()
	}
	req := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}
	req.UnknownTags.Set(extensions.DeletedTopicsTag, id[:])
	resp, err := req.RequestWith(ctx, b)
	if err != nil {
		return nil, err
	}
	text, ok := conn.TagValue(&resp.UnknownTags, extensions.DeletedTopicsTag)
	if !ok {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errNoUndelete)
	}
	r := new(replica.DeletedReport)
	return r, json.Unmarshal(text, r)
}

// ListDeleted returns the topics that can return, the latest deletion first.
func ListDeleted(ctx context.Context, cl *kgo.Client) (list []Deleted, _ error) {
	all, err := askDeleted(ctx, cl, ids.TopicID{})
	if err != nil {
		return nil, err
	}
	for _, t := range all.newest.Topics {
		if t.ReturnedAs == "" {
			list = append(list, deletedOf(t))
		}
	}
	slices.SortFunc(list, func(a, b Deleted) int { return cmp.Or(b.DeletedAt.Compare(a.DeletedAt), cmp.Compare(a.Topic, b.Topic)) })
	return list, nil
}

func deletedOf(t replica.DeletedTopic) Deleted {
	const lastTime = 253_402_300_799_000 // JSON has no time after the year 9999
	return Deleted{t.Name, t.ID.String(), t.Partitions, time.UnixMilli(t.At).UTC(), time.UnixMilli(min(t.Until, lastTime)).UTC()}
}

func printDeleted(t io.Writer, list []Deleted) {
	fmt.Fprintln(t, "TOPIC\tID\tPARTITIONS\tDELETED\tKEPT UNTIL")
	for _, x := range list {
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%s\n", command.Text(x.Topic), x.ID, x.Partitions, x.DeletedAt.Format(time.RFC3339), x.KeptUntil.Format(time.RFC3339))
	}
}

func newListCommand(o *client.Options) *cobra.Command {
	var onlyDeleted bool
	cmd := &cobra.Command{
		Use: "list", Short: "List the topics of a cluster", Args: command.NoArgs,
		Example: "  gregor topic list -b broker:9092 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if onlyDeleted {
				return client.Show(cmd, o, ListDeleted, printDeleted)
			}
			return client.Show(cmd, o, List, printList)
		},
	}
	cmd.Flags().BoolVar(&onlyDeleted, "deleted", false, "list the deleted topics that 'gregor topic undelete' can bring back")
	return cmd
}
