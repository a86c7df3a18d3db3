package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/human"
)

// ExistedBefore reports whether Create has returned err for a topic that exists. The controller checks the permission first,
// so for a user who may not create the topic, the brokers are asked.
func ExistedBefore(ctx context.Context, cl *kgo.Client, name string, err error) bool {
	switch {
	case errors.Is(err, kerr.TopicAlreadyExists):
		admin.AwaitTopic(ctx, cl, name) // another client may just have created it
		return true
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		found, err := admin.FindTopics(ctx, cl, name)
		return err == nil && found[name].ErrorCode == 0
	}
	return false
}

// Differences returns a line, with the fix, for each value of spec that the existing topic does not have, or that cannot be
// read. It does not compare what spec leaves to the defaults.
func Differences(ctx context.Context, cl *kgo.Client, spec kmsg.CreateTopicsRequestTopic) (lines []string) {
	if spec.NumPartitions > 0 || spec.ReplicationFactor > 0 {
		lines = differentCounts(ctx, cl, spec)
	}
	if len(spec.Configs) == 0 {
		return lines
	}
	values, err := config.Get(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: spec.Topic}, true)
	if err != nil {
		return append(lines, fmt.Sprintf("its settings were not compared: %v", err))
	}
	for _, c := range spec.Configs {
		if !isSameValue(values[c.Name], *c.Value) {
			lines = append(lines, fmt.Sprintf("%s is %q, not %q; 'gregor config set topic' changes that", c.Name, values[c.Name], *c.Value))
		}
	}
	return lines
}

func differentCounts(ctx context.Context, cl *kgo.Client, spec kmsg.CreateTopicsRequestTopic) (lines []string) {
	_, list, err := Read(ctx, cl, []string{spec.Topic}) // the errors of single partitions do not matter here
	if len(list) == 0 {
		return []string{fmt.Sprintf("its partitions and replicas were not compared: %v", err)}
	}
	if has, wanted := len(list[0].Partitions), int(spec.NumPartitions); wanted > 0 && has != wanted {
		fix := "'gregor topic add-partitions' changes that"
		if has > wanted {
			fix = "only a new topic can have fewer"
		}
		lines = append(lines, fmt.Sprintf("it has %s, not %d; %s", human.Count(has, "partition", "partitions"), wanted, fix))
	}
	if has, wanted := list[0].Replicas, int(spec.ReplicationFactor); wanted > 0 && has != wanted {
		lines = append(lines, fmt.Sprintf("it has %s, not %d; 'gregor topic set-replicas' changes that", human.Count(has, "replica", "replicas"), wanted))
	}
	return lines
}

// isSameValue ignores what brokers normalize: the case of booleans, the blanks in lists, and the spelling of fractions.
func isSameValue(a, b string) bool {
	return slices.EqualFunc(strings.Split(a, ","), strings.Split(b, ","), func(a, b string) bool {
		a, b = strings.TrimSpace(a), strings.TrimSpace(b)
		x, errX := strconv.ParseFloat(a, 64)
		y, errY := strconv.ParseFloat(b, 64)
		return strings.EqualFold(a, b) || errX == nil && errY == nil && x == y
	})
}
