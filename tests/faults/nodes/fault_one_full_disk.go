package nodes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/node/cluster"
)

// oneFullDisk fills one of a broker's two disks. The balancers' plan must move the replicas to the other, so that all goes on while
// the disk is still full. Half of the times, the broker is killed during the moves.
func oneFullDisk(r *run, s step) error {
	d := cluster.Disk{Node: s.broker, LogDir: max(1, s.logDir)}
	r.sick = s.broker
	relieve := func(ctx context.Context) (int, error) { return r.relieveDisk(ctx, d) }
	interrupt := func() error {
		if s.rnd.IntN(2) == 0 {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.Background(), r.timeout)
		defer cancel()
		left, _ := relieve(ctx) // it is repeated below
		r.say("broker %d is killed while %d replicas move", s.broker, left)
		time.Sleep(time.Duration(logUniform(s.rnd, 1, 300)) * time.Millisecond)
		return inOrder(on(r.cluster.Kill, s.broker), on(r.cluster.Restart, s.broker))
	}
	empty := func() error {
		defer func() { r.sick = 0 }()
		return r.await("the replicas to leave the full disk", relieve)
	}
	return inOrder(onDisk(r.fillDisk, d), r.linger, interrupt, empty, r.goesOn(everything), onDisk(r.repairDisk, d))
}

// relieveDisk starts the moves of a plan, and returns an error while replicas are left on the disk. It plans for the broker alone,
// because a whole balance would move the probes off their brokers.
func (r *run) relieveDisk(ctx context.Context, d cluster.Disk) (left int, err error) {
	id, broker := int32(d.Node), r.client.Broker(d.Node)
	resp, err := balance.DescribeRequest().RequestWith(ctx, broker)
	if err != nil {
		return 0, err
	}
	dirs, err := balance.ReadLogDirs(resp)
	if err != nil || dirs.Failed {
		return 0, errors.Join(err, errors.New("a directory is not described"))
	}
	c := balance.Cluster{Brokers: []balance.Broker{{ID: id, Capacity: dirs.Space().Capacity, Free: dirs.Space().Free, LogDirs: dirs}}}
	for k, log := range dirs.Logs {
		c.Partitions = append(c.Partitions, balance.Partition{Topic: k.Topic, Index: k.Partition, Replicas: []int32{id}, Leader: id, Size: log.Size})
		if log.Dir == dirs.Dirs[d.LogDir-1].Path {
			left, err = left+1, fmt.Errorf("%v is left: %+v", k, log)
		}
	}
	for _, req := range balance.AlterRequests(balance.Make(c, balance.Goals{Even: true}).DiskMoves) {
		err = errors.Join(err, balance.AlterError(broker.Request(ctx, req)))
	}
	return left, err
}
