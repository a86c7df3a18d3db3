package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// machines has the disks of a cluster. Each broker has the directories 0 to 3, some of them on the same volume.
type machines struct {
	Cluster
	volumeOf map[int32][]*Dir         // by directory
	dirOf    map[int32]map[Key]string // by broker
}

func (m *machines) volume(broker int32, dir string) *Dir { return m.volumeOf[broker][dir[0]-'0'] }

func randomMachines(r *rand.Rand) *machines {
	s := shape{old: 2 + r.IntN(4), added: r.IntN(2), factor: 1 + r.IntN(2), partitions: 5 + r.IntN(100), size: func() int64 { return gib + r.Int64N(9*gib) }}
	m := &machines{s.cluster(r), map[int32][]*Dir{}, map[int32]map[Key]string{}}
	for _, b := range m.Brokers {
		volumes := []*Dir{{Volume: fmt.Sprint(b.ID, "a")}, {Volume: fmt.Sprint(b.ID, "b")}, {Volume: fmt.Sprint(b.ID, "c")}}
		m.volumeOf[b.ID], m.dirOf[b.ID] = append(volumes, volumes[r.IntN(3)]), map[Key]string{}
		for _, p := range m.Partitions {
			if dir := fmt.Sprint(r.IntN(1 + r.IntN(4))); slices.Contains(p.Replicas, b.ID) {
				m.dirOf[b.ID][Key{p.Topic, p.Index}] = dir
				m.volume(b.ID, dir).Capacity += p.Size
			}
		}
		for _, v := range volumes {
			v.Free = r.Int64N(1 + r.Int64N(400*gib))
			v.Capacity += v.Free + r.Int64N(20*gib)
		}
	}
	if r.IntN(3) == 0 {
		m.Brokers[0].State = Draining
	}
	return m
}

func (m *machines) plan() Plan {
	for i := range m.Brokers {
		b, d := &m.Brokers[i], LogDirs{Logs: map[Key]Log{}}
		for j, v := range m.volumeOf[b.ID] {
			d.Dirs = append(d.Dirs, Dir{Path: fmt.Sprint(j), Disk: v.Disk, Volume: v.Volume})
		}
		for _, p := range m.Partitions {
			if k := (Key{p.Topic, p.Index}); slices.Contains(p.Replicas, b.ID) {
				d.Logs[k] = Log{Dir: m.dirOf[b.ID][k], Size: p.Size}
			}
		}
		b.LogDirs, b.Capacity, b.Free = d, d.Space().Capacity, d.Space().Free
	}
	return Make(m.Cluster, Goals{Even: true})
}

// run lets all replicas arrive before any leaves.
func (m *machines) run(t *testing.T, plan Plan) {
	arrivals := slices.Clone(plan.DiskMoves)
	for _, move := range plan.Moves {
		if arrivals = append(arrivals, move.Places...); len(move.Places) != len(move.added()) {
			t.Errorf("a replica has no directory: %+v", move)
		}
	}
	for _, a := range arrivals {
		v := m.volume(a.Broker, a.To)
		if v.Free -= a.Bytes; v.over(ceilingPercent) || a.From != "" && v == m.volume(a.Broker, a.From) {
			t.Errorf("%+v fills %+v, or stays on it", a, v)
		}
		m.dirOf[a.Broker][a.Key] = a.To
	}
	for _, a := range plan.DiskMoves {
		m.volume(a.Broker, a.From).Free += a.Bytes
	}
	for _, move := range plan.Moves {
		for _, id := range move.From {
			if log := m.Brokers[id].LogDirs.Logs[Key{move.Topic, move.Partition}]; !slices.Contains(move.To, id) {
				m.volume(id, log.Dir).Free += log.Size
			}
		}
	}
	m.Cluster = after(m.Cluster, plan)
}

func TestPlansFillNoDiskAndComeToRest(t *testing.T) {
	t.Parallel()
	diskMoves, later := 0, uint64(0)
	for seed := range *seeds {
		m := randomMachines(rand.New(rand.NewPCG(seed, 3)))
		for round := 0; ; round++ {
			plan := m.plan()
			if len(plan.Moves)+len(plan.DiskMoves) == 0 {
				break
			}
			if m.run(t, plan); round > 3 || t.Failed() {
				t.Fatalf("seed %d, round %d: %+v", seed, round, plan)
			}
			diskMoves, later = diskMoves+len(plan.DiskMoves), later+uint64(one(round == 1))
		}
	}
	t.Logf("%d moves between disks; %d of %d clusters need a second plan", diskMoves, later, *seeds)
	if diskMoves < int(*seeds) || later > *seeds/3 {
		t.Fail()
	}
}
