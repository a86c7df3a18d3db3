package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The measurement replicated-move compares the latency of acknowledgements while another partition is moved to another
// node with the latency before and after the move. A large partition does not fit into the page cache, so the moved
// partition is removed from it first. Operators limit the rate of a move, so the partition is copied at moveMBps. The
// baseline (moveFloor) reads and writes as many bytes at the same rate.
var moveMB = flag.Int("move", 10_000, "MB of the partition that the measurement replicated-move moves")

const (
	moveMBps = 100
	// moveRate is the number of records per second. Apache Kafka answers the requests of a connection one
	// after the other. With a higher rate, requests would wait in a queue, and the latency would depend on
	// the length of the queue.
	moveRate = "200"
	// quietTime is the length of each measurement without a move.
	quietTime = 25 * time.Second
)

// moveTime returns how long a move takes if it reaches moveMBps.
func moveTime() time.Duration { return time.Duration(*moveMB) * time.Second / moveMBps }

// aroundMove calls quiet, move and quiet again. They return latencies in ms. Unlike the measurement busy, it runs no idle
// loops: they would use up the CPU quota of a virtual machine, whose host then stops all cores every 100 ms (docs/internals/decisions/0007).
func (b *bench) aroundMove(quiet, move func() ([]float64, error)) (figures, error) {
	before, errBefore := quiet()
	stolenBefore, began := stolen(), time.Now()
	busy, errMove := move()
	out := figures{"move_s": time.Since(began).Seconds(), "stolen_s": stolen() - stolenBefore}
	after, errAfter := quiet()
	if err := errors.Join(errBefore, errMove, errAfter); err != nil {
		return nil, err
	}
	for name, acks := range map[string][]float64{"quiet": append(before, after...), "busy": busy} {
		slices.Sort(acks)
		out[name+"_p50_ms"], out[name+"_p99_ms"] = quantile(acks, .5), quantile(acks, .99)
	}
	out["ratio"] = out["busy_p99_ms"] / out["quiet_p99_ms"]
	return out, nil
}

// movedPartition moves a partition from node 2 to node 3. Both also follow the partition whose latency is measured.
func movedPartition(c *cluster) (figures, error) {
	if err := errors.Join(c.place("paced", 1, 2, 3), c.place("moved", 2)); err != nil {
		return nil, err
	}
	if err := errors.Join(c.await("paced", c.nodes), c.await("moved", c.nodes[1:2]), c.limitMoves()); err != nil {
		return nil, err
	}
	if _, err := c.exec("produce", "-b", c.addresses(), "-t", "moved", "-bytes", fmt.Sprint(*moveMB*1_000_000)); err != nil {
		return nil, err
	}
	if _, err := c.pace(quietTime); err != nil { // not counted, because a JVM is slow until it has compiled its code
		return nil, err
	}
	out, err := c.aroundMove(func() ([]float64, error) {
		if err := c.chillMoved(); err != nil {
			return nil, err
		}
		return c.pace(quietTime)
	}, c.move)
	if err == nil {
		out["beside_copy_p99_ms"], err = c.besideCopy()
	}
	return out, err
}

// besideCopy returns the p99 of acknowledgements while no partition moves, but the process of the baseline copies a
// file. It shows how much of the latency of a move is caused by the machine: the baseline answers a request itself,
// while an acknowledgement of the cluster waits for three processes.
func (c *cluster) besideCopy() (float64, error) {
	dir := c.nodes[0].Dir()
	cold := filepath.Join(dir, "cold")
	if err := errors.Join(writeRandom(cold, int(quietTime.Seconds())*moveMBps), chillFile(cold)); err != nil {
		return 0, err
	}
	copying := c.background("floor-ack", "-dir", dir, "-address", filepath.Join(dir, "address"), "-cold", cold, "-copy", filepath.Join(dir, "copy"), "-mbps", fmt.Sprint(moveMBps))
	acks, err := c.pace(quietTime)
	_, errCopying := copying()
	if err := errors.Join(err, errCopying); err != nil {
		return 0, err
	}
	slices.Sort(acks)
	return quantile(acks, .99), nil
}

func (c *cluster) pace(d time.Duration) ([]float64, error) {
	leader := c.nodes[0]
	_, acks, err := c.paced(leader.Dir(), "-b", leader.Addr(), "-pid", fmt.Sprint(leader.PID()), "-t", "paced", "-rate", moveRate, "-d", d.String())
	return acks, err
}

// chillMoved writes the moved partition to the disk, and removes it from the page cache.
func (c *cluster) chillMoved() (err error) {
	for _, s := range c.nodes {
		files, _ := filepath.Glob(filepath.Join(s.LogDir(), "moved-0", "*.log"))
		for _, name := range files {
			if failed := chillFile(name); !errors.Is(failed, os.ErrNotExist) { // node 2 deletes its replica after the move
				err = errors.Join(err, failed)
			}
		}
	}
	return err
}

// move moves the partition, and measures acknowledgements until the move is complete.
func (c *cluster) move() (acks []float64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*moveTime()+clusterLimit)
	defer cancel()
	adm := kadm.NewClient(c.cl)
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign("moved", 0, []int32{3})
	if resp, err := adm.AlterPartitionAssignments(ctx, req); err != nil || resp.Error() != nil {
		return nil, errors.Join(err, resp.Error())
	}
	for d := moveTime(); ; d = turnSeconds * time.Second {
		more, err := c.pace(d)
		acks = append(acks, more...)
		moving, listErr := adm.ListPartitionReassignments(ctx, kadm.TopicsSet{"moved": {0: {}}})
		if err = errors.Join(err, listErr); err != nil {
			return nil, err
		}
		if len(moving["moved"]) == 0 {
			break
		}
	}
	if copied := folderMB(filepath.Join(c.nodes[2].LogDir(), "moved-0")); copied < 0.95*float64(*moveMB) {
		return nil, fmt.Errorf("the new replica has only %.0f of %d MB", copied, *moveMB)
	}
	return acks, nil
}

// limitMoves sets the configurations that kafka-reassign-partitions.sh --throttle sets.
func (c *cluster) limitMoves() error {
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	all, rate := "*", fmt.Sprint(moveMBps*1_000_000)
	adm := kadm.NewClient(c.cl)
	var topic, broker []kadm.AlterConfig
	for _, side := range []string{"leader", "follower"} {
		topic = append(topic, kadm.AlterConfig{Op: kadm.SetConfig, Name: side + ".replication.throttled.replicas", Value: &all})
		broker = append(broker, kadm.AlterConfig{Op: kadm.SetConfig, Name: side + ".replication.throttled.rate", Value: &rate})
	}
	topics, err := adm.AlterTopicConfigs(ctx, topic, "moved")
	brokers, failed := adm.AlterBrokerConfigs(ctx, broker, 1, 2, 3)
	err = errors.Join(err, failed)
	for _, r := range append(topics, brokers...) {
		err = errors.Join(err, r.Err)
	}
	return err
}

// moveFloor is the baseline of the measurement replicated-move. It uses no broker: a process
// acknowledges records while another thread reads an uncached file and writes a copy of it.
func moveFloor(b *bench) (figures, error) {
	dir, err := os.MkdirTemp("", "gregor-bench-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	cold, copied := filepath.Join(dir, "cold"), filepath.Join(dir, "copy")
	if err := errors.Join(writeRandom(cold, *moveMB), writeRandom(copied, 0)); err != nil {
		return nil, err
	}
	turn := func(moving bool, d time.Duration) ([]float64, error) {
		if err := chillFile(copied); err != nil {
			return nil, err
		}
		_, acks, err := b.floorTurn(dir, cold, moving, "-rate", moveRate, "-copy", copied, "-mbps", fmt.Sprint(moveMBps), "-d", d.String())
		return acks, err
	}
	return b.aroundMove(func() ([]float64, error) { return turn(false, quietTime) }, func() ([]float64, error) { return turn(true, moveTime()) })
}

// writeRandom writes a file that the host of a virtual machine cannot store as a hole.
func writeRandom(name string, megabytes int) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.Reader, int64(megabytes)*1_000_000)
	return errors.Join(err, f.Close())
}
