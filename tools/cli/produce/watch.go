package produce

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

const (
	// checkInterval is the time without an answer after which the sender looks for the cause.
	checkInterval = time.Second
	// stallNoticeDelay is the time without an answer after which the user is told, if no cause is found.
	stallNoticeDelay = 10 * time.Second
)

// watch tells the user why a round waits. It returns an error after the timeout, and nil when ctx ends.
func (s *sender) watch(ctx context.Context, waiting *atomic.Pointer[[]int32]) error {
	began, cause, told := time.Now(), "", cli.IsEmbedded(ctx)
	for {
		select {
		case <-time.After(min(checkInterval, s.timeout)):
		case <-ctx.Done():
			return nil
		}
		cause = cmp.Or(s.findCause(ctx, waiting.Load()), cause)
		waited := min(time.Since(began), time.Since(time.UnixMilli(s.throttledUntil.Load())))
		text := cmp.Or(cause, "'gregor doctor' looks for the cause")
		switch {
		case ctx.Err() != nil:
			return nil
		case waited >= s.timeout:
			return fmt.Errorf("there was no acknowledgement within %v: %s", s.timeout, text)
		case !told && (cause != "" || waited >= stallNoticeDelay):
			told = true
			command.Notice("still trying: no acknowledgement yet: %s", text)
		}
	}
}

// findCause returns what is wrong with the partitions for which records wait, or "".
func (s *sender) findCause(ctx context.Context, waiting *[]int32) string {
	if waiting == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	found, _ := admin.FindTopics(ctx, s.cl, s.topic) // the connector reports brokers that do not answer
	t := found[s.topic]
	t.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(p kmsg.MetadataResponseTopicPartition) bool { return !slices.Contains(*waiting, p.Partition) })
	if text := admin.Leaderless(t, nil); text != "" {
		return text
	}
	for _, p := range t.Partitions {
		if len(p.ISR) < len(p.Replicas) {
			return fmt.Sprintf("topic %s has only %d of %d replicas in sync for partition %d, which may be below min.insync.replicas; 'gregor doctor' looks for the cause",
				s.topic, len(p.ISR), len(p.Replicas), p.Partition)
		}
	}
	return ""
}
