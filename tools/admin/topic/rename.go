package topic

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ErrNoRename says that the active controller has ignored extensions.RenameTag.
var ErrNoRename = errors.New("the active controller is Apache Kafka or an earlier gregor, which cannot rename a topic: " +
	"upgrade it, or use 'gregor topic copy'")

// Rename asks the controller to give a topic another name. The request may be repeated.
func Rename(ctx context.Context, to kmsg.Requestor, t kmsg.MetadataResponseTopic, name string, how How) error {
	field := extensions.Rename{ID: t.TopicID}
	for _, p := range t.Partitions {
		field.LeaderEpoch = max(field.LeaderEpoch, ids.LeaderEpoch(p.LeaderEpoch))
	}
	spec := Spec(name, 0, -1, nil)
	extensions.RenameTag.Set(&spec.UnknownTags, field)
	_, err := Create(ctx, to, spec, how)
	if errors.Is(err, kerr.InvalidPartitions) {
		return ErrNoRename
	}
	return err
}

// Renamed is a topic with the name that it had before its last rename or undeletion.
type Renamed struct {
	ID           ids.TopicID
	Name, Former string
	At           time.Time
}

// ListRenamed returns such topics, the earliest rename first. The list is empty, and not nil, if the brokers do not tell.
func ListRenamed(ctx context.Context, cl *kgo.Client) []Renamed {
	list := []Renamed{}
	all, err := askDeleted(ctx, cl, ids.TopicID{})
	if err != nil {
		return list
	}
	for _, t := range all.newest.Topics {
		if t.ReturnedAs != "" {
			list = append(list, Renamed{t.ID, t.ReturnedAs, t.Name, time.UnixMilli(t.At)})
		}
	}
	slices.SortStableFunc(list, func(a, b Renamed) int { return a.At.Compare(b.At) })
	return list
}
