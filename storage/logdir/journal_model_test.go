package logdir

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/journal"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

// makeDurable does what a broker does before it acknowledges the records of logs.
func makeDurable(d *Dir, logs ...*partlog.Log) error {
	var tails []partlog.Tail
	var alone []*partlog.Log
	for _, l := range logs {
		tail, way := l.Tail()
		if way == partlog.ByJournal && d.Journal.Fits(&tail, d.Journal.Room()) && d.Journal.Add(&tail) == nil {
			tails = append(tails, tail)
		} else {
			alone = append(alone, l)
		}
		if way == partlog.ByJournal {
			tail.Release()
		}
	}
	err := d.Journal.Commit()
	for _, tail := range tails {
		if errors.Is(err, journal.ErrNoRoom) {
			alone = append(alone, tail.Log)
		} else if err != nil {
			return err
		} else {
			tail.Confirm()
		}
	}
	for _, l := range alone {
		if err := l.FlushIfDue(); err != nil {
			return err
		}
	}
	return nil
}

func noPause(time.Duration) bool { return true }

// checksums returns the CRC of the batch at each offset, with zeros before `start`. Each batch has one record.
func checksums(l *partlog.Log, start int) ([]uint32, error) {
	sums := make([]uint32, start)
	for off := ids.Offset(start); off < l.EndOffset(); {
		s, err := l.Read(off, 1<<20, l.EndOffset(), true)
		if err != nil {
			return nil, err
		}
		b := make([]byte, s.Len)
		_, err = s.ReadAt(b, 0)
		s.Release()
		for err == nil && len(b) > 0 {
			var v batch.View
			if v, b, err = batch.Next(b); err == nil {
				sums, err = append(sums, v.CRC()), v.Check()
			}
		}
		if off = s.End; err != nil || int(off) != len(sums) {
			return nil, fmt.Errorf("%d batches before offset %d: %w", len(sums), off, err)
		}
	}
	return sums, nil
}

// beforeSyncs calls a function before each sync, where a power cut has the most to take.
type beforeSyncs struct {
	vfs.FS
	call func()
}

type beforeSyncsFile struct {
	vfs.File
	call func()
}

func (f beforeSyncs) OpenFile(name string, flag int) (vfs.File, error) {
	file, err := f.FS.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	return beforeSyncsFile{file, f.call}, nil
}

func (f beforeSyncs) SyncDir(name string) error {
	f.call()
	return f.FS.SyncDir(name)
}

func (f beforeSyncsFile) Sync() error {
	f.call()
	return f.File.Sync()
}

// modelLog is what a log must contain after a crash.
type modelLog struct {
	tp      ids.TopicPartition
	id      ids.TopicID
	log     *partlog.Log
	dir     *Dir
	batches []uint32
	// former are the contents before truncations that a crash may still undo.
	former         [][]uint32
	start, durable int
	isLeaving      bool // its folder is being renamed
}

type journalModel struct {
	t         *testing.T
	rnd       *rand.Rand
	mem       *vfs.Mem
	cfg       partlog.Config
	s         *Set
	logs      []*modelLog
	serial    int
	journaled int // appends that only the journal has made durable
}

func (m *journalModel) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *journalModel) open(fsys vfs.FS) *Set {
	s, err := Open(Options{FS: fsys, Dirs: []string{"/a", "/b"}, Parallel: 1, Random: rand.NewChaCha8([32]byte{byte(m.rnd.Int()), byte(m.rnd.Int()), byte(m.serial)}),
		Env: &partlog.Env{Clock: func() int64 { return 1 }, ProducerExpirationMs: 1 << 40, Random: m.rnd.Int64N}})
	m.must(err)
	if offline := s.OfflineDirs(); len(offline) > 0 {
		m.t.Fatal(s.firstFailure())
	}
	return s
}

// recover opens the log of the model in a Set, and compares them.
func (m *journalModel) recover(s *Set, want *modelLog) (*partlog.Log, *Dir, []uint32) {
	var named *Dir
	if want.dir != nil {
		named, _ = s.DirByPath(want.dir.Path)
	}
	l, d, err := s.OpenPartition(want.tp, want.id, named, &m.cfg)
	m.must(err)
	// A power cut may bring back some of the segments that retention has removed, with gaps between them.
	start := max(int(l.StartOffset()), min(want.start, int(l.EndOffset())))
	got, err := checksums(l, start)
	m.must(err)
	isPrefix := func(of []uint32) bool {
		return len(got) <= len(of) && slices.Equal(got[start:], of[start:len(got)])
	}
	isEmpty := start == len(got) && want.durable <= want.start
	if !isEmpty && (start > want.start || len(got) < want.durable || !isPrefix(want.batches) && !slices.ContainsFunc(want.former, isPrefix)) {
		m.t.Fatalf("%v: offsets %d to %d were durable, and it has %d to %d:\n%x\n%x",
			want.tp, want.start, want.durable, start, len(got), want.batches, got)
	}
	return l, d, got
}

func (m *journalModel) powerCut() *vfs.Mem {
	return m.mem.CrashClone([]float64{0, 0.5, 1}[m.rnd.IntN(3)], m.rnd)
}

// inspect checks what a power cut would leave now.
func (m *journalModel) inspect() {
	s := m.open(m.powerCut())
	defer s.CloseUnclean()
	for _, want := range m.logs {
		if !want.isLeaving {
			m.recover(s, want)
		}
	}
}

func (m *journalModel) start() {
	// A second power cut during the recovery of a log may turn records that were never durable into a hole.
	recovers := false
	m.s = m.open(beforeSyncs{m.mem, func() {
		if m.rnd.IntN(8) == 0 && !recovers {
			m.inspect()
		}
	}})
	recovers = true
	defer func() { recovers = false }()
	for _, l := range m.logs {
		var got []uint32
		l.log, l.dir, got = m.recover(m.s, l)
		l.start = max(int(l.log.StartOffset()), min(l.start, len(got)))
		l.former = append(l.former, l.batches)
		l.batches, l.durable = got, min(l.durable, len(got))
	}
}

func (m *journalModel) append(l *modelLog) {
	m.serial++
	size := 20 // batches of the same size can take each other's places
	if m.rnd.IntN(3) == 0 {
		size = m.rnd.IntN(3000)
	}
	b := batch.NewBuilder(batch.Options{})
	b.Append(1, fmt.Appendf(nil, "%06d", m.serial), make([]byte, size), nil)
	v, err := b.Bytes()
	m.must(err)
	l.batches = append(l.batches[:len(l.batches):len(l.batches)], batch.View(v).CRC())
	_, err = l.log.AppendAsLeader(v, 1, partlog.Coordinator, 1, nil)
	m.must(err)
	l.former = nil
}

func (m *journalModel) acknowledge(d *Dir) {
	var logs []*partlog.Log
	for _, l := range m.logs {
		if l.dir == d {
			logs = append(logs, l.log)
			if l.log.Way() == partlog.ByJournal {
				m.journaled++
			}
		}
	}
	m.must(makeDurable(d, logs...))
	for _, l := range m.logs {
		durable, due := l.log.SyncDue()
		if l.durable = max(l.durable, int(durable)); due && l.dir == d {
			m.t.Fatalf("%v is durable only before offset %d", l.tp, durable)
		}
	}
}

func (m *journalModel) truncate(l *modelLog) {
	to := max(len(l.batches)-1-m.rnd.IntN(4), l.start)
	l.former = append(l.former, l.batches)
	l.batches, l.durable = l.batches[:to], min(l.durable, to)
	m.must(l.log.TruncateTo(ids.Offset(to)))
	if m.rnd.IntN(2) == 0 {
		m.must(l.log.SyncTruncation())
	}
}

func (m *journalModel) expire(l *modelLog) {
	l.start = max(l.start, l.durable-m.rnd.IntN(3))
	_, err := l.log.AdvanceStartOffset(ids.Offset(l.start))
	m.must(err)
	_, err = l.log.ApplyRetention(1, ids.Offset(l.durable))
	m.must(err)
}

// recreate keeps the topic id in half of the cases, as when a replica is reassigned and returns.
func (m *journalModel) recreate(l *modelLog) {
	l.isLeaving = true
	m.s.RemovePartition(l.tp, retired.Evidence{Why: deletion.Reassigned, Topic: l.id, Before: retired.AnyEpoch})
	m.must(m.s.Retired.Finish())
	*l = modelLog{tp: l.tp, id: ids.TopicID{l.id[0] + byte(m.rnd.IntN(2)), 1}, dir: l.dir, isLeaving: true}
	var err error
	l.log, l.dir, err = m.s.OpenPartition(l.tp, l.id, l.dir, &m.cfg)
	m.must(err)
	l.isLeaving = false
}

func (m *journalModel) move(l *modelLog) {
	if l.start > 0 || l.log.EndOffset() == 0 {
		return
	}
	to := m.s.AllDirs()[0]
	if to == l.dir {
		to = m.s.AllDirs()[1]
	}
	m.must((&node{s: m.s, cfg: m.cfg}).copyAll(l.tp, l.id, to))
	var err error
	l.log, l.dir, err = m.s.Promote(l.tp)
	m.must(err)
}

func (m *journalModel) restart() {
	switch m.rnd.IntN(3) {
	case 0:
		m.must(m.s.Close(1, nil))
	case 1:
		m.s.CloseUnclean()
	default:
		m.s.CloseUnclean()
		m.mem = m.powerCut()
	}
	m.start()
}

func (m *journalModel) step() {
	l := m.logs[m.rnd.IntN(len(m.logs))]
	switch n := m.rnd.IntN(100); {
	case n < 45:
		m.append(l)
	case n < 75:
		m.acknowledge(l.dir)
	case n < 81:
		m.truncate(l)
	case n < 84:
		m.must(l.log.Roll())
	case n < 86:
		m.must(errors.Join(l.log.Flush(), m.s.SaveCheckpoints(nil)))
	case n < 88:
		m.expire(l)
	case n < 91:
		l.dir.Journal.Checkpoint(noPause)
	case n < 93:
		m.recreate(l)
	case n < 95:
		m.move(l)
	case n < 97:
		m.mem.WriteBack(0.5, m.rnd)
	default:
		m.restart()
	}
}

// After a power cut at any moment, each log has all batches that were durable, and no removed batch in the place of a later one.
func TestJournalModel(t *testing.T) {
	journaled := 0
	for seed := range testseed.Count[uint64](40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &journalModel{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), mem: vfs.NewMem(), cfg: partlog.DefaultConfig()}
			m.cfg.Sync, m.cfg.SegmentBytes = true, 20_000
			if seed%2 == 0 {
				m.mem = m.mem.WithRules(vfs.APFS) // which cannot sync a whole file system
			}
			if seed%3 == 0 {
				m.mem.SetCapacity(2 << 20) // so that the journal fills
			}
			newNode(t, m.mem, "/a", "/b").s.CloseUnclean()
			for i := range 3 {
				m.logs = append(m.logs, &modelLog{tp: numbered(i), id: id1})
			}
			m.start()
			for range 150 {
				m.step()
				if m.rnd.IntN(4) == 0 {
					m.inspect()
				}
			}
			m.s.CloseUnclean()
			journaled += m.journaled
		})
	}
	if journaled == 0 {
		t.Error("no append has used the journal")
	}
}
