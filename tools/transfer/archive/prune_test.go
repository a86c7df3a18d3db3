package archive

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

// command is what one process does with a store. An error fails the test.
type command func(context.Context, *Store) error

func continuing(ctx context.Context, s *Store) error { return backUp(ctx, s, attempt{}) }
func renewing(ctx context.Context, s *Store) error   { return backUp(ctx, s, attempt{renews: true}) }

func pruningAll(ctx context.Context, s *Store) error {
	_, err := pruneAll(ctx, s)
	return unlessAnotherPruneRuns(err)
}

func pruneNoRun(ctx context.Context, s *Store) error {
	_, err := s.Prune(ctx, time.Time{}, time.Now(), true)
	return err
}

func pruningNoRun(ctx context.Context, s *Store) error {
	return unlessAnotherPruneRuns(pruneNoRun(ctx, s))
}

func unlessAnotherPruneRuns(err error) error {
	if err != nil && strings.Contains(err.Error(), "another 'gregor backup prune' is running") {
		return nil
	}
	return err
}

// restoringOldest may find its run pruned, but only before it holds it.
func restoringOldest(ctx context.Context, s *Store) error {
	names, err := s.Runs(ctx)
	if err != nil {
		return err
	}
	r, err := s.Run(ctx, names[len(names)-1])
	if err != nil {
		return unlessPruned(err)
	}
	end, err := s.Hold(ctx, r.Name)
	defer end(true)
	if err != nil {
		return unlessPruned(err)
	}
	return checkRun(ctx, s, r)
}

func unlessPruned(err error) error {
	if errors.Is(err, objects.ErrNotFound) {
		return nil
	}
	return err
}

// process is a command that calls the store only when the test lets it.
type process struct {
	t     *testing.T
	store *objectstest.Faulty
	ended chan struct{}
	err   error
}

func start(t *testing.T, m *objectstest.Memory, c command) *process {
	p := &process{t: t, store: objectstest.NewFaulty(m), ended: make(chan struct{})}
	p.store.Set(objectstest.Fault{Hang: true})
	go func() {
		defer close(p.ended)
		p.err = c(t.Context(), newStore(p.store, ""))
	}()
	synctest.Wait()
	return p
}

// step allows some calls, and reports whether the command wants more.
func (p *process) step(calls int) bool {
	if calls > 0 {
		p.store.Set(objectstest.Fault{Hang: true, Skip: calls - 1})
		synctest.Wait()
	}
	return p.store.Hanging() > 0
}

func (p *process) finish() error {
	p.store.Set()
	<-p.ended
	return p.err
}

// newHistory returns two runs that share no object, and a third one that was killed some time ago.
func newHistory(t *testing.T, killed time.Duration) (*objectstest.Memory, *Store) {
	m := objectstest.NewMemory()
	s := newStore(m, "")
	for _, a := range []attempt{{}, {renews: true}, {isKilled: true}} {
		must(t, backUp(t.Context(), s, a))
	}
	time.Sleep(killed)
	return m, s
}

// The first command stops before each of its calls, and for each of these the second one stops before each of its own.
func TestPruneBesideAnotherCommand(t *testing.T) {
	for name, other := range map[string]command{"backup": continuing, "renewal": renewing, "restore": restoringOldest, "prune": pruningAll} {
		for _, killed := range []time.Duration{time.Hour, 2 * leaseTime} {
			for order, pair := range [][2]command{{pruningAll, other}, {other, pruningAll}} {
				t.Run(fmt.Sprint(name, "/", killed, "/", order), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						eachPair(func(i, j int) (bool, bool) {
							m, s := newHistory(t, killed)
							first, second := start(t, m, pair[0]), start(t, m, pair[1])
							firstWaits, secondWaits := first.step(i), second.step(j)
							must(t, first.finish())
							checkRuns(t, s)
							must(t, second.finish())
							checkRuns(t, s)
							return firstWaits, secondWaits
						})
					})
				})
			}
		}
	}
}

// eachPair counts two numbers up from 0, each while `try` asks for more.
func eachPair(try func(i, j int) (moreI, moreJ bool)) {
	for i, moreI := 0, true; moreI; i++ {
		for j, moreJ := 0, true; moreJ; j++ {
			moreI, moreJ = try(i, j)
		}
	}
}

func TestPruneBesideManyCommands(t *testing.T) {
	for seed := range testseed.Count(uint64(1000)) {
		synctest.Test(t, func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Log("seed", seed)
				}
			}()
			cryptotest.SetGlobalRandom(t, seed) // the random names order the runs of one number
			rnd := rand.New(rand.NewPCG(seed, 0))
			m, s := newHistory(t, time.Duration(rnd.IntN(2))*2*leaseTime)
			var running []*process
			for _, c := range []command{continuing, renewing, renewing, restoringOldest, pruningAll, pruningAll, pruningAll, pruningNoRun} {
				running = append(running, start(t, m, c))
			}
			for len(running) > 0 {
				i := rnd.IntN(len(running))
				if !running[i].step(1 << rnd.IntN(5)) {
					must(t, unlessRunPruned(running[i].finish()))
					running = slices.Delete(running, i, i+1)
					checkRuns(t, s)
				}
			}
		})
	}
}

// unlessRunPruned allows for a run that a later one replaces, and Prune removes, before its command has ended.
func unlessRunPruned(err error) error {
	if errors.Is(err, errPruned) {
		return nil
	}
	return err
}

// The progress of a finished run names packs that the run has dropped.
func TestBackupThatAnotherOneOvertakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for i, waits := 0, true; waits; i++ {
			m, s := newHistory(t, 2*leaseTime)
			must(t, pruneNoRun(t.Context(), s))
			slow := start(t, m, continuing)
			waits = slow.step(i)
			must(t, renewing(t.Context(), s))
			must(t, pruneNoRun(t.Context(), s))
			must(t, slow.finish())
			checkRuns(t, s)
		}
	})
}

// The second backup continues a pack that the first one drops, and may begin after Prune has listed the leases.
func TestPruneBesideOverlappingBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		eachPair(func(i, j int) (bool, bool) {
			m, s := newHistory(t, 2*leaseTime)
			first, pruning := start(t, m, renewing), start(t, m, pruningAll)
			firstWaits, pruningWaits := first.step(i), pruning.step(j)
			second, err := beginCopy(t.Context(), s)
			must(t, err)
			must(t, first.finish())
			must(t, pruning.finish())
			must(t, second.Finish(t.Context()))
			checkRuns(t, s)
			return firstWaits, pruningWaits
		})
	})
}

// One Prune removes a run and then sees its lease. The other one may have listed the leases before both.
func TestRestoreBesidePrunesWithDifferentLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		eachPair(func(i, j int) (bool, bool) {
			m, s := newHistory(t, 2*leaseTime)
			oldest, err := s.Run(t.Context(), checkRuns(t, s)[1])
			must(t, err)
			keeping, removing := start(t, m, pruningNoRun), start(t, m, pruningAll)
			keepingWaits, removingWaits := keeping.step(i), removing.step(j)
			end, err := s.Hold(t.Context(), oldest.Name)
			defer end(true)
			must(t, unlessPruned(err))
			must(t, removing.finish())
			must(t, keeping.finish())
			if err == nil {
				must(t, checkRun(t.Context(), s, oldest))
			}
			return keepingWaits, removingWaits
		})
	})
}

func TestBackupThatIsTakenForKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for i, waits := 0, true; waits; i++ {
			m, s := newHistory(t, 0)
			silent := start(t, m, continuing)
			waits = silent.step(i)
			time.Sleep(2 * leaseTime)
			must(t, pruningAll(t.Context(), s))
			must(t, unlessRunPruned(silent.finish()))
			if len(checkRuns(t, s)) == 0 {
				t.Fatalf("no run is left after a pause before call %d", i)
			}
		}
	})
}

func TestPruneRemovesWhatKilledRunsHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := newHistory(t, time.Hour)
		must(t, pruningAll(t.Context(), s))
		if left := keysWith(m, "/3-"); len(left) != 3 {
			t.Errorf("a run that can be continued has only %v", left)
		}
		time.Sleep(leaseTime)
		before := m.Keys()
		plan, err := s.Prune(t.Context(), time.Now(), time.Now(), false)
		must(t, err)
		if !slices.Equal(before, m.Keys()) {
			t.Error("the plan has removed objects")
		}
		done, err := pruneAll(t.Context(), s)
		must(t, err)
		if left := m.Keys(); len(left) != 2 || plan.Objects != done.Objects || done.Objects != len(before)-2 {
			t.Errorf("%v are left of %v; the plan had %d objects, and the result %d", left, before, plan.Objects, done.Objects)
		}
		checkRuns(t, s)
	})
}

func TestPruneThatFailsAtAnyCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, isApplied := range []bool{false, true} {
			for i, fails := 0, true; fails; i++ {
				m, s := newHistory(t, 2*leaseTime)
				faulty := objectstest.NewFaulty(m)
				faulty.Set(objectstest.Fault{Skip: i, Times: 1, Err: objectstest.ErrInjected, LoseReply: isApplied})
				fails = pruningAll(t.Context(), newStore(faulty, "")) != nil
				checkRuns(t, s)
				must(t, pruningAll(t.Context(), s))
				if len(checkRuns(t, s)) != 1 || len(m.Keys()) != 2 {
					t.Errorf("after a failure of call %d, the next prune leaves %v", i, m.Keys())
				}
			}
		}
	})
}

func TestPruneKeepsTheLastRunThatHasItsObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := newHistory(t, 2*leaseTime)
		must(t, m.Delete(t.Context(), keysWith(m, "A/2-")...))
		done, err := pruneAll(t.Context(), s)
		must(t, err)
		if len(done.Runs) > 0 {
			t.Errorf("%v is removed, and the only other run cannot be restored", done.Runs)
		}
	})
}

// onlyAdding is a bucket with a lock on its objects.
type onlyAdding struct{ *objectstest.Memory }

func (o onlyAdding) Put(ctx context.Context, key string, body io.ReaderAt, size int64) error {
	if _, err := o.Size(ctx, key); err == nil {
		return fmt.Errorf("%s must not be replaced", key)
	}
	return o.Memory.Put(ctx, key, body, size)
}

func (onlyAdding) Delete(context.Context, ...string) error {
	return errors.New("nothing may be deleted")
}

func TestRunsOnlyAddObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faulty := objectstest.NewFaulty(onlyAdding{objectstest.NewMemory()})
		s := newStore(faulty, "")
		for i := range 3 * listLength {
			faulty.Set(objectstest.Fault{Op: objectstest.Put, Skip: i % 5, Times: 1, Err: objectstest.ErrInjected, LoseReply: true})
			if err := continuing(t.Context(), s); !errors.Is(err, objectstest.ErrInjected) {
				must(t, err)
			}
			faulty.Set()
			must(t, continuing(t.Context(), s))
			must(t, restoringOldest(t.Context(), s))
		}
		if runs := checkRuns(t, s); len(runs) < 3*listLength {
			t.Errorf("the runs are %v", runs)
		}
	})
}

// openFormat1 returns the backup of an earlier release, which has two runs and is older than any lease.
func openFormat1(t *testing.T) (*objectstest.Memory, *Store) {
	archive, err := zip.OpenReader("../../../tests/process/promises/testdata/stored/39d29a52-stopped.zip")
	must(t, err)
	defer archive.Close()
	m := objectstest.NewMemory()
	s := newStore(m, "")
	for _, f := range archive.File {
		if key, isOurs := strings.CutPrefix(f.Name, "backup/"+root); isOurs && !f.FileInfo().IsDir() {
			data, err := fs.ReadFile(archive, f.Name)
			must(t, err)
			must(t, s.put(t.Context(), key, data))
		}
	}
	time.Sleep(max(time.Until(RunTime(checkRuns(t, s)[0])), 0) + 2*leaseTime)
	return m, s
}

func TestFormat1IsPrunedAndContinued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, s := openFormat1(t)
		for _, c := range []command{pruningAll, continuing, pruningAll} {
			must(t, c(t.Context(), s))
			checkRuns(t, s)
		}
		if runs := checkRuns(t, s); len(runs) != 1 || RunNumber(runs[0]) != 3 || len(keysWith(m, "segments/_schemas")) != 3 {
			t.Errorf("after a run that continues the segments: %v", m.Keys())
		}
		must(t, renewing(t.Context(), s))
		must(t, pruningAll(t.Context(), s))
		checkRuns(t, s)
		if left := slices.Concat(keysWith(m, "segments/_schemas"), keysWith(m, oldProgressKey)); len(left) > 0 {
			t.Errorf("no run needs %v", left)
		}
	})
}

func TestPruneBesideARunThatResumesFormat1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for i, waits := 0, true; waits; i++ {
			m, s := openFormat1(t)
			second := keysWith(m, "runs/2-")[0] // it becomes the progress of a killed run
			data, err := m.GetAll(t.Context(), second, maxJSONBytes)
			must(t, errors.Join(err, m.Delete(t.Context(), second), s.put(t.Context(), oldProgressKey, data)))
			time.Sleep(2 * leaseTime)
			pruning, resuming := start(t, m, pruningAll), start(t, m, continuing)
			pruning.step(1) // it has listed no lease
			waits = resuming.step(i)
			must(t, pruning.finish())
			must(t, pruningAll(t.Context(), s))
			must(t, resuming.finish())
			checkRuns(t, s)
		}
	})
}
