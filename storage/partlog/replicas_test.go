package partlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// replicas are the logs of a partition on several brokers. A follower fetches with the
// epoch of its last record, and the leader returns records or the point at which the
// logs diverge (KIP-595, KIP-279).
type replicas struct {
	t         *testing.T
	r         *rand.Rand
	cfg       Config
	fs        []*vfs.Mem
	logs      []*Log
	leader    int
	epoch     ids.LeaderEpoch
	committed ids.Offset // all replicas have the records before this offset
	id        int64
	sequence  map[int64]int32
	open      map[int64]bool // producers with an open transaction
	name      string
}

func newReplicas(t *testing.T, seed uint64) *replicas {
	w := &replicas{t: t, r: rand.New(rand.NewPCG(seed, 5)), cfg: DefaultConfig(), epoch: 1, name: fmt.Sprintf("seed %d", seed),
		sequence: map[int64]int32{}, open: map[int64]bool{}}
	w.cfg.SegmentBytes = []int32{1000, 3000, 1 << 20}[w.r.IntN(3)]
	w.cfg.IndexIntervalBytes = []int32{1, 300, 4096}[w.r.IntN(3)]
	for range 3 {
		fs := vfs.NewMem()
		w.fs = append(w.fs, fs)
		w.must(errors.Join(fs.MkdirAll("/data"), fs.SyncDir("/")))
		w.logs = append(w.logs, mustOpen(t, testOptions(fs, quietEnv(), &w.cfg)))
	}
	w.configure()
	w.must(w.logs[0].AssignEpochStart(1, 0))
	return w
}

// configure gives followers smaller segments than the leader, as if segment.bytes had been lowered
// after larger batches were stored.
func (w *replicas) configure() {
	smaller := w.cfg
	smaller.SegmentBytes /= 4
	for i, l := range w.logs {
		if l.SetConfig(&smaller); i == w.leader {
			l.SetConfig(&w.cfg)
		}
	}
}

func (w *replicas) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("%s: %v", w.name, err)
	}
}

func (w *replicas) step() {
	switch n := w.r.IntN(100); {
	case n < 35:
		w.write()
	case n < 75:
		w.fetch(w.r.IntN(len(w.logs)))
	case n < 82:
		w.elect()
	case n < 86:
		w.deleteRecords()
	case n < 90:
		w.restart(w.r.IntN(len(w.logs)))
	case n < 94:
		w.must(w.logs[w.r.IntN(len(w.logs))].Roll())
	case n < 97:
		w.must(w.logs[w.r.IntN(len(w.logs))].Flush())
	default:
		_, err := w.logs[w.r.IntN(len(w.logs))].CloseIdle(testNow+1e6, 1)
		w.must(err)
	}
}

// write appends a plain batch, a transactional batch or a marker on the leader.
func (w *replicas) write() {
	w.id++
	l, pid := w.logs[w.leader], int64(1+w.r.IntN(3))
	if w.open[pid] && w.r.IntN(3) == 0 {
		_, err := l.AppendAsLeader(txnEnd(pid, 0, w.r.IntN(2) == 0, 1), w.epoch, Coordinator, testNow, nil)
		w.must(err)
		w.open[pid] = false
		return
	}
	o, n := batch.Options{}, 1+w.r.IntN(4)
	if w.r.IntN(3) > 0 {
		o.Producer, o.Transactional = &batch.Producer{ID: pid, Sequence: w.sequence[pid]}, true
	}
	_, err := l.AppendAsLeader(makeBatch(n, testNow+int64(w.r.IntN(1000)), 1+w.r.IntN(200), w.id, o), w.epoch, Client, testNow, nil)
	w.must(err)
	if o.Producer != nil {
		w.open[pid] = true
		w.sequence[pid] += int32(n)
	}
}

// fetch runs one fetch of a follower. It reports whether the follower has caught up.
func (w *replicas) fetch(i int) (caughtUp bool) {
	if i == w.leader {
		return true
	}
	from, to := w.logs[w.leader], w.logs[i]
	at := to.EndOffsetAndEpoch()
	if at.Offset < from.StartOffset() || at.Offset > from.EndOffset() && at.Epoch < 0 {
		w.must(to.TruncateFullyAndStartAt(from.StartOffset()))
		return false
	}
	if at.Epoch >= 0 {
		end := from.EndOffsetForEpoch(at.Epoch)
		if end.Epoch < 0 || end.Epoch < at.Epoch || end.Offset < at.Offset {
			w.truncate(to, end)
			return false
		}
	}
	s, err := from.Read(at.Offset, 1+w.r.IntN(2000), from.EndOffset(), true)
	w.must(err)
	b := make([]byte, s.Len)
	if s.Len > 0 {
		_, err = s.ReadAt(b, 0)
		w.must(err)
	}
	s.Release()
	info, err := to.AppendAsFollower(b[:len(b)-w.r.IntN(2)*w.r.IntN(len(b)+1)], w.epoch) // sometimes the last batch is incomplete
	w.must(err)
	if info.Bytes > 0 && info.FirstOffset > at.Offset && info.FirstOffset != at.Offset {
		w.t.Fatalf("%s: follower at %d got %d", w.name, at.Offset, info.FirstOffset)
	}
	if start := min(from.StartOffset(), to.EndOffset()); start > to.StartOffset() {
		_, err = to.AdvanceStartOffset(start)
		w.must(err)
	}
	w.commit()
	return to.EndOffset() == from.EndOffset()
}

func (w *replicas) truncate(to *Log, leader ids.OffsetAndEpoch) {
	cut := min(leader.Offset, to.EndOffset())
	if leader.Epoch < 0 { // the leader does not know such an old epoch, so only committed records can be kept
		cut = w.committed
	} else if own := to.EndOffsetForEpoch(leader.Epoch); own.Offset != ids.NoOffset && own.Epoch != ids.NoEpoch {
		cut = min(cut, own.Offset)
	}
	if cut < w.committed {
		w.t.Fatalf("%s: truncation to %d, committed are %d (leader %+v)", w.name, cut, w.committed, leader)
	}
	w.must(to.TruncateTo(cut))
}

func (w *replicas) commit() {
	least := w.logs[0].EndOffset()
	for _, l := range w.logs {
		least = min(least, l.EndOffset())
	}
	// Records are committed if all replicas have them in the same epoch.
	for _, l := range w.logs {
		for least > w.committed {
			a, _ := l.EpochForOffset(least - 1)
			b, _ := w.logs[w.leader].EpochForOffset(least - 1)
			if a == b {
				break
			}
			least--
		}
	}
	if least <= w.committed {
		return
	}
	w.committed = least
	for _, l := range w.logs {
		l.SetHighWatermark(least)
	}
}

// elect elects another leader. Some leaders write nothing before the next election
// (KAFKA-10706).
func (w *replicas) elect() {
	for range 1 + w.r.IntN(3) {
		w.leader = w.r.IntN(len(w.logs))
		w.epoch += 1 + ids.LeaderEpoch(w.r.IntN(2))
		w.must(w.logs[w.leader].AssignEpochStart(w.epoch, w.logs[w.leader].EndOffset()))
	}
	w.configure()
	w.sequence, w.open = map[int64]int32{}, map[int64]bool{}
	state, err := w.logs[w.leader].ActiveProducers()
	w.must(err)
	for _, p := range state {
		w.sequence[p.ProducerID], w.open[p.ProducerID] = p.LastSequence+1, p.CurrentTxnStartOffset >= 0
	}
}

func (w *replicas) deleteRecords() {
	l, to := w.logs[w.leader], w.committed
	if first, ok := l.FirstUnstableOffset(); ok {
		to = min(to, first) // a follower that begins at the new start offset could not know where an open transaction began
	}
	if to <= l.StartOffset() {
		return
	}
	_, err := l.AdvanceStartOffset(l.StartOffset() + ids.Offset(w.r.Int64N(int64(to-l.StartOffset())+1)))
	w.must(err)
	_, err = l.ApplyRetention(testNow, w.committed)
	w.must(err)
}

func (w *replicas) restart(i int) {
	clean := w.r.IntN(2) == 0
	w.must(w.logs[i].Close(clean))
	if !clean && w.logs[i].RecoveryPoint() >= w.committed { // a power cut must not remove committed records
		w.fs[i] = w.fs[i].CrashClone([]float64{0, 0.5, 1}[w.r.IntN(3)], w.r)
	}
	o := testOptions(w.fs[i], quietEnv(), &w.cfg)
	o.CleanShutdown, o.RecoveryPoint, o.LogStartOffset = clean, w.logs[i].RecoveryPoint(), w.logs[i].StartOffset()
	w.logs[i] = mustOpen(w.t, o)
	w.logs[i].SetHighWatermark(w.committed)
	if i == w.leader {
		w.elect() // the leader has restarted, which ends its epoch
	}
}

// TestReplicasAreAlike runs random writes, fetches, elections, deletions and restarts.
// Followers that have caught up must have their leader's batches, leader epochs,
// producer state and aborted transactions.
func TestReplicasAreAlike(t *testing.T) {
	t.Parallel()
	seeds(t, 300, func(t *testing.T, seed uint64) {
		w := newReplicas(t, seed)
		for range 10 {
			for range 20 {
				w.step()
			}
			w.write() // so that the leader's epoch has a record
			for i := range w.logs {
				for rounds := 0; !w.fetch(i); rounds++ {
					if rounds > 10_000 {
						t.Fatalf("%s: replica %d does not catch up", w.name, i)
					}
				}
			}
			for i := range w.logs {
				w.compare(i)
			}
		}
	})
}

func (w *replicas) compare(i int) {
	w.t.Helper()
	a, b := w.logs[w.leader], w.logs[i]
	start := max(a.StartOffset(), b.StartOffset())
	if !bytes.Equal(readAll(w.t, a, start, 5000), readAll(w.t, b, start, 3000)) {
		w.t.Fatalf("%s: replica %d has other bytes", w.name, i)
	}
	ea, eb := *a.epochs, *b.epochs
	ea.TruncateStart(start)
	eb.TruncateStart(start)
	if !slices.Equal(ea.Entries(), eb.Entries()) {
		w.t.Fatalf("%s: leader epochs %v, replica %d has %v", w.name, ea.Entries(), i, eb.Entries())
	}
	ua, oka := a.FirstUnstableOffset()
	ub, okb := b.FirstUnstableOffset()
	if ta, tb := w.readCommitted(a, start), w.readCommitted(b, start); !slices.Equal(ta, tb) || ua != ub || oka != okb {
		w.t.Fatalf("%s: committed %v, first unstable %d %v; replica %d has %v, %d %v", w.name, ta, ua, oka, i, tb, ub, okb)
	}
	if pa, pb := w.producersFrom(a, start), w.producersFrom(b, start); !slices.Equal(pa, pb) {
		w.t.Fatalf("%s: producers\n%+v, replica %d has\n%+v", w.name, pa, i, pb)
	}
}

// readCommitted returns the base offsets of the batches that a read_committed consumer
// delivers.
func (w *replicas) readCommitted(l *Log, start ids.Offset) (bases []ids.Offset) {
	txns, err := l.AbortedTxns(nil, start, l.EndOffset())
	w.must(err)
	slices.SortFunc(txns, func(a, b AbortedTxn) int { return int(a.FirstOffset - b.FirstOffset) })
	aborted := map[int64]bool{}
	for rest := readAll(w.t, l, start, 1<<20); len(rest) > 0; {
		v, tail, err := batch.Next(rest)
		w.must(err)
		for ; len(txns) > 0 && txns[0].FirstOffset <= v.LastOffset(); txns = txns[1:] {
			aborted[txns[0].ProducerID] = true
		}
		switch {
		case v.IsControl():
			aborted[v.ProducerID()] = false
		case !v.IsTransactional() || !aborted[v.ProducerID()]:
			bases = append(bases, v.BaseOffset())
		}
		rest = tail
	}
	return bases
}

// producersFrom returns the producers that have written at or after an offset.
func (w *replicas) producersFrom(l *Log, start ids.Offset) []producers.Info {
	_, err := l.ActiveProducers() // loads the state
	w.must(err)
	all := slices.DeleteFunc(l.producers.state.All(), func(p producers.Info) bool { return p.LastOffset < start })
	for i := range all {
		all[i].CoordinatorEpoch = 0 // not compared: the marker with this epoch may be before the log start offset
	}
	return all
}
