package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/human"
)

const replicasCheck = "numbers of replicas"

// advisedReplicas is the replication factor above which doctor asks for no more.
const advisedReplicas = 3

// shortage is what topics with too few replicas have in common.
type shortage struct {
	has, wanted      int
	reason, ifWanted string // both are "" for a note
}

// fewReplicas is a check that reports the topics with fewer replicas than the cluster could give them. Such a topic is a
// finding only if it contradicts the cluster's own settings.
func (e *examination) fewReplicas(ctx context.Context) {
	usable := slices.DeleteFunc(slices.Clone(e.running), func(v *visit) bool { return v.cordoned })
	possible := min(len(usable), advisedReplicas)
	replicas := map[string]int{}
	for _, t := range e.running[0].metadata.Topics {
		least := possible
		for _, p := range t.Partitions {
			if _, moves := e.moving[ids.TopicPartition{Topic: *t.Topic, Partition: p.Partition}]; !moves {
				least = min(least, len(p.Replicas))
			}
		}
		if least < possible && *t.Topic != ids.SchemasTopic { // the registry has its own check
			replicas[*t.Topic] = least
		}
	}
	key := prop.MinInsyncReplicas.Name()
	topics, err := e.askConfigs(ctx, e.running[0], replicasCheck, kmsg.ConfigResourceTypeTopic, slices.Sorted(maps.Keys(replicas)), key)
	if !e.answered(replicasCheck, err) {
		return
	}
	internal, byDefault := internalFactors(e.nodes), highest(e.nodes, prop.DefaultReplicationFactor)
	var all groups[shortage]
	for _, t := range topics {
		if err := kerr.ErrorForCode(t.ErrorCode); errors.Is(err, kerr.UnknownTopicOrPartition) || !e.answered(replicasCheck, err) {
			continue
		}
		s := shortage{has: replicas[t.ResourceName], wanted: possible}
		minInSync := number(config.Values(&t)[key])
		factor, isInternal := internal[t.ResourceName]
		hasOwnMinimum := slices.ContainsFunc(t.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
			return c.Source == kmsg.ConfigSourceDynamicTopicConfig
		})
		switch {
		case s.has < factor:
			s.wanted = min(factor, possible)
			s.reason = fmt.Sprintf("; the cluster depends on it, and would now create it with %d", factor)
		case s.has < minInSync:
			s.reason = fmt.Sprintf("; so fewer replicas acknowledge acks=all than %s=%d demands", key, minInSync)
			s.ifWanted = fmt.Sprintf(". If the number is intended, set %s=%d on the topic", key, s.has)
		case hasOwnMinimum && !isInternal, s.has > 1 && s.has >= byDefault:
			continue
		}
		all.add(s, t.ResourceName)
	}
	for _, s := range all.keys {
		e.reportShortage(s, all.names[s])
	}
}

func (r *Report) reportShortage(s shortage, topics []string) {
	const maxCommands = 5
	where, subject := "topic "+topics[0], "it"
	if len(topics) > 1 {
		where, subject = fmt.Sprintf("%d topics (%s)", len(topics), firstOf(topics)), "each"
	}
	var commands []string
	for _, topic := range topics[:min(len(topics), maxCommands)] {
		commands = append(commands, fmt.Sprintf("'gregor topic set-replicas %s %d --execute'", topic, s.wanted))
	}
	fix := "Run " + strings.Join(commands, ", ")
	if len(topics) > maxCommands {
		fix += ", and the same for the others in 'gregor topic list'"
	}
	problem := fmt.Sprintf("%s has %s, and could have %d", subject, human.Count(s.has, "replica", "replicas"), s.wanted)
	if s.reason == "" {
		r.note(where, problem, fix+" unless this is intended")
	} else {
		r.add(FewReplicas, where, problem+s.reason, fix+s.ifWanted)
		r.setTopics(topics)
	}
}

// internalFactors maps the topics that the cluster creates for itself to the replicas that its settings ask for.
func internalFactors(nodes []nodeReport) map[string]int {
	brokers := slices.DeleteFunc(slices.Clone(nodes), func(n nodeReport) bool { return !n.Broker })
	factors := map[string]int{
		ids.OffsetsTopic:      highest(brokers, prop.OffsetsTopicReplicationFactor),
		ids.TransactionsTopic: highest(brokers, prop.TransactionStateLogReplicationFactor),
		ids.ShareStateTopic:   highest(brokers, prop.ShareCoordinatorStateTopicReplicationFactor),
		// The factor of this topic is a plugin's key, which no node describes.
		ids.RemoteMetadataTopic: 0,
	}
	for _, n := range nodes {
		factors[n.Settings[prop.GregorAuditLogTopic.Name()]] = highest(nodes, prop.DefaultReplicationFactor)
	}
	return factors
}

func highest(nodes []nodeReport, key prop.Int) (most int) {
	for _, n := range nodes {
		most = max(most, number(n.Settings[key.Name()]))
	}
	return most
}
