package promises

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/streamsmember"
)

// laterKinds has the clients of the data that the first releases could not store: a queue with order and claims, and a
// streams group. Such a recording also has the tiered topic "archived", and its store in the folder "store".
type laterKinds struct {
	Worker, Thread member
	Claiming       producer // its transaction is open
}

// laterProperties returns the properties that laterKinds needs, for a node whose folders are in dir.
func laterProperties(dir string) map[string]string {
	return map[string]string{
		"gregor.remote.storage.url":                            "file://" + filepath.ToSlash(filepath.Join(dir, "store")),
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
		"remote.log.manager.task.interval.ms": "50", "log.retention.check.interval.ms": "50", "log.initial.task.delay.ms": "0",
		"group.streams.session.timeout.ms": "1800000", "group.streams.max.session.timeout.ms": "1800000",
		"group.streams.initial.rebalance.delay.ms": "0", "group.streams.assignment.interval.ms": "0",
	}
}

func (c *client) fillLaterKinds() *laterKinds {
	k := &laterKinds{Thread: member{Group: "app", ID: "thread-1"}}
	c.createTopic("archived", 1, "internal.segment.bytes=400", "remote.storage.enable=true", "retention.ms=-1", "local.retention.ms=1", "file.delete.delay.ms=0")
	c.produce(numbered("archived", 0, 6)...)
	c.awaitArchived(6)

	c.createTopic("jobs", 1)
	for _, pair := range [][2]string{{"share.auto.offset.reset", "earliest"}, {"gregor.share.order", "key"}, {"gregor.share.transactions.enable", "true"}} {
		c.setConfig(kmsg.ConfigResourceTypeGroupConfig, "ordered", pair[0], pair[1])
	}
	c.produce(numbered("jobs", 0, 2)...)
	k.Worker, k.Claiming = c.joinShare("ordered", "jobs"), c.newProducer(new("claiming"))
	c.acquire(k.Worker, "jobs")
	c.claim(k.Claiming, "accept:0")
	c.endTransaction(&k.Claiming, true)
	c.awaitShareStart(1)
	c.claim(k.Claiming, "accept:1")
	c.produce(numbered("jobs", 2, 7)...) // 5 and 6 have the keys of the offsets 0 and 1

	rig.Await(c.t, func() error {
		if tasks := c.streamsHeartbeat(&k.Thread).ActiveTasks; len(tasks) != 2 {
			return fmt.Errorf("the thread has the tasks %v", tasks)
		}
		return nil
	})
	c.commit(k.Thread, "segments", 12)
	return k
}

// awaitArchived waits until the records before an offset are only in the store.
func (c *client) awaitArchived(end int64) {
	const earliestLocal = -4
	rig.Await(c.t, func() error {
		if start := c.listOffset("archived", 0, earliestLocal); start != end {
			return fmt.Errorf("the local log of the tiered topic starts at %d instead of %d", start, end)
		}
		return nil
	})
}

// awaitShareStart waits until the jobs before an offset are finished.
func (c *client) awaitShareStart(offset int64) {
	rig.Await(c.t, func() error {
		d := &description{client: c}
		if d.shareGroup("ordered"); len(withPrefix(d.lines, fmt.Sprintf("share ordered jobs start=%d ", offset))) == 0 {
			return fmt.Errorf("the queue does not start at %d: %v", offset, d.lines)
		}
		return nil
	})
}

func (c *client) claim(p producer, text string) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = *p.TransactionalID, p.ID, p.Epoch, "ordered"
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "jobs", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Metadata: &text}}}}
	ask(c, req, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

// streamsHeartbeat reports no tasks, so that the response has the assigned ones.
func (c *client) streamsHeartbeat(m *member) *kmsg.StreamsGroupHeartbeatResponse {
	req, none := kmsg.NewPtrStreamsGroupHeartbeatRequest(), []kmsg.TaskIDs{}
	req.Group, req.MemberID, req.MemberEpoch = m.Group, m.ID, m.Epoch
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = none, none, none
	if m.Epoch == 0 {
		req.Topology, req.ProcessID, req.RebalanceTimeoutMillis = streamsmember.Counter(m.Group, "segments"), new("process-1"), 60_000
	}
	resp := ask(c, req, func(r *kmsg.StreamsGroupHeartbeatResponse) int16 { return r.ErrorCode })
	m.Epoch = resp.MemberEpoch
	return resp
}

func (d *description) laterKinds(k *laterKinds) {
	d.shareGroup(k.Worker.Group)
	d.configs(kmsg.ConfigResourceTypeGroupConfig, k.Worker.Group, kmsg.ConfigSourceGroupConfig)
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{k.Thread.Group}}
	g := ask(d.client, req, func(r *kmsg.StreamsGroupDescribeResponse) int16 { return r.Groups[0].ErrorCode }).Groups[0]
	for _, s := range g.Topology.Subtopologies {
		d.add("subtopology %s %s sources=%v sinks=%v changelogs=%d", g.Group, s.SubtopologyID, s.SourceTopics, s.RepartitionSinkTopics, len(s.StateChangelogTopics))
	}
	for _, m := range g.Members {
		for _, t := range m.Assignment.ActiveTasks {
			d.add("member %s %s epoch=%d process=%s tasks=%s%v", g.Group, m.MemberID, m.MemberEpoch, m.ProcessID, t.SubtopologyID, t.Partitions)
		}
	}
}

func (n *copied) resumeLaterKinds(c *client, k laterKinds) {
	c.produce(&kgo.Record{Topic: "archived", Value: []byte("resumed"), Timestamp: n.now()})
	c.awaitArchived(7)

	// Offset 1 is claimed, and offset 6 has its key.
	c.shareHeartbeat(&k.Worker, "jobs")
	n.expect("the available jobs", slices.Sorted(maps.Keys(c.acquire(k.Worker, "jobs"))), "[2 3 4 5]")
	c.acknowledge(k.Worker, "jobs", 2, accept, accept, accept, accept)
	c.endTransaction(&k.Claiming, true)
	c.awaitShareStart(6)

	n.expect("the subtopologies that the thread runs", len(c.streamsHeartbeat(&k.Thread).ActiveTasks), "2")
	c.commit(k.Thread, "segments", 13)
	n.expect("the offset of the streams group", c.committed(k.Thread.Group), "13")
}
