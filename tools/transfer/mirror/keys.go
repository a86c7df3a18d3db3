package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// changeWait is the time for which a command waits for the controller, or for a leader.
const changeWait = 30 * time.Second

// keyChange gives gregor.mirror.source of a topic another value. "" means open.
type keyChange struct{ topic, from, to string }

func editOf(name, closedFor string) config.Edit {
	return config.Edit{Resource: config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, WhileClosedFor: closedFor}
}

// alterAll returns a result for each edit, by name.
func alterAll(ctx context.Context, cl *kgo.Client, edits []config.Edit) map[string]error {
	const editsPerRequest = 200
	results := map[string]error{}
	for some := range slices.Chunk(edits, editsPerRequest) {
		answers, err := config.AlterAll(ctx, cl, some, false)
		for _, e := range some {
			results[e.Name] = cmp.Or(err, admin.ErrNoAnswer)
		}
		for _, a := range answers {
			results[a.ResourceName] = admin.NewError(a.ErrorCode, a.ErrorMessage)
		}
	}
	return results
}

// changeKeys returns when every broker has the new values. From then on, the brokers refuse requests that name the old values.
func changeKeys(ctx context.Context, cl *kgo.Client, changes []keyChange) error {
	var edits []config.Edit
	for _, c := range changes {
		e := editOf(c.topic, c.from)
		if c.to == "" {
			e.Remove = []string{closingKey}
		} else {
			e.Set = map[string]string{closingKey: c.to}
		}
		edits = append(edits, e)
	}
	var conflict error // also the answer to the repetition of a request that has succeeded
	err := logread.Retry(ctx, changeWait, func() (failure error) {
		results := alterAll(ctx, cl, edits)
		edits = slices.DeleteFunc(edits, func(e config.Edit) bool {
			err := results[e.Name]
			if errors.Is(err, kerr.PolicyViolation) && e.WhileClosedFor != "" {
				conflict = fmt.Errorf("topic %s: another command has changed it: %w", e.Name, err)
			} else if err != nil {
				failure = cmp.Or(failure, fmt.Errorf("topic %s: %w", e.Name, err))
				return false
			}
			return true
		})
		return failure
	})
	if err != nil {
		return err
	}
	if err := logread.Retry(ctx, changeWait, func() error { return confirmKeys(ctx, cl, changes) }); err != nil {
		return cmp.Or(conflict, err)
	}
	return nil
}

func confirmKeys(ctx context.Context, cl *kgo.Client, changes []keyChange) error {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(changes, perRequest) {
		wanted := map[string]string{}
		var names []string
		for _, c := range some {
			wanted[c.topic], names = c.to, append(names, c.topic)
		}
		for _, b := range cluster.Brokers {
			found, err := config.Ask(ctx, cl.Broker(int(b.NodeID)), kmsg.ConfigResourceTypeTopic, names, closingKey)
			for i := range found {
				err = cmp.Or(err, kerr.ErrorForCode(found[i].ErrorCode))
				if name := found[i].ResourceName; err == nil && config.Values(&found[i])[closingKey] != wanted[name] {
					err = fmt.Errorf("it has not seen the change of %s", name)
				}
			}
			if err != nil {
				return fmt.Errorf("broker %d: %w", b.NodeID, err)
			}
		}
	}
	return nil
}

// deleteTopic deletes by id, so a late request cannot meet a later topic. The brokers keep it for 'gregor topic undelete'.
func deleteTopic(ctx context.Context, cl *kgo.Client, t *siteTopic) error {
	err := logread.Retry(ctx, changeWait, func() error {
		if err := topic.DeleteByID(ctx, cl, t.TopicID); !errors.Is(err, kerr.UnknownTopicID) { // a repeated request
			return err
		}
		return nil
	})
	if err == nil {
		admin.AwaitDeletion(ctx, cl, *t.Topic)
	}
	return err
}

// listOffsets returns logread.Start, End or LogEnd of topics, by name and partition.
func listOffsets(ctx context.Context, cl *kgo.Client, topics []*siteTopic, timestamp int64) (map[string][]int64, error) {
	cursors := cursorsOf(cl, topics)
	listed := transfer.List(ctx, cl, cursors, &transfer.Waits{Full: changeWait}, timestamp)
	offsets := map[string][]int64{}
	for _, c := range cursors {
		if c.Err != nil {
			return nil, fmt.Errorf("%s-%d: %w", c.Leaders.Topic, c.Partition, c.Err)
		}
		offsets[c.Leaders.Topic] = append(offsets[c.Leaders.Topic], listed[c])
	}
	return offsets, nil
}

// cursorsOf returns a cursor for each partition of the topics, in order.
func cursorsOf(cl *kgo.Client, topics []*siteTopic) (cursors []*transfer.Cursor) {
	for _, t := range topics {
		leaders := t.leaders(cl)
		for i := range t.Partitions {
			cursors = append(cursors, &transfer.Cursor{Leaders: leaders, Partition: int32(i)})
		}
	}
	return cursors
}

func (t *siteTopic) leaders(cl *kgo.Client) *admin.Leaders {
	leaders, known := &admin.Leaders{Client: cl, Topic: *t.Topic, ID: t.TopicID}, *t.MetadataResponseTopic
	known.Partitions = slices.Clone(known.Partitions) // Learn sorts them
	leaders.Learn(known)
	return leaders
}
