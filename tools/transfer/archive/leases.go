package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/objects"
)

// Stores have no locks. So a command writes a lease before it reads the run that it builds on, and Prune deletes runs
// before it lists the leases a last time. Whatever the order, one of them sees the other.
//
// A lease is a series of objects, HOLDER.0, HOLDER.1 and so on. Those of a backup have its progress.
const (
	progressKey = "progress/"
	// restoringKey is no folder, because a restore may run as another user, whose folder the backups could not use.
	restoringKey = "restoring-"
	// ProgressInterval is the work that a killed run can lose.
	ProgressInterval = 10 * time.Second
	// leaseTime is the time for which the objects of an interrupted command are kept, so that it can continue.
	leaseTime = 24 * time.Hour
	// overtakenTime replaces leaseTime for a backup when another run has finished in its place.
	overtakenTime = 6 * ProgressInterval
)

var errPruned = errors.New("the run was silent for so long that 'gregor backup prune' has removed its objects")

// lease is what a list of the store shows of one command.
type lease struct {
	holder    string // the name of a backup's run
	isRestore bool
	uses      int // the number of the oldest run that it needs
	keys      []string
	hasFirst  bool
	newest    objects.Object
}

func leasesIn(found []objects.Object) (leases []*lease) {
	byHolder := map[string]*lease{}
	for _, o := range found {
		name, isBackup := strings.CutPrefix(o.Key, progressKey)
		name, isRestore := strings.CutPrefix(name, restoringKey)
		holder, rest, _ := strings.Cut(name, ".")
		if isBackup == isRestore || RunNumber(holder) <= 0 {
			continue
		}
		l := byHolder[holder]
		if l == nil {
			l = &lease{holder: holder, isRestore: isRestore, uses: RunNumber(holder)}
			if isBackup {
				l.uses--
			}
			byHolder[holder], leases = l, append(leases, l)
		}
		l.keys, l.hasFirst = append(l.keys, o.Key), l.hasFirst || strings.HasPrefix(rest+".", "0.")
		isLater := cmp.Or(o.Modified.Compare(l.newest.Modified), len(o.Key)-len(l.newest.Key), strings.Compare(o.Key, l.newest.Key)) > 0
		if isLater {
			l.newest = o
		}
	}
	return leases
}

// Writer adds one run to a store. It is safe for concurrent use, except for SaveProgress and Finish.
type Writer struct {
	Run *Run
	// Last is the newest run, or an empty one. Resumed has the records of an interrupted run after it.
	Last, Resumed *Run
	// Damaged has the errors of the newer runs that are not used.
	Damaged []error

	store   *Store
	objects atomic.Int64
	saves   int
}

// Begin begins a run. Without `execute` it writes nothing, and only the fields of the result may be used.
func (s *Store) Begin(ctx context.Context, now time.Time, execute bool) (*Writer, error) {
	names, err := s.Runs(ctx)
	if err != nil {
		return nil, err
	}
	number := 1
	if len(names) > 0 {
		number += RunNumber(names[0])
	}
	w := &Writer{Run: newRun(number, now), store: s}
	if execute {
		if err := w.SaveProgress(ctx, nil); err != nil {
			return nil, err
		}
		// A run that has finished before the lease existed may have lost the packs that only its progress names.
		present, err := s.Runs(ctx)
		if err != nil {
			return nil, err
		}
		if len(present) > 0 && RunNumber(present[0]) >= number {
			return s.Begin(ctx, now, execute)
		}
	}
	for i := 0; i < len(names) && w.Last == nil; i++ {
		w.Last, err = s.Run(ctx, names[i])
		switch {
		case errors.Is(err, ErrDamaged):
			w.Damaged = append(w.Damaged, err)
		case errors.Is(err, objects.ErrNotFound): // another run has finished, and this one was pruned
			return s.Begin(ctx, now, execute)
		case err != nil:
			return nil, err
		}
	}
	w.Last = cmp.Or(w.Last, &Run{})
	w.Resumed, err = s.findProgress(ctx, number, w.Last.Format < format)
	for _, t := range slices.Concat(w.Last.Topics, w.Resumed.Topics) {
		for i := range t.Partitions {
			t.Partitions[i].Segments = nil // Packs has them
		}
	}
	return w, err
}

// findProgress returns the latest progress of the unfinished runs with a number, or an empty run.
func (s *Store) findProgress(ctx context.Context, number int, alsoFormat1 bool) (*Run, error) {
	found, err := s.list(ctx, progressKey+strconv.Itoa(number)+"-")
	if err != nil {
		return &Run{}, err
	}
	leases := slices.DeleteFunc(leasesIn(found), func(l *lease) bool { return !l.hasFirst || len(l.keys) == 1 })
	key := oldProgressKey
	if len(leases) > 0 {
		key = slices.MaxFunc(leases, func(a, b *lease) int { return a.newest.Modified.Compare(b.newest.Modified) }).newest.Key
	} else if !alsoFormat1 {
		return &Run{}, nil
	}
	progress, err := s.readRun(ctx, key)
	if err == nil && RunNumber(progress.Name) == number {
		return progress, nil
	}
	if IsDamage(err) { // the run only copies more
		err = nil
	}
	return &Run{}, err
}

// objectName has no dot, and is new in the store.
func (w *Writer) objectName(t *Topic) string {
	name := fmt.Sprint(w.Run.Name, "-", w.objects.Add(1))
	if w.store.IsFolder && len(t.folder()) > maxFolderName+len("/") {
		return name + byIDSuffix
	}
	return name
}

func (w *Writer) progressKey(n int) string {
	return fmt.Sprint(progressKey, w.Run.Name, ".", n, jsonSuffix)
}

// SaveProgress stores the records that the next run can continue if this one ends early. The topics need only a name, an id
// and their logs. It must be called every ProgressInterval, or Prune takes the run for killed.
func (w *Writer) SaveProgress(ctx context.Context, topics []*Topic) error {
	data, err := encode(nil, &Run{Format: format, Name: w.Run.Name, Topics: topics})
	if err != nil {
		return err
	}
	key := w.progressKey(w.saves)
	w.saves++ // a request that has failed may have created the object
	return w.store.put(ctx, key, data)
}

// Finish stores the run.
func (w *Writer) Finish(ctx context.Context) error {
	data, err := encode(nil, w.Run)
	if err == nil {
		err = w.checkLease(ctx)
	}
	if err == nil {
		err = w.store.put(ctx, runKey(w.Run.Name), data)
	}
	if err != nil {
		return err
	}
	err = w.checkLease(ctx) // from now on, a Prune that deletes the lease also sees the run
	if errors.Is(err, errPruned) {
		return w.withdraw(ctx)
	}
	return err
}

// withdraw removes the run if it came too late for Prune. Otherwise it may be the only run that Prune has kept.
func (w *Writer) withdraw(ctx context.Context) error {
	for _, t := range w.Run.Topics {
		if IsDamage(w.store.Check(ctx, t, false)) {
			return errors.Join(errPruned, w.store.remove(ctx, deletion.Unfinished, []string{runKey(w.Run.Name)}))
		}
	}
	return errPruned
}

func (w *Writer) checkLease(ctx context.Context) error {
	_, err := w.store.objects.Size(ctx, w.store.prefix+w.progressKey(0))
	if errors.Is(err, objects.ErrNotFound) {
		return errPruned
	}
	return err
}

// Hold keeps a run and the later ones from being pruned, until the caller ends the lease. An interrupted restore keeps
// its lease, so that it can continue. The error satisfies IsDamage if the run has been pruned already; any other error
// means that the store cannot be written.
func (s *Store) Hold(ctx context.Context, run string) (end func(finished bool), _ error) {
	prefix := restoringKey + run + "-"
	stem := prefix + randomText() + "."
	if err := s.put(ctx, stem+"0", nil); err != nil {
		return func(bool) {}, errors.New(err.Error()) // it must not look like damage
	}
	renewing, stop := context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for n := 1; sleep.For(renewing, leaseTime/24); n++ {
			_ = s.put(renewing, stem+strconv.Itoa(n), nil) // the next hour has another attempt
		}
	}()
	end = func(finished bool) {
		stop()
		<-stopped
		if finished {
			s.endLeases(ctx, stem)
		}
	}
	_, err := s.objects.Size(ctx, s.prefix+runKey(run))
	return end, err
}

// endLeases may fail, because Prune removes old leases too.
func (s *Store) endLeases(ctx context.Context, prefix string) {
	found, _ := s.list(ctx, prefix)
	for _, l := range leasesIn(found) {
		_ = s.remove(ctx, deletion.NoRecords, l.keys)
	}
}

func (s *Store) remove(ctx context.Context, why deletion.Reason, keys []string) error {
	for some := range slices.Chunk(keys, 1000) {
		var whole []string
		for _, key := range some {
			whole = append(whole, s.prefix+key)
		}
		if err := deletion.Objects(ctx, s.objects, why, whole...); err != nil {
			return err
		}
	}
	return nil
}
