package moves

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/balance"
)

func TestRate(t *testing.T) {
	for text, want := range map[string]Rate{"50MB": 50e6, "50mb/s": 50e6, "1.5GiB": 3 << 29, "800k": 800e3, "2000": 2000, "none": 0,
		"50": -1, "0": -1, "-5MB": -1, "100Mb": -1, "fast": -1, "": -1, "99999999999GB": -1} {
		got := Rate(-1)
		if err := got.Set(text); got != want || (err != nil) != (want < 0) {
			t.Errorf("%q: %d and %v, want %d", text, got, err, want)
		}
	}
}

func TestFilesThatAwaitDeletionCountAsFree(t *testing.T) {
	const gb = 1 << 30
	survey := func(logs, otherFree int64) *Survey {
		return &Survey{State: &State{Live: []int32{1, 2}}, Registry: Registry{Racks: map[int32]string{1: "", 2: ""}}, Disks: map[int32]balance.LogDirs{
			1: {Dirs: []balance.Dir{{Path: "d", Disk: balance.Disk{Capacity: 100 * gb, Free: 10 * gb}, Bytes: logs * gb}}, Logs: map[balance.Key]balance.Log{}},
			2: {Dirs: []balance.Dir{{Disk: balance.Disk{Capacity: 100 * gb, Free: otherFree * gb}}}}}}
	}
	for otherFree, want := range map[int64]string{50: "", 10: "share a volume that is 90 % full"} {
		earlier, later := survey(90, otherFree), survey(70, otherFree)
		earlier.Disks[1].Logs[balance.Key{Topic: "t"}] = balance.Log{Dir: "d", Size: 20 * gb}
		later.Disks[1].ExpectFreeSpace(earlier.Disks[1])
		_, plan := new(Job).plan(later)
		if got := strings.Join(plan.Warnings, ""); later.Disks[1].Dirs[0].Freeing != 20*gb || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%+v gives the warnings %q, want %q", later.Disks[1], got, want)
		}
	}
}

// surveyOfMove has the live brokers 1 to 4, the fenced broker 5, and one partition, which is moving.
func surveyOfMove(r Reassignment, m Running) *Survey {
	k := Key{"t", 0}
	m.Move = r.Move(k)
	v := &Survey{running: []Running{m}, Disks: map[int32]balance.LogDirs{}, Registry: Registry{Racks: map[int32]string{5: ""}, Complete: true},
		State: &State{Live: []int32{1, 2, 3, 4}, Moving: map[Key]Reassignment{k: r}, Partitions: map[Key]Partition{k: {Leader: 1, Replicas: r.Replicas, InSync: []int32{1}}}}}
	for _, id := range v.Live {
		v.Racks[id], v.Disks[id] = "", balance.LogDirs{Logs: map[balance.Key]balance.Log{balance.Key(k): {Dir: "d"}}}
	}
	return v
}

func TestMovesInTheWayAreCancelled(t *testing.T) {
	from2To := func(id int32) Reassignment { return Reassignment{[]int32{1, id, 2}, []int32{id}, []int32{2}} }
	drain := func(ids ...int32) Job { return Job{Drain: ids} }
	for name, c := range map[string]struct {
		job                      Job
		move                     Reassignment
		by                       Running
		cancels, moves, obstacle int
	}{
		"to a drained dead broker":          {drain(5), from2To(5), Running{}, 1, 0, 0},
		"to a drained live broker":          {drain(3), from2To(3), Running{}, 1, 0, 0},
		"from a drained broker":             {drain(2), from2To(3), Running{}, 0, 0, 0},
		"a command's, to a dead broker":     {drain(2), from2To(5), Running{ByCommand: true}, 1, 1, 0},
		"the balancer's, to a dead broker":  {drain(2), from2To(5), Running{ByBalancer: true}, 1, 1, 0},
		"another tool's, to a dead broker":  {drain(2), from2To(5), Running{}, 0, 0, 0},
		"of no concern":                     {drain(4), from2To(5), Running{ByCommand: true}, 0, 0, 0},
		"a balance, and the balancer's":     {Job{}, from2To(5), Running{ByBalancer: true}, 0, 0, 0},
		"waits for a dead one that stays":   {drain(5), Reassignment{[]int32{1, 5, 2}, nil, []int32{2}}, Running{}, 1, 1, 0},
		"ends without the dead one":         {drain(5), Reassignment{[]int32{1, 5, 3}, []int32{3}, nil}, Running{}, 0, 0, 0},
		"hides that a drain cannot succeed": {drain(1, 2, 4), from2To(3), Running{}, 0, 0, 1},
	} {
		p := c.job.propose(surveyOfMove(c.move, c.by))
		if obstacles := c.job.lastingObstacles(p); len(p.cancel) != c.cancels || len(p.Moves) != c.moves || len(obstacles) != c.obstacle {
			t.Errorf("%s: cancels %+v, moves %+v, obstacles %+v", name, p.cancel, p.Moves, obstacles)
		}
	}
}

func TestConclusionNamesOnlyTheStepsThatAreLeft(t *testing.T) {
	for want, drain := range map[string][]int32{
		"Broker 4 is empty. To remove it, stop it and run 'gregor cluster unregister 4'.": {4},
		"Broker 5 is empty. To remove it, run 'gregor cluster unregister 5'.":             {5},
		"Broker 6 is empty.": {6},
		"Brokers 4, 5, 6 are empty. To remove them, stop 4 and run 'gregor cluster unregister 4 5'.": {4, 5, 6},
	} {
		if got := (&Job{Drain: drain}).conclusion(surveyOfMove(Reassignment{}, Running{})); got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

func TestProducersAreBlamedOnlyIfThePartitionGrows(t *testing.T) {
	a := &active{total: 100}
	for total, want := range map[int64]bool{100: false, 101: true} {
		if got := a.whySlow(Progress{Total: total}); strings.Contains(got, "producers") != want {
			t.Errorf("%d bytes: %s", total, got)
		}
	}
}

func TestPartitionThatMovesTwiceCountsTwice(t *testing.T) {
	r := &run{out: unwatched{}, moved: map[Key]bool{}}
	for _, to := range [][]int32{{2}, {3}} {
		r.hasEnded(newActive(Running{Move: balance.Move{To: to}, ByCommand: true}, [16]byte{}), &State{Partitions: map[Key]Partition{{}: {Replicas: to, InSync: to}}})
	}
	if r.finished != 2 {
		t.Errorf("%d moves have finished", r.finished)
	}
}

// The controller no longer lists the move, and the broker has not yet learnt why.
func TestCancelledMoveDoesNotCountAsFinished(t *testing.T) {
	r := &run{s: &Session{via: 1}, out: unwatched{}, moved: map[Key]bool{}}
	a := newActive(Running{Move: balance.Move{From: []int32{2}, To: []int32{2, 1}}, ByCommand: true}, [16]byte{})
	a.seenBy = 1
	shows := func(replicas ...int32) *State {
		return &State{Partitions: map[Key]Partition{{}: {Replicas: replicas, InSync: []int32{2}}}}
	}
	if ended, _ := r.hasEnded(a, shows(2, 1)); ended {
		t.Error("the move has ended although its new replica is not in sync")
	}
	if ended, changed := r.hasEnded(a, shows(2)); !ended || !changed || r.finished > 0 {
		t.Errorf("ended %v, changed %v, finished %d", ended, changed, r.finished)
	}
}

func TestReplicaOutOfSyncNeedsASecondLook(t *testing.T) {
	look := func(earlier *Survey, replicas ...int32) *Survey {
		v := surveyOfMove(Reassignment{Replicas: replicas}, Running{})
		v.Moving, v.earlier = nil, earlier
		return v
	}
	first := look(nil, 1, 2)
	if first.isConsistent() || look(first, 1, 3).isConsistent() || !look(first, 1, 2).isConsistent() || !look(nil, 1).isConsistent() {
		t.Error("a replica that is not in sync must be the same in two looks")
	}
}

func TestLogsThatStayHiddenAreAnError(t *testing.T) {
	shown, first, second := surveyOfMove(Reassignment{}, Running{}), surveyOfMove(Reassignment{}, Running{}), surveyOfMove(Reassignment{}, Running{})
	first.Partitions, first.earlier, second.Partitions, second.earlier = nil, shown, nil, first
	if err := first.hiddenErr([]int32{3}); err != nil {
		t.Errorf("a topic that was just deleted: %v", err)
	}
	if err := second.hiddenErr([]int32{3}); err == nil || !strings.Contains(err.Error(), "broker 3 has 1 log of topics") {
		t.Error(err)
	}
}

// unwatched ignores what a run reports about single moves.
type unwatched struct{ Observer }

func (unwatched) Say(Entry) {}

func (unwatched) Moved(Entry) {}

func (unwatched) Warn(string, ...any) {}
