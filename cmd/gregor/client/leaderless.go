package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

const (
	// leaderlessDelay is the time for which a partition must lack a leader before the user is told.
	leaderlessDelay = 700 * time.Millisecond
	// leaderCheckInterval is the time between two checks while nothing new is wrong.
	leaderCheckInterval = 10 * time.Second
)

// Leaderless returns one line, with the cure, about the partitions of a topic that have no leader, or "" if there are
// none. It looks at the wanted partitions; nil means all.
func Leaderless(t kmsg.MetadataResponseTopic, wanted []int32) string {
	var partitions, brokers []int32
	for _, p := range t.Partitions {
		if p.Leader < 0 && (wanted == nil || slices.Contains(wanted, p.Partition)) {
			partitions, brokers = append(partitions, p.Partition), append(brokers, p.Replicas...)
		}
	}
	if partitions == nil {
		return ""
	}
	return fmt.Sprintf("topic %s has no leader for %s; start %s, or let 'gregor doctor' look for the cause", *t.Topic, numbered("partition", partitions), numbered("broker", brokers))
}

// numbered returns a text like "broker 1" or "brokers 1, 2".
func numbered(noun string, numbers []int32) string {
	if numbers = slices.Compact(slices.Sorted(slices.Values(numbers))); len(numbers) > 1 {
		noun += "s"
	}
	return noun + " " + command.Join(numbers, ", ")
}

// WatchLeaders prints a notice when partitions have no leader, because kgo's consumers wait for them without an error.
// It looks at the wanted partitions (nil means all) of the topics, or else of those that the client consumes, until
// stop is called.
func WatchLeaders(ctx context.Context, cl *kgo.Client, topics []string, wanted []int32) (stop func()) {
	if IsEmbedded(ctx) {
		return func() {}
	}
	ctx, stop = context.WithCancel(ctx)
	go func() {
		seen, told := map[string]string{}, map[string]string{} // the line for each topic
		for delay := leaderlessDelay; ; {
			select {
			case <-time.After(delay):
			case <-ctx.Done():
				return
			}
			names := topics
			if names == nil {
				names = cl.GetConsumeTopics()
			}
			if delay = leaderCheckInterval; len(names) == 0 {
				continue
			}
			found, _ := FindTopics(ctx, cl, names...) // the connector reports brokers that do not answer
			for name, t := range found {
				switch text := Leaderless(t, wanted); {
				case text == "":
					seen[name], told[name] = "", ""
				case text != seen[name]:
					seen[name], delay = text, leaderlessDelay
				case text != told[name]:
					told[name] = text
					command.Notice("still trying: %s", text)
				}
			}
		}
	}()
	return stop
}
