package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
)

// deleteRetention is delete.retention.ms of keysTopic. No replica may be out of sync for so long, because it would
// miss tombstones.
const deleteRetention = time.Minute

// keysConfig makes the log cleaner compact keysTopic all the time.
var keysConfig = map[string]*string{
	"cleanup.policy":            kadm.StringPtr("compact"),
	"min.cleanable.dirty.ratio": kadm.StringPtr("0.01"),
	"segment.ms":                kadm.StringPtr("2000"),
	"delete.retention.ms":       kadm.StringPtr(fmt.Sprint(deleteRetention.Milliseconds())),
}

// readKeys reads keysTopic from the start to its latest offset with a new consumer. The last record of each key is
// then the key's value. readKeys must be called only while all nodes are connected, as lookUp.
func (l *traffic) readKeys(admin *kadm.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), healing)
	defer cancel()
	begin := time.Now().UnixMicro()
	listed, err := awaitOffsets(func(ctx context.Context) (kadm.ListedOffsets, error) { return admin.ListEndOffsets(ctx, keysTopic) })
	if err != nil {
		return err
	}
	end, _ := listed.Lookup(keysTopic, 0)
	cl, err := l.connect(l.seeds(), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{keysTopic: {0: kgo.NewOffset().At(0)}}))
	if err != nil {
		return err
	}
	defer cl.Close()
	poll, last := history.Poll{Consumer: 2, Assignment: l.keyReads, Invoked: begin}, map[uint64]history.Value{}
	for next := int64(0); next < end.Offset; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read %s at offset %d of %d: %w", keysTopic, next, end.Offset, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			poll.Records = append(poll.Records, seenByClient(r))
			next = r.Offset + 1
		})
	}
	poll.Completed = time.Now().UnixMicro()
	for _, r := range poll.Records {
		last[r.Key] = r.Value
	}
	l.keyReads++
	for key, v := range last {
		l.registers = append(l.registers, history.RegisterOp{Register: register(key), Value: v.String(), Invoked: begin, Completed: poll.Completed, Outcome: history.OK})
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &l.partitions[keysPartition]
	p.Polls = append(p.Polls, poll)
	return nil
}

func register(key uint64) string { return fmt.Sprintf("%s, key %x", keysTopic, key) }

// checkKeys checks that every read of a key returned the latest value.
func (l *traffic) checkKeys() []history.Violation {
	ops := l.registers
	for _, s := range l.partitions[keysPartition].Sends {
		ops = append(ops, history.RegisterOp{Register: register(s.Key), Write: true, Value: s.Value.String(), Invoked: s.Invoked, Completed: s.Completed, Outcome: s.Outcome})
	}
	return history.CheckRegisters(ops)
}
