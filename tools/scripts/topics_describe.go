package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// description has the options of kafka-topics --describe and the required information about the
// cluster.
type description struct {
	*call
	configs    map[string]topicConfigs
	moves      map[moves.Key]moves.Reassignment
	live       []int32 // brokers that are registered and not fenced
	reports    bool    // print only partitions with a certain problem, and no topic lines
	partitions bool    // print partition lines, not only topic lines
}

// topicConfigs is what --describe needs of the configurations of a topic.
type topicConfigs struct {
	changed string // the values that are not defaults
	minISR  int
	err     error
}

func describeTopics(ctx context.Context, c *call, cl *kgo.Client) error {
	names, err := topicsToDescribe(ctx, c, cl)
	if err != nil || len(names) == 0 {
		return err
	}
	described, err := topic.DescribePartitions(ctx, cl, names, int32(c.number("partition-size-limit-per-response", topic.MaxNamesPerPage)))
	if err != nil {
		return err
	}
	d := description{call: c, configs: describeTopicConfigs(ctx, cl, names)}
	known, err := admin.Brokers(ctx, cl)
	if err != nil {
		return err
	}
	d.live = known.IDs()
	var failed []error
	if d.moves, err = moves.Ask(ctx, cl, nil); err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) { // a user may be allowed to see only topics
		failed = append(failed, fmt.Errorf("Reassignments are not known, so new replicas count as missing: %s", explain(err, "")))
	}
	d.reports = c.count("under-replicated-partitions", "unavailable-partitions", "under-min-isr-partitions", "at-min-isr-partitions") > 0
	d.partitions = !c.has("topics-with-overrides")
	for i := range described {
		for _, err := range each(d.topic(&described[i])) {
			failed = append(failed, topicError(text(described[i].Topic), len(names), err))
		}
	}
	return errors.Join(failed...)
}

// describeTopicConfigs returns an entry for each topic.
func describeTopicConfigs(ctx context.Context, cl *kgo.Client, names []string) map[string]topicConfigs {
	out := make(map[string]topicConfigs, len(names))
	for page := range slices.Chunk(names, topic.MaxNamesPerPage) { // a topic needs about 2 KB, and a response has a limited size
		resources, err := config.Ask(ctx, cl, kmsg.ConfigResourceTypeTopic, page)
		for _, name := range page {
			out[name] = topicConfigs{err: cmp.Or(err, admin.ErrNoAnswer)}
		}
		for _, r := range resources {
			t, changed := topicConfigs{minISR: 1, err: admin.NewError(r.ErrorCode, r.ErrorMessage)}, []string(nil)
			for _, c := range r.Configs {
				if c.Source != kmsg.ConfigSourceDefaultConfig {
					changed = append(changed, c.Name+"="+text(c.Value))
				}
				if c.Name == "min.insync.replicas" {
					t.minISR = int(bound(text(c.Value), 1))
				}
			}
			t.changed = strings.Join(changed, ",")
			out[r.ResourceName] = t
		}
	}
	return out
}

func topicsToDescribe(ctx context.Context, c *call, cl *kgo.Client) ([]string, error) {
	id, err := ids.ParseUUID(c.value("topic-id"))
	if !c.has("topic-id") || err == nil && id.IsZero() {
		return matchingTopics(ctx, c, cl)
	}
	if err != nil {
		return nil, err
	}
	found, err := admin.DescribeTopics(ctx, cl, nil)
	if err != nil {
		return nil, err
	}
	for name, t := range found {
		if t.TopicID == id {
			return []string{name}, nil
		}
	}
	if c.has("if-exists") {
		return nil, nil
	}
	return nil, fmt.Errorf("TopicId '%s' does not exist as expected", c.value("topic-id"))
}

// topic prints a topic. If its configurations are not known, it prints only the lines that do not depend on them.
func (d *description) topic(t *kmsg.DescribeTopicPartitionsResponseTopic) error {
	if t.ErrorCode != 0 || len(t.Partitions) == 0 {
		return cmp.Or(kerr.ErrorForCode(t.ErrorCode), admin.ErrNoAnswer)
	}
	slices.SortFunc(t.Partitions, func(a, b kmsg.DescribeTopicPartitionsResponseTopicPartition) int {
		return cmp.Compare(a.Partition, b.Partition)
	})
	name := text(t.Topic)
	configs := d.configs[name]
	if configs.err != nil && d.count("under-min-isr-partitions", "at-min-isr-partitions") > 0 {
		return configs.err
	}
	if configs.err == nil && !d.reports && (d.partitions || configs.changed != "") {
		d.printf("Topic: %s\tTopicId: %s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n", name, ids.UUID(t.TopicID), len(t.Partitions),
			d.replicas(name, &t.Partitions[0]), configs.changed)
	}
	failed := []error{configs.err}
	for i := range t.Partitions {
		switch p := &t.Partitions[i]; {
		case p.ErrorCode != 0 && p.LeaderID >= 0 && p.ErrorCode != kerr.ReplicaNotAvailable.Code: // the line shows a missing leader or replica
			failed = append(failed, fmt.Errorf("partition %d: %s", p.Partition, explain(kerr.ErrorForCode(p.ErrorCode), "")))
		case d.partitions && (!d.reports || d.reported(name, p, configs.minISR)):
			d.partition(name, p)
		}
	}
	return errors.Join(failed...)
}

// replicas returns the replication factor of a partition. Replicas that a reassignment is adding are
// not counted.
func (d *description) replicas(topic string, p *kmsg.DescribeTopicPartitionsResponseTopicPartition) int {
	n := len(p.Replicas)
	for _, id := range d.moves[moves.Key{Topic: topic, Partition: p.Partition}].Adding {
		if slices.Contains(p.Replicas, id) { // the reassignment may be newer than the description
			n--
		}
	}
	return n
}

func (d *description) reported(topic string, p *kmsg.DescribeTopicPartitionsResponseTopicPartition, minISR int) bool {
	return d.has("under-replicated-partitions") && d.replicas(topic, p) > len(p.ISR) ||
		d.has("unavailable-partitions") && !slices.Contains(d.live, p.LeaderID) ||
		d.has("under-min-isr-partitions") && (p.LeaderID < 0 || len(p.ISR) < minISR) ||
		d.has("at-min-isr-partitions") && len(p.ISR) == minISR
}

func (d *description) partition(topic string, p *kmsg.DescribeTopicPartitionsResponseTopicPartition) {
	leader := "none"
	if p.LeaderID >= 0 {
		leader = strconv.Itoa(int(p.LeaderID))
	}
	move := ""
	if m, ok := d.moves[moves.Key{Topic: topic, Partition: p.Partition}]; ok {
		move = fmt.Sprintf("\tAdding Replicas: %s\tRemoving Replicas: %s", human.Join(m.Adding, ","), human.Join(m.Removing, ","))
	}
	fmt.Fprintf(d.out, "\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s%s\tElr: %s\tLastKnownElr: %s\n", d.text(topic), p.Partition, leader,
		human.Join(p.Replicas, ","), human.Join(p.ISR, ","), move, replicasOrNone(p.EligibleLeaderReplicas), replicasOrNone(p.LastKnownELR))
}

func replicasOrNone(replicas []int32) string {
	if replicas == nil {
		return "N/A"
	}
	return human.Join(replicas, ",")
}
