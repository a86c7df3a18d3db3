package topic

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// Deleted is a topic that can return. Its JSON names must not change.
type Deleted struct {
	Topic      string    `json:"topic"`
	ID         string    `json:"id"`
	Partitions int       `json:"partitions"`
	DeletedAt  time.Time `json:"deletedAt"`
	KeptUntil  time.Time `json:"keptUntil"`
}

// ErrNoUndelete says that no broker knows of deleted topics.
var ErrNoUndelete = errors.New("the brokers are Apache Kafka, which keeps no deleted topics")

// listTimeout limits the wait for a broker that only reads its metadata.
const listTimeout = 3 * time.Second

// reports has the answers of the brokers. `newest` is the one with the latest metadata.
type reports struct {
	newest   *extensions.DeletedReport
	byBroker map[ids.NodeID]*extensions.DeletedReport
	slow     bool // a broker has not answered in time
}

// askDeleted asks all running brokers about one deleted topic, or about all if the id is zero. One answer is enough.
func askDeleted(ctx context.Context, cl *kgo.Client, id ids.TopicID) (reports, error) {
	all := reports{byBroker: map[ids.NodeID]*extensions.DeletedReport{}}
	cluster, err := admin.Metadata(ctx, cl, []string{})
	if err != nil {
		return all, err
	}
	answers, errs := make([]*extensions.DeletedReport, len(cluster.Brokers)), make([]error, len(cluster.Brokers))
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
		return all, cmp.Or(cmp.Or(errs...), admin.ErrNoAnswer)
	}
	return all, nil
}

func askBroker(ctx context.Context, b *kgo.Broker, id ids.TopicID) (*extensions.DeletedReport, error) {
	if id.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, listTimeout)
		defer cancel()
	}
	report, answered, err := extensions.DescribeDeleted.Send(ctx, b.Request, id)
	if !answered {
		return nil, cmp.Or(err, ErrNoUndelete)
	}
	return &report, err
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

func deletedOf(t extensions.DeletedTopic) Deleted {
	const lastTime = 253_402_300_799_000 // JSON has no time after the year 9999
	return Deleted{t.Name, t.ID.String(), t.Partitions, time.UnixMilli(t.At).UTC(), time.UnixMilli(min(t.Until, lastTime)).UTC()}
}
