package cli

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

const (
	// leaderlessDelay is the time for which a partition must lack a leader before the user is told.
	leaderlessDelay = 700 * time.Millisecond
	// leaderCheckInterval is the time between two checks while nothing new is wrong.
	leaderCheckInterval = 10 * time.Second
)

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
			found, _ := admin.FindTopics(ctx, cl, names...) // the connector reports brokers that do not answer
			for name, t := range found {
				switch text := admin.Leaderless(t, wanted); {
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
