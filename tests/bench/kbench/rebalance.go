package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// deploymentSpan is the time in which a rolling deployment would replace all members.
	deploymentSpan = 5 * time.Minute
	commitInterval = 5 * time.Millisecond
)

// rebalance is a mode of kbench. -n members subscribe to a pattern that matches the -topics topics of the mode topics. Then one
// more joins, and then members are replaced for the time -d. Meanwhile another group commits offsets, so the server
// should have only one partition of __consumer_offsets.
func rebalance(ctx context.Context, o options) error {
	c, err := newCrowd(ctx, o)
	if err != nil {
		return err
	}
	for range o.n {
		c.launch(nil)
	}
	join := c.settle(0, 5*time.Minute)
	time.Sleep(5 * time.Second) // the group's heartbeats return to their normal interval
	var moved time.Duration
	used, from := cpu(o.pid), time.Since(c.begin)
	oneMoreP99, err := c.commitDuring(func() {
		c.launch(nil)
		for time.Since(c.begin)-from < time.Minute && !c.members[o.n].hasPartitions() {
			time.Sleep(50 * time.Millisecond)
		}
		moved = c.settle(from, time.Minute)
	})
	if err != nil {
		return err
	}
	cost := cpu(o.pid) - used
	deploymentP99, err := c.commitDuring(c.deploy)
	if err != nil {
		return err
	}
	settled := c.settle(time.Since(c.begin), time.Minute)
	if _, twice := c.count(); twice > 0 || min(join, moved, settled) < 0 || !c.members[o.n].hasPartitions() {
		return fmt.Errorf("the group does not settle, or %d partitions had two owners; last error: %v", twice, c.why.Load())
	}
	fmt.Printf("mode=rebalance n=%d partitions=%d join_all_s=%.2f one_more_s=%.2f one_more_cpu_s=%.2f one_more_p99_ms=%.2f "+
		"deployment_p99_ms=%.2f rss_mib=%.0f errors=%d\n",
		o.n, c.partitions, join.Seconds(), moved.Seconds(), cost, oneMoreP99, deploymentP99, rss(o.pid), c.errs.Load())
	return nil
}

// deploy replaces members at a steady rate, for the time -d.
func (c *crowd) deploy() {
	var leaving sync.WaitGroup
	start, pause := time.Now(), deploymentSpan/time.Duration(c.o.n)
	for i := range min(c.o.n, int(c.o.duration/pause)) {
		time.Sleep(time.Until(start.Add(time.Duration(i) * pause)))
		old := c.members[i]
		leaving.Go(old.leave)
		c.launch(old.line)
	}
	leaving.Wait()
}

// commitDuring returns the p99, in ms, of the commits of another group while f runs. No commit waits for the previous
// one, so a stall counts for all the commits that it delays.
func (c *crowd) commitDuring(f func()) (float64, error) {
	l := c.newLine(c.addr)
	if err := l.dial(); err != nil {
		return 0, err
	}
	defer l.out.conn.Close()
	req := commitOf(c.o.group+"-neighbour", c.o.topic+"-000000", 0, 1)
	if err := l.out.commit(req); err != nil {
		return 0, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	var times latencies
	var commits sync.WaitGroup
	var failed atomic.Int64
	for tick := time.Tick(commitInterval); !isClosed(done); <-tick {
		commits.Go(func() {
			sent := time.Now()
			resp, err := l.do(req)
			times.add(time.Since(sent))
			if err != nil || resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode != 0 {
				failed.Add(1)
			}
		})
	}
	if commits.Wait(); failed.Load() > 0 {
		return 0, fmt.Errorf("%d commits have failed", failed.Load())
	}
	_, q := times.quantiles()
	return q[1], nil
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
