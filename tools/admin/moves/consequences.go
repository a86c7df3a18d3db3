package moves

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// describeCordon returns what the cordon of a drain prevents. It lasts after the job, also after a partial one.
func (j *Job) describeCordon(ctx context.Context, s *Session, v *Survey) consequence.List {
	var cordoned []int32
	left := 0
	for id := range v.Racks {
		switch disks := v.Disks[id]; {
		case disks.AllCordoned():
		case slices.Contains(j.Drain, id) && disks.CanCordon:
			cordoned = append(cordoned, id)
		default: // the controller also places replicas on brokers that are down
			left++
		}
	}
	if len(cordoned) == 0 {
		return nil
	}
	slices.Sort(cordoned)
	tooWide := map[string]bool{}
	for k, p := range v.Partitions {
		if k.Partition == 0 && len(p.Replicas) > left {
			tooWide[k.Topic] = true
		}
	}
	chosen, blocked := readWantedReplicas(ctx, s, v, left)
	if left > 0 && chosen <= left && len(tooWide)+len(blocked) == 0 {
		return nil
	}
	c := consequence.Consequence{Kind: consequence.Blocks, Subject: human.Join(cordoned, ", "), Of: "brokers", Count: int64(len(cordoned)),
		Basis: fmt.Sprint(left, " ", chosen > left, blocked)}
	c.Text = fmt.Sprintf("New partitions can use %s, until 'gregor logdir uncordon' undoes the cordon. ", human.Count(left, "broker", "brokers"))
	switch {
	case left == 0:
		c.Text += "Topics can no longer be created."
	case chosen > left:
		c.Text += fmt.Sprintf("Topics can no longer be created with the default of %d replicas.", chosen)
	default:
		c.Text += fmt.Sprintf("New topics get at most %s.", human.Count(left, "replica", "replicas"))
	}
	if len(tooWide) > 0 {
		c.Text += fmt.Sprintf(" Partitions can no longer be added to %s with more replicas.", human.Count(len(tooWide), "topic", "topics"))
	}
	if len(blocked) > 0 {
		c.Text += fmt.Sprintf(" The cluster cannot create its topics for %s, so their first use waits.", strings.Join(blocked, ", "))
	}
	return consequence.List{c}
}

// internalTopics are created at their first use, with the replicas in a key.
var internalTopics = []struct{ topic, key, use string }{
	{ids.OffsetsTopic, prop.OffsetsTopicReplicationFactor.Name(), "groups"},
	{ids.TransactionsTopic, prop.TransactionStateLogReplicationFactor.Name(), "transactions"},
	{ids.ShareStateTopic, prop.ShareCoordinatorStateTopicReplicationFactor.Name(), "queues"},
}

// readWantedReplicas returns default.replication.factor, or 0 if that follows the number of brokers or is not known.
// It also returns the uses of the missing internal topics that need more than `brokers` replicas.
func readWantedReplicas(ctx context.Context, s *Session, v *Survey, brokers int) (chosen int, blocked []string) {
	i := slices.IndexFunc(v.Live, func(id int32) bool { return v.Disks[id].CanCordon })
	if i < 0 {
		return 0, nil
	}
	entries, _ := config.Describe(ctx, s.cl, config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: fmt.Sprint(v.Live[i])}, true)
	for _, e := range entries {
		n, _ := strconv.Atoi(*cmp.Or(e.Value, new("")))
		if e.Key == prop.DefaultReplicationFactor.Name() && e.Source != kmsg.ConfigSourceDefaultConfig.String() {
			chosen = n
		}
		for _, internal := range internalTopics {
			if _, exists := v.Partitions[Key{Topic: internal.topic}]; e.Key == internal.key && !exists && n > brokers {
				blocked = append(blocked, internal.use)
			}
		}
	}
	return chosen, blocked
}

// Consequences reads the cluster, and returns what the job's cordon would prevent.
func (j *Job) Consequences(ctx context.Context, cl *kgo.Client) (consequence.List, error) {
	s, err := Open(ctx, cl)
	if err != nil {
		return nil, err
	}
	v, err := j.survey(ctx, s, func(string, ...any) {})
	if err != nil {
		return nil, err
	}
	return j.describeCordon(ctx, s, v), nil
}
