package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// judge ends the load, reads what every replica stores, and returns the violations. The faults took the given time.
func (c *cluster) judge(l *traffic, length time.Duration) ([]string, error) {
	err := l.end()
	l.summarize()
	found := append(l.violations, checkActivity(l.producers, length)...)
	if err != nil {
		return found, err
	}
	if err := c.inSync(); err != nil {
		return append(found, err.Error()), nil
	}
	starts, err := c.listOffsets((*kadm.Client).ListStartOffsets)
	if err != nil {
		return found, err
	}
	ends, err := c.listOffsets((*kadm.Client).ListEndOffsets)
	if err != nil {
		return found, err
	}
	if err := l.consumer.finish(ends); err != nil {
		return append(found, err.Error()), nil
	}
	report := func(all []history.Violation, err error) {
		if err != nil {
			found = append(found, err.Error())
		}
		for _, v := range all {
			found = append(found, l.explain(v))
		}
	}
	report(l.judgeTransactions())
	report(l.metadata.Judge(), nil)
	c.admin.Close() // its connections would count as leaks
	report(nil, c.leaks())
	report(l.checkKeys(), nil)
	for _, s := range c.servers {
		if err := s.Kill(); err != nil { // the last node of a quorum cannot stop cleanly
			return found, err
		}
		report(history.CheckOutput(fmt.Sprintf("node %d", s.ID()), s.Output(), secret), nil)
	}
	l.partitions[keysPartition].TombstonesFrom = time.Now().Add(-deleteRetention).UnixMilli()
	records := 0
	for i := range l.partitions {
		p := &l.partitions[i]
		if err := c.readLogs(p, starts[i]); err != nil {
			return found, err
		}
		report(findOffsets(p), nil)
		report(p.Check(), nil)
		records += len(p.Sends)
	}
	keys := &l.partitions[keysPartition]
	fmt.Printf("%s keeps %d of %d records, %s begins at offset %d\n", keysTopic, len(keys.Logs[0].Records), len(keys.Sends), deletedTopic, starts[deletedPartition])
	fmt.Printf("%d records sent, %d transactions\n", records, len(l.txns))
	return found, nil
}

// findOffsets gives each record that was acknowledged without an offset its offset in the log, so that the other checks
// apply to it. It returns a violation for each one that is not there.
func findOffsets(p *history.Partition) (lost []history.Violation) {
	stored := p.Logs[0].Records
	for i, s := range p.Sends {
		if s.Offset != noOffset {
			continue
		}
		if at := slices.IndexFunc(stored, func(r history.Record) bool { return r.Value == s.Value }); at >= 0 {
			p.Sends[i].Offset = stored[at].Offset
		} else {
			evidence := fmt.Sprintf("record %v was acknowledged without an offset, and is not stored", s.Value)
			lost = append(lost, history.Violation{Name: "lost-write", Where: p.Name, Evidence: evidence})
		}
	}
	return lost
}

// listOffsets returns the offsets that a method of kadm.Client lists.
func (c *cluster) listOffsets(list func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error)) (offsets [allPartitions]int64, err error) {
	listed, err := awaitOffsets(func(ctx context.Context) (kadm.ListedOffsets, error) {
		return list(c.admin, ctx, topic, keysTopic, deletedTopic)
	})
	for i := range offsets {
		o, _ := listed.Lookup(place(i))
		offsets[i] = o.Offset
	}
	return offsets, err
}

// awaitOffsets calls list until all partitions have an answer. A preferred leader that has just returned refuses for a moment.
func awaitOffsets(list func(context.Context) (kadm.ListedOffsets, error)) (listed kadm.ListedOffsets, _ error) {
	failed := load.Await(healing, "the offsets of all partitions", func(ctx context.Context) (err error) {
		listed, err = list(ctx)
		return errors.Join(err, listed.Error())
	})
	return listed, failed
}

// readLogs reads the log files of all replicas of a partition. The nodes must have been stopped.
func (c *cluster) readLogs(p *history.Partition, start int64) error {
	for _, s := range c.servers[:brokers] {
		log, err := readLog(s, p.Name)
		if err != nil {
			return err
		}
		log.Start = start
		p.Logs = append(p.Logs, log)
	}
	return nil
}

// maxBatch bounds the decompressed size of a batch that readLog accepts.
const maxBatch = 64 << 20

// readLog reads the log files that a stopped node has of a partition.
func readLog(s *node.Server, partition string) (history.Log, error) {
	log := history.Log{Replica: int32(s.ID())}
	files, err := filepath.Glob(filepath.Join(s.LogDir(), partition, "*.log"))
	if err != nil {
		return log, err
	}
	slices.Sort(files)
	for _, path := range files {
		if _, err := fmt.Sscanf(filepath.Base(path), "%d.log", &log.Active); err != nil {
			return log, err
		}
		left, err := os.ReadFile(path)
		if err != nil {
			return log, err
		}
		for len(left) > 0 {
			var v batch.View
			if v, left, err = batch.Next(left); err == nil {
				err = v.VerifyCRC()
			}
			var records []batch.Record
			if err == nil {
				records, err = v.Records(nil, maxBatch)
			}
			if err != nil {
				return log, fmt.Errorf("%s after offset %d: %w", path, log.End, err)
			}
			for _, r := range records {
				var header []byte
				if len(r.Headers) > 0 {
					header = r.Headers[0].Value
				}
				log.Records = append(log.Records, seen(int64(r.Offset), r.Timestamp, r.Key, r.Value, header))
			}
			log.End = int64(v.NextOffset())
		}
	}
	return log, nil
}
