package backup

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

const modelLogs, modelProducer = 3, 7

// entry is a record or a commit marker.
type entry struct {
	transaction int
	epoch       int16
	isMarker    bool
}

// modelCluster has one producer, which writes between any two steps of a run. Its markers can be far apart.
type modelCluster struct {
	rnd        *rand.Rand
	endsEpochs bool
	logs       [modelLogs][]entry

	transaction  int
	unmarked     []int // the logs of the present transaction
	isCommitting bool
}

func (m *modelCluster) step() {
	e := entry{transaction: m.transaction}
	if m.endsEpochs {
		e.epoch = int16(m.transaction)
	}
	switch {
	case m.isCommitting:
		e.isMarker = true
		if m.endsEpochs {
			e.epoch++
		}
		m.logs[m.unmarked[0]] = append(m.logs[m.unmarked[0]], e)
		m.unmarked = m.unmarked[1:]
		if len(m.unmarked) == 0 {
			m.isCommitting = false
			m.transaction++
		}
	case len(m.unmarked) > 0 && m.rnd.IntN(4) == 0:
		m.isCommitting = true
	default:
		log := m.rnd.IntN(modelLogs)
		m.logs[log] = append(m.logs[log], e)
		if !slices.Contains(m.unmarked, log) {
			m.unmarked = append(m.unmarked, log)
		}
	}
}

func (m *modelCluster) mayWrite() {
	for m.rnd.IntN(3) == 0 {
		m.step()
	}
}

func (m *modelCluster) listEnds() map[logID]int64 {
	ends := map[logID]int64{}
	for _, log := range m.rnd.Perm(modelLogs) {
		m.mayWrite()
		ends[logID{partition: int32(log)}] = int64(len(m.logs[log]))
	}
	m.mayWrite()
	return ends
}

// read waits for open transactions, as a read_committed fetch does.
func (m *modelCluster) read(t *testing.T, into *transactions, from, to map[logID]int64) {
	for log, end := range to {
		for offset := from[log]; offset < end; offset++ {
			e := m.logs[log.partition][offset]
			for e.transaction == m.transaction && slices.Contains(m.unmarked, int(log.partition)) {
				m.step()
			}
			var b batch.Builder
			b.Reset(batch.Options{BaseOffset: ids.Offset(offset), Producer: &batch.Producer{ID: modelProducer, Epoch: e.epoch},
				Transactional: true, Control: e.isMarker})
			b.Append(0, nil, nil, nil)
			v, err := b.Bytes()
			if err != nil {
				t.Fatal(err)
			}
			into.add(log, logread.Batch{View: v, Hidden: e.isMarker})
		}
	}
}

func TestBoundarySplitsNoTransaction(t *testing.T) {
	seed, decided := testseed.Get(), map[bool]int{}
	const cases = 2000
	for i := range uint64(cases) {
		m := &modelCluster{rnd: rand.New(rand.NewPCG(seed, i)), endsEpochs: i%2 == 0}
		for range m.rnd.IntN(20) {
			m.step()
		}
		seen, first := &transactions{producers: map[int64]*producerParts{}}, m.listEnds()
		m.read(t, seen, nil, first)
		seen.requireAll()
		for range 1 + m.rnd.IntN(5) {
			at := probe{before: m.listEnds()}
			at.notCommitting = map[int64]bool{modelProducer: !m.isCommitting && i%3 > 0}
			at.after = m.listEnds()
			seen.probes = append(seen.probes, at)
		}
		last := seen.probes[len(seen.probes)-1].after
		m.read(t, seen, first, last)
		leftOut, undecided := seen.cut()
		if len(undecided) > 0 {
			continue
		}
		decided[m.endsEpochs]++
		for present := m.transaction; m.transaction == present; {
			m.step()
		}
		if split := m.findSplit(first, last, leftOut); split >= 0 {
			t.Fatalf("seed %d, case %d: transaction %d is split or lost: %v, %v, %v", seed, i, split, m.logs, seen.probes, leftOut)
		}
	}
	if decided[true] != cases/2 || decided[false] < cases/8 {
		t.Errorf("seed %d: too few boundaries: %v", seed, decided)
	}
}

// findSplit returns a transaction that lacks a record although another one is restored or precedes the first ends, or -1.
func (m *modelCluster) findSplit(first, last map[logID]int64, leftOut map[logID][]archive.LeftOut) int {
	isNeeded, lacksRecord := map[int]bool{}, map[int]bool{}
	for log, end := range last {
		for _, l := range leftOut[log] {
			end = l.From
		}
		for offset, e := range m.logs[log.partition] {
			if e.isMarker {
				continue
			}
			isNeeded[e.transaction] = isNeeded[e.transaction] || int64(offset) < max(end, first[log])
			lacksRecord[e.transaction] = lacksRecord[e.transaction] || int64(offset) >= end
			if isNeeded[e.transaction] && lacksRecord[e.transaction] {
				return e.transaction
			}
		}
	}
	return -1
}
