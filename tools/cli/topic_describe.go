package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/activity"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// DescribedTopic is a topic with its size, its users and the state of its mirror. Its JSON names must not change, because scripts use them.
type DescribedTopic struct {
	topic.Topic
	Bytes     int64 `json:"bytes"` // as in topic.Sized
	IsPartial bool  `json:"bytesPartial,omitempty"`
	activity.Activity
	Mirror *mirror.TopicStatus `json:"mirror,omitempty"`
}

func (d DescribedTopic) closedFor() string { return d.Configs[prop.GregorMirrorSource.Name()] }

func describeTopic(ctx context.Context, cl *kgo.Client, names []string) (list []DescribedTopic, _ error) {
	topics, err := topic.Describe(ctx, cl, names...)
	if len(topics) == 0 {
		return nil, err
	}
	var sizes []topic.Sized
	var asking sync.WaitGroup
	asking.Go(func() { sizes = topic.ReadSizes(ctx, cl, topics, names) })
	activities := activity.Read(ctx, cl, topics)
	asking.Wait()
	var closed []string
	for i, t := range topics {
		list = append(list, DescribedTopic{Topic: t, Bytes: sizes[i].Bytes, IsPartial: sizes[i].IsPartial, Activity: activities[i]})
		if list[len(list)-1].closedFor() != "" {
			closed = append(closed, t.Topic)
		}
	}
	if len(closed) == 0 {
		return list, err
	}
	copies, unknown := mirror.Status(ctx, cl, closed...)
	if errors.Is(unknown, kerr.GroupAuthorizationFailed) { // the rights on the topic are enough for this command
		unknown = nil
	}
	byName := map[string]*mirror.TopicStatus{}
	for i := range copies {
		byName[copies[i].Topic] = &copies[i]
	}
	for i := range list {
		list[i].Mirror = byName[list[i].Topic.Topic]
	}
	return list, errors.Join(err, unknown)
}

// closedText says why a topic refuses producers. It is "" for an open one.
func (d DescribedTopic) closedText() string {
	m := d.Mirror
	switch {
	case d.closedFor() == "":
		return ""
	case m == nil:
		return "The " + admin.ClosedError{Topic: d.Topic.Topic, Source: d.closedFor()}.Error()
	}
	text := fmt.Sprintf("Closed copy of cluster %s: %s", m.Source, m.State)
	if m.LagRecords >= 0 {
		text += fmt.Sprintf(", lag %d", m.LagRecords)
	}
	if m.LagSeconds >= 0 {
		text += fmt.Sprintf(" (%v)", time.Duration(m.LagSeconds*float64(time.Second)).Round(100*time.Millisecond))
	}
	if problem := cmp.Or(m.Problem, m.OffsetsProblem); problem != "" {
		text += "; " + problem
	}
	return text
}
