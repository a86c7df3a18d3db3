package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// await calls check until it returns nil. The error has the cause of ctx and the last result of check.
func (c *Cluster) await(ctx context.Context, check func(context.Context) error) error {
	var last error
	for began := time.Now(); c.closed.Err() == nil; {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-time.After(pollPause(time.Since(began))):
		case <-c.closed.Done():
		case <-ctx.Done():
			return fmt.Errorf("%v: %w", last, context.Cause(ctx))
		}
	}
	return ErrClosed
}

// eachImage calls f with the metadata of each node that serves, until f returns an error.
func (c *Cluster) eachImage(f func(*image.Image) error) error {
	for _, r := range c.runs() {
		if n := r.serving(); n != nil {
			if err := f(n.Image()); err != nil {
				return fmt.Errorf("node %d: %w", r.member.ID, err)
			}
		}
	}
	return nil
}

// newestImage returns the newest metadata of any node, or nil if none serves.
func (c *Cluster) newestImage() (newest *image.Image) {
	_ = c.eachImage(func(img *image.Image) error { // f returns no error
		if newest == nil || img.Provenance.Last.Offset > newest.Provenance.Last.Offset {
			newest = img
		}
		return nil
	})
	return newest
}

// allKnowAll returns nil if each node lists every serving broker, so that a client may begin with any of them.
func (c *Cluster) allKnowAll(context.Context) error {
	newest := c.newestImage()
	brokers := slices.DeleteFunc(c.runs(), func(r *run) bool { return !r.member.isBroker() || r.serving() == nil })
	return c.eachImage(func(img *image.Image) error {
		for _, r := range brokers {
			id := ids.NodeID(r.member.ID)
			b, latest := img.Cluster.Broker(id), newest.Cluster.Broker(id)
			if b == nil || latest == nil || b.Fenced || b.Epoch < latest.Epoch {
				return fmt.Errorf("its metadata is missing broker %d", id)
			}
		}
		return nil
	})
}

// Leader returns the leader of a partition. It waits while the metadata names a node that is down.
func (c *Cluster) Leader(topic string, partition int) (id int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	waitErr := c.await(ctx, func(context.Context) error {
		id, err = c.recordedLeader(topic, partition)
		if m, _ := c.member(id); m == nil || !m.run.Load().hasEnded() { // m is nil after an error, and for a node of gregor.Start
			return nil
		}
		id, err = 0, fmt.Errorf("node %d is down, and no other node has taken over partition %d of topic %q", id, partition, topic)
		if !c.hasQuorum(nil) {
			err = fmt.Errorf("%w: restart a majority of the controllers", err)
			if len(c.controllers) == 2 {
				err = fmt.Errorf("%w; %s", err, TwoVotersWarning)
			}
			return nil
		}
		return err
	})
	if waitErr != nil {
		return 0, waitErr
	}
	return id, err
}

func (c *Cluster) recordedLeader(topic string, partition int) (int, error) {
	img := c.newestImage()
	if img == nil {
		return 0, errors.New("no node is running: call Restart")
	}
	t := img.Topics.ByName(topic)
	switch {
	case t == nil:
		return 0, fmt.Errorf("there is no topic %q", topic)
	case partition < 0 || partition >= len(t.Partitions):
		return 0, fmt.Errorf("topic %q has no partition %d: it has 0 to %d", topic, partition, len(t.Partitions)-1)
	case !t.Partitions[partition].HasLeader():
		return 0, fmt.Errorf("partition %d of topic %q has no leader", partition, topic)
	}
	return int(t.Partitions[partition].Leader), nil
}

// WaitInSync waits until the nodes that run have caught up.
func (c *Cluster) WaitInSync(ctx context.Context) error { return c.await(ctx, c.inSync) }

func (c *Cluster) inSync(ctx context.Context) error {
	runs, before := c.runs(), c.newestImage()
	if len(runs) == 0 {
		return errors.New("no node is running")
	}
	for _, r := range runs {
		n := r.serving()
		if n == nil || before == nil {
			return fmt.Errorf("node %d is starting or stopping", r.member.ID)
		}
		if !catchesUp(ctx, n.Image, before) {
			return fmt.Errorf("node %d is missing the newest metadata", r.member.ID)
		}
		if err := n.InSync(ctx); err != nil {
			return fmt.Errorf("node %d: %w", r.member.ID, err)
		}
	}
	for _, m := range c.all() {
		if b := before.Cluster.Broker(ids.NodeID(m.ID)); m.run.Load().hasEnded() && b != nil && !b.Fenced {
			return fmt.Errorf("broker %d is down, but not fenced yet", m.ID)
		}
	}
	return c.confirmVoters(ctx)
}

// catchesUp waits up to a second until a node has some metadata. On a long link, a node never has the newest record.
func catchesUp(ctx context.Context, current func() *image.Image, wanted *image.Image) bool {
	for began := time.Now(); current().Provenance.Last.Offset < wanted.Provenance.Last.Offset; {
		if waited := time.Since(began); waited > time.Second || !sleep.For(ctx, pollPause(waited)) {
			return false
		}
	}
	return true
}

func pollPause(waited time.Duration) time.Duration {
	return min(max(waited/8, 200*time.Microsecond), 50*time.Millisecond)
}

// confirmVoters returns an error if a serving controller with a new disk is not a voter yet.
func (c *Cluster) confirmVoters(ctx context.Context) error {
	for _, r := range c.runs() {
		if !r.member.outsideQuorum.Load() || r.serving() == nil {
			continue
		}
		voters, err := c.committedVoters(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(voters, func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
			return v.ReplicaDirectoryID == r.directory
		}) {
			return fmt.Errorf("node %d has not rejoined the quorum with its new disk", r.member.ID)
		}
		r.member.outsideQuorum.Store(false)
	}
	return nil
}

// committedVoters asks the active controller for the voters.
func (c *Cluster) committedVoters(ctx context.Context) ([]kmsg.DescribeQuorumResponseTopicPartitionReplicaState, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Version = 2
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	for _, address := range c.controllers {
		asking, cancel := context.WithTimeout(ctx, time.Second)
		resp, err := c.request(asking, address, req)
		cancel()
		r, _ := resp.(*kmsg.DescribeQuorumResponse)
		if err != nil || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 || r.Topics[0].Partitions[0].ErrorCode != 0 {
			continue
		}
		p, end := r.Topics[0].Partitions[0], int64(math.MinInt64)
		for _, v := range p.CurrentVoters {
			end = max(end, v.LogEndOffset)
		}
		if p.HighWatermark >= end {
			return p.CurrentVoters, nil
		}
	}
	return nil, errors.New("no active controller has committed its log")
}
