package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// Emptied is a partition of gregor topic empty. Its JSON names must not change.
type Emptied struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"before"`  // the first offset that is kept
	Records   int64  `json:"records"` // offsets, so transaction markers count too
	Result    string `json:"result"`
	// Consequences are those of all partitions, so only the first partition of a plan has them.
	Consequences consequence.List `json:"consequences,omitempty"`
}

func emptyingConsequences(plan []Emptied) consequence.List {
	c := consequence.Consequence{Kind: consequence.Deletes, Subject: plan[0].Topic, Of: "records", IsFinal: true}
	for _, p := range plan {
		c.Count += p.Records
	}
	c.Text = fmt.Sprintf("The topic %s loses %s, also those that groups have not read. This cannot be undone.", c.Subject, c.Amount("record", "records"))
	return consequence.List{c}
}

// PlanEmpty returns an entry for each partition, or an error. `before` has an offset for each partition. If it is nil, each
// partition keeps its records from the first one that is as new as `keptSince`, or none if that is zero.
func PlanEmpty(ctx context.Context, cl *kgo.Client, name string, before []int64, keptSince time.Time) (plan []Emptied, _ error) {
	found, err := admin.DescribeTopicsWithOperations(ctx, cl, []string{name})
	if err = cmp.Or(err, found.Err(name)); err == nil && !found.May(kmsg.ACLOperationDelete, name) {
		err = kerr.TopicAuthorizationFailed
	} else if err == nil {
		err = refuseEmptying(ctx, cl, name)
	}
	if err != nil {
		return nil, fmt.Errorf("topic %s: %w", name, err)
	}
	all := found.Partitions(name)
	if before != nil && len(before) != len(all) {
		return nil, human.Usage("--before: write a time, or one offset for each partition; topic %s has %d", name, len(all))
	}
	ranges := admin.Position{Time: keptSince}.Resolve(ctx, cl, found, all)
	for i, tp := range all {
		r := ranges[tp]
		if before != nil {
			r.At = before[i]
		}
		if r.Err != nil {
			return nil, admin.PartitionError(tp, r.Err)
		} else if r.At < 0 || r.At > r.End {
			return nil, human.Usage("--before: write an offset from 0 to %d for partition %d", r.End, tp.Partition)
		}
		plan = append(plan, Emptied{name, tp.Partition, r.At, max(r.At-r.Start, 0), human.Result(true, ResultDeleted), nil})
	}
	if len(plan) > 0 {
		plan[0].Consequences = emptyingConsequences(plan)
		plan[0].Consequences[0].Basis = ids.UUID(found[name].TopicID).String()
	}
	return plan, nil
}

func refuseEmptying(ctx context.Context, cl *kgo.Client, name string) error {
	if admin.IsInternalTopic(name) {
		return human.Usage("the cluster keeps its own state in it, so it cannot be emptied")
	}
	entries, err := config.Describe(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, true)
	for _, e := range entries {
		switch {
		case e.Value == nil:
		case e.Key == prop.GregorDeletionProtection.Name() && strings.EqualFold(strings.TrimSpace(*e.Value), "true"):
			return human.Usage("it is protected from deletion: set %s=false first", e.Key)
		case e.Key == "cleanup.policy" && strings.Contains(*e.Value, "compact") && !strings.Contains(*e.Value, "delete"):
			return human.Usage("brokers do not empty a topic that is only compacted: run '%s' first, and set cleanup.policy=compact again afterwards",
				"gregor config set topic "+name+" retention.ms=-1 retention.bytes=-1 cleanup.policy=compact,delete")
		}
	}
	return err
}

// Empty returns the partitions that were emptied, and the errors of the others.
func Empty(ctx context.Context, cl *kgo.Client, plan []Emptied) (done []Emptied, _ error) {
	before := map[ids.TopicPartition]int64{}
	for _, p := range plan {
		before[ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p.Before
	}
	starts, failure := DeleteRecords(ctx, cl, before)
	var errs []error
	for _, p := range plan {
		tp := ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		err := cmp.Or(failure, starts[tp].Err)
		if err == nil {
			p.Result, p.Consequences = ResultDeleted, nil
			done = append(done, p)
		}
		errs = append(errs, admin.PartitionError(tp, err))
	}
	return done, errors.Join(errs...)
}

// DeleteRecords deletes the records before the offsets, and returns the new log start or an error for each partition.
func DeleteRecords(ctx context.Context, cl *kgo.Client, before map[ids.TopicPartition]int64) (map[ids.TopicPartition]admin.Offset, error) {
	partitions := slices.Collect(maps.Keys(before))
	topics, err := admin.DescribeTopicsOf(ctx, cl, partitions)
	if err != nil {
		return nil, err
	}
	req, out := kmsg.NewPtrDeleteRecordsRequest(), map[ids.TopicPartition]admin.Offset{}
	for name, numbers := range admin.ByTopic(topics.Led(partitions, out)) {
		t := kmsg.DeleteRecordsRequestTopic{Topic: name}
		for _, p := range numbers {
			offset := before[ids.TopicPartition{Topic: name, Partition: p}]
			t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p, Offset: offset})
		}
		req.Topics = append(req.Topics, t)
	}
	if len(req.Topics) == 0 {
		return out, nil
	}
	admin.EachShard(ctx, cl, req, func(_ kgo.BrokerMetadata, resp *kmsg.DeleteRecordsResponse) {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				out[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = admin.Offset{Offset: p.LowWatermark, Err: kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}, func(req *kmsg.DeleteRecordsRequest, err error) {
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				out[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = admin.Offset{Err: err}
			}
		}
	})
	return out, nil
}
