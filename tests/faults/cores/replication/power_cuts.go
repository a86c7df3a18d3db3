package replication

import (
	"math/rand/v2"

	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A power cut loses unsynced appends, and undoes unsynced truncations, renames and removals. One invariant holds for
// every topic: a log may be shorter after a power cut, but has no other batch at an offset than before. The replica has
// acknowledged the batch that it had there, and an unclean recovery takes its log for a prefix of what it has
// acknowledged.

// writeBack lets the kernel of a broker write a part of its dirty files. Brokers rarely sync, so a power cut would
// otherwise leave empty logs, in which no removed batch can return.
func (s *simulation) writeBack(n *node) {
	s.hit(WriteBack)
	n.disk.WriteBack(oneOf(s, 0.5, 1), rand.New(rand.NewPCG(s.rnd.Uint64(), 0)))
}

// keepsTruncations compares the logs of a running broker with those on the disk that a power cut leaves.
func (c *checker) keepsTruncations(n *node, disk *vfs.Mem) {
	if n.damaged || n.failing {
		return // the logs may be unreadable
	}
	c.eachRecoveredLog(n, disk, func(before, after *partlog.Log) {
		from := max(before.LocalStartOffset(), after.LocalStartOffset())
		to := min(before.EndOffset(), after.EndOffset())
		had, has := mustReadBatches(n, before, from, to), mustReadBatches(n, after, from, to)
		for i := range min(len(had), len(has)) {
			if had[i] != has[i] {
				fail("broker %d, %v: a power cut brings back batch %+v in the place of %+v",
					n.id, before.TP(), has[i], had[i])
			}
		}
	})
}

// eachRecoveredLog recovers a copy of a disk without its unsynced data. It calls f with each open log of a running
// broker, and with the same log in the copy.
func (c *checker) eachRecoveredLog(n *node, disk *vfs.Mem, f func(before, after *partlog.Log)) {
	env := &partlog.Env{Clock: n.wall, ProducerExpirationMs: 1 << 40, MaxTxnTimeoutMs: 900_000,
		Random: func(int64) int64 { return 0 }}
	logs, err := logdir.Open(logdir.Options{FS: disk.CrashClone(0, rand.New(rand.NewPCG(0, 0))),
		Dirs: []string{"/data"}, Env: env, ClusterID: "sim", NodeID: n.id, Parallel: 1})
	if err != nil {
		fail("broker %d after a power cut: %v", n.id, err)
	}
	defer logs.CloseUnclean()
	for _, tp := range c.s.plan.partitions() {
		before, _, open := n.logs.Partition(tp)
		if !open {
			continue
		}
		after, _, err := logs.OpenPartition(tp, before.TopicID(), nil, before.Config())
		if err != nil {
			fail("broker %d, %v after a power cut: %v", n.id, tp, err)
		}
		f(before, after)
	}
}
