package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/history"
)

// deleteRecords deletes the records of deletedTopic that the consumer has read, again and again until ctx ends.
func (l *traffic) deleteRecords(ctx context.Context, admin *kadm.Client) {
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		p := &l.partitions[deletedPartition]
		l.mu.Lock()
		d := history.Deletion{Before: l.consumer.next[deletedPartition], Invoked: time.Now().UnixMicro()}
		p.Deletions = append(p.Deletions, d) // it may take effect without an answer
		l.mu.Unlock()
		var before kadm.Offsets
		before.AddOffset(deletedTopic, 0, d.Before, -1)
		once, cancel := context.WithTimeout(ctx, 10*time.Second)
		deleted, err := admin.DeleteRecords(once, before)
		cancel()
		if errors.Join(err, deleted.Error()) != nil {
			continue // the next request has a higher offset
		}
		d.Completed, d.Outcome = time.Now().UnixMicro(), history.OK
		l.mu.Lock()
		p.Deletions[len(p.Deletions)-1] = d
		l.mu.Unlock()
	}
}
