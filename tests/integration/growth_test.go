package integration

import (
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/growth"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// costUnits names the elements of requestCost. Allocations are those of both brokers and the client.
var costUnits = [...]string{"file operations", "bytes read", "allocations", "bytes allocated"}

type requestCost [len(costUnits)]uint64

// costMeter counts what the process does. So nothing else may run in it.
type costMeter struct{ operations, bytesRead atomic.Uint64 }

func (m *costMeter) observe(r faultdisk.Read) {
	m.operations.Add(1)
	m.bytesRead.Add(uint64(r.Bytes))
}

func (m *costMeter) total() requestCost {
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return requestCost{m.operations.Load(), m.bytesRead.Load(), s.Mallocs, s.TotalAlloc}
}

func (m *costMeter) compare(small, large func() error) (ofSmall, ofLarge requestCost, err error) {
	rig.AwaitIdle() // the other broker may still apply the metadata that made the cluster large
	if ofSmall, err = m.measure(small); err == nil {
		ofLarge, err = m.measure(large)
	}
	return ofSmall, ofLarge, err
}

// measure returns the least counts of some rounds. Other rounds include a timer's work, or a buffer that has doubled.
func (m *costMeter) measure(send func() error) (least requestCost, _ error) {
	const rounds, perRound = 5, 4
	for round := range rounds {
		before := m.total()
		for range perRound {
			if err := send(); err != nil {
				return least, err
			}
		}
		for i, after := range m.total() {
			if n := (after - before[i]) / perRound; round == 0 || n < least[i] {
				least[i] = n
			}
		}
	}
	return least, nil
}

// Package growth describes the table. To see all cells, run this test with -v.
func TestRequestsCostWhatTheyAskFor(t *testing.T) {
	racetest.Skip(t, "it counts allocations")
	for _, size := range growth.Sizes {
		t.Run(size.Name, func(t *testing.T) {
			rig.RunAlone(t, func(t *testing.T) { checkGrowth(t, size) })
		})
	}
}

func checkGrowth(t *testing.T, size growth.Size) {
	var m costMeter
	start := func() growth.Cluster {
		c := rig.Start(t, rig.Options{Nodes: 2, Properties: growth.Properties()})
		cluster.ObserveReads(c.Cluster, m.observe)
		return growth.Cluster{Dial: c.Dial, Address: c.Addr(1)}
	}
	cells, err := growth.Measure(rig.Context(t), start(), start(), size, m.compare)
	rig.Must(t, err)
	for _, cell := range cells {
		t.Logf("%s: %v, then %v", cell.Request, cell.Small, cell.Large)
		for i, unit := range costUnits {
			if cell.Large[i] > uint64(cell.Limit)*cell.Small[i] {
				t.Errorf("%s costs %d %s with %d %s, and %d with %d times as many", cell.Request,
					cell.Small[i], unit, size.Small, size.Name, cell.Large[i], growth.Factor)
			}
		}
	}
}
