package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/storage/objects"
)

// Pruned is what Prune has removed, or would remove.
type Pruned struct {
	Runs     []string // the newest first
	KeptRuns int
	Objects  int // including the runs
	Bytes    int64
	// Notes says why something old is kept.
	Notes []string
}

// pruning is one call of Prune.
type pruning struct {
	Pruned
	store   *Store
	limit   time.Time
	now     time.Time
	execute bool
	// listed has the objects that existed before anything was decided, and were not removed since. No other one is removed.
	listed map[string]objects.Object
	// needed has the keys that the kept runs need, and the folders of topics whose lists cannot be read.
	needed map[string]bool
	// oldProgress is the number of the last run of format 1 that may have begun, or 0.
	oldProgress int
	// protected maps the keys that the store has refused to delete to its errors.
	protected map[string]error
	// overdue is the first of these errors that keeps a run or records from before the limit.
	overdue error
}

// Prune removes the runs that no restore to a time from `limit` on needs, and then the objects that no other run needs. It keeps
// the newest run, the last complete one, and what running commands use. Without `execute` it removes nothing. The result is
// also valid with an error.
func (s *Store) Prune(ctx context.Context, limit, now time.Time, execute bool) (Pruned, error) {
	p := &pruning{store: s, limit: limit, now: now, execute: execute,
		listed: map[string]objects.Object{}, needed: map[string]bool{}, protected: map[string]error{}}
	err := errors.Join(p.prune(ctx), p.reportProtected())
	return p.Pruned, err
}

func (p *pruning) prune(ctx context.Context) error {
	found, err := p.store.list(ctx, "")
	if err != nil {
		return err
	}
	for _, o := range found {
		p.listed[o.Key] = o
	}
	runs := runsIn(found)
	if len(runs) == 0 {
		return ErrNoRuns
	}
	active, ended, err := p.sortLeases(ctx, found, runs)
	if err != nil {
		return err
	}
	if p.Runs, err = p.chooseRuns(ctx, runs, oldestUsed(active)); err != nil {
		return err
	}
	defer func() { p.KeptRuns = len(runs) - len(p.Runs) }()
	var keys []string // the leases are first: without its run, the lease of a finished backup would look active
	for _, l := range ended {
		// A run that has just finished looks at its lease once more.
		if p.now.Sub(l.newest.Modified) > overtakenTime || slices.Contains(p.Runs, l.holder) {
			keys = append(keys, l.keys...)
		}
	}
	if err := p.remove(ctx, keys); err != nil {
		p.Runs = nil
		return err
	}
	p.keepRunsOfProtectedLeases(ended, runs)
	if err := p.removeRuns(ctx); err != nil {
		return err
	}
	return p.removeUnneeded(ctx)
}

// removeRuns deletes p.Runs, and leaves only the deleted runs in that list.
func (p *pruning) removeRuns(ctx context.Context) error {
	var keys []string
	for _, name := range p.Runs {
		keys = append(keys, runKey(name))
	}
	err := p.remove(ctx, keys)
	for _, name := range slices.Clone(p.Runs) {
		if _, remains := p.listed[runKey(name)]; remains {
			p.keepOldRun(name, p.protected[runKey(name)])
		}
	}
	return err
}

// sortLeases separates the commands that may still run, or be continued, from the others.
func (p *pruning) sortLeases(ctx context.Context, found []objects.Object, runs []string) (active, ended []*lease, _ error) {
	leases := leasesIn(found)
	if o, exists := p.listed[oldProgressKey]; exists {
		progress, err := p.store.readRun(ctx, oldProgressKey)
		if err != nil && !IsDamage(err) {
			return nil, nil, err
		}
		name := cmp.Or(progress, &Run{}).Name
		p.oldProgress = RunNumber(name)
		leases = append(leases, &lease{holder: name, uses: max(p.oldProgress-1, 0), keys: []string{o.Key}, newest: o})
	}
	finished := setOf(runs)
	for _, l := range leases {
		limit := leaseTime
		if !l.isRestore && l.uses < RunNumber(runs[0]) {
			limit = overtakenTime
		}
		if finished[l.holder] || p.now.Sub(l.newest.Modified) > limit {
			ended = append(ended, l)
			continue
		}
		active = append(active, l)
		if l.uses < oldestUsed(active[:len(active)-1]) {
			what := map[bool]string{false: "A backup", true: "A restore"}[l.isRestore]
			p.Notes = []string{fmt.Sprintf("%s was active at %s. What it uses, from run %d on, is kept until %s.",
				what, timeText(l.newest.Modified), max(l.uses, 1), timeText(l.newest.Modified.Add(limit)))}
		}
	}
	return active, ended, nil
}

func setOf(list []string) map[string]bool {
	set := map[string]bool{}
	for _, s := range list {
		set[s] = true
	}
	return set
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func (p *pruning) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

func oldestUsed(leases []*lease) int {
	oldest := math.MaxInt
	for _, l := range leases {
		oldest = min(oldest, l.uses)
	}
	return oldest
}

// chooseRuns returns the runs to remove.
func (p *pruning) chooseRuns(ctx context.Context, runs []string, used int) (old []string, _ error) {
	reasons, err := p.findRequired(ctx, runs)
	if err == nil {
		err = p.keepStateAtLimit(ctx, runs, reasons)
	}
	if err != nil {
		return nil, err
	}
	for _, name := range runs {
		isOld := !RunTime(name).IsZero() && RunTime(name).Before(p.limit) && RunNumber(name) < used
		if isOld && reasons[name] != "" {
			p.note("Run %s is kept: %s.", name, reasons[name])
		} else if isOld {
			old = append(old, name)
		}
	}
	return old, nil
}

// keepStateAtLimit adds reasons for the last run that had ended at the limit, and for the runs that were active then. A restore
// to the limit begins with that run. After a pause of the backups, it may be the only run with a topic that was just deleted.
func (p *pruning) keepStateAtLimit(ctx context.Context, runs []string, reasons map[string]string) error {
	for _, name := range runs {
		if !RunTime(name).Before(p.limit) {
			continue
		}
		r, err := p.store.Run(ctx, name)
		if IsDamage(err) {
			continue
		} else if err != nil {
			return err
		}
		reasons[name] = cmp.Or(reasons[name], "a restore to "+timeText(p.limit)+" needs it")
		if r.Ended.Before(p.limit) {
			break
		}
	}
	return nil
}

// findRequired returns the runs that are kept at any age, with the reasons.
func (p *pruning) findRequired(ctx context.Context, runs []string) (map[string]string, error) {
	reasons, hasDamaged := map[string]string{}, false
	for _, name := range runs {
		r, err := p.store.Run(ctx, name)
		if IsDamage(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		if len(reasons) == 0 {
			reasons[name] = "it is the newest"
		}
		if len(r.Gaps()) > 0 {
			continue
		}
		damage := p.checkObjects(ctx, r)
		switch {
		case damage != nil && !IsDamage(damage):
			return nil, damage
		case damage == nil:
			reasons[name] = "it is the last complete one"
		case !hasDamaged:
			hasDamaged, reasons[name] = true, "its missing objects may come back"
			p.note("Run %s cannot be restored whole: %v.", name, damage)
		}
		if damage == nil {
			break
		}
	}
	reasons[runs[0]] = cmp.Or(reasons[runs[0]], "it is the newest") // the next run takes its number from it
	return reasons, nil
}

// checkObjects is like Store.Check for a whole run, but asks the store only about packs that its list has not shown.
func (p *pruning) checkObjects(ctx context.Context, r *Run) error {
	for _, t := range r.Topics {
		isUnknown := func(r Ref) bool { return r.Level > 0 || p.listed[t.key(r)].Size != r.Size }
		for pack, err := range p.store.packs(ctx, t, isUnknown) {
			if err == nil {
				err = p.store.checkSizes(ctx, t, []Ref{pack})
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// listRoots returns the runs whose objects must stay, and the number of the oldest run that a lease uses. It lists the
// leases before the runs, so a backup that finishes in between is seen at least once.
//
// These lists only add to p.listed. If a backup has finished or a run has vanished since, that may have happened after
// the list of the leases, so a command with an unseen lease may have read that progress or that run.
func (p *pruning) listRoots(ctx context.Context) (runs []string, used int, _ error) {
	found := slices.Collect(maps.Values(p.listed))
	finished := setOf(runsIn(found))
	for _, prefix := range []string{progressKey, restoringKey, runsKey} {
		if !p.execute {
			break
		}
		more, err := p.store.list(ctx, prefix)
		if err != nil {
			return nil, 0, err
		}
		found = append(found, more...)
	}
	// The ended lease of a restore counts as deleted: unlike a backup, a restore that wakes up can damage no run.
	found = slices.DeleteFunc(found, func(o objects.Object) bool {
		return strings.HasPrefix(o.Key, restoringKey) && p.protected[o.Key] != nil
	})
	runs = slices.Compact(runsIn(found))
	used = oldestUsed(slices.DeleteFunc(leasesIn(found), func(l *lease) bool { return finished[l.holder] }))
	if _, exists := p.listed[oldProgressKey]; exists && len(runs) > 0 && p.oldProgress > RunNumber(runs[0]) {
		used = min(used, p.oldProgress-1)
	}
	return runs, used, nil
}

func (p *pruning) removeUnneeded(ctx context.Context) error {
	runs, used, err := p.listRoots(ctx)
	if err != nil || len(runs) == 0 {
		return cmp.Or(err, ErrNoRuns)
	}
	hasUsed := slices.ContainsFunc(runs, func(name string) bool { return RunNumber(name) == used })
	usesRemoved := slices.ContainsFunc(p.Runs, func(name string) bool { return RunNumber(name) >= used })
	if usesRemoved || !hasUsed && used > 0 && used < math.MaxInt {
		p.note("A command uses run %d, which has been removed. All records are kept until it has ended.", used)
		return nil
	}
	damage, err := p.markAll(ctx, runs)
	if err != nil {
		return err
	}
	var keys []string
	for key := range p.listed {
		writer, isRecords := p.writerOf(key)
		if isRecords && writer <= used && !p.needed[recordsKeyOf(key)] && !p.needed[topicFolderOf(key)] {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	if err := p.remove(ctx, keys); err != nil || !p.execute {
		return errors.Join(err, damage)
	}
	for _, key := range keys {
		p.noteIfOverdue(key)
	}
	// A user who may delete objects may still lack the right to list uploads, which cost little.
	_, _ = p.store.objects.AbortUploads(ctx, p.store.prefix, p.now.Add(-leaseTime))
	return damage
}

// writerOf returns the number of the run that has written a pack, a list or a segment, or a higher one.
func (p *pruning) writerOf(key string) (number int, isRecords bool) {
	name := path.Base(key)
	switch {
	case strings.HasPrefix(key, topicsKey), strings.HasPrefix(key, idsKey):
		return RunNumber(name), RunNumber(name) > 0 && (strings.HasSuffix(name, packSuffix) || strings.HasSuffix(name, jsonSuffix))
	case strings.HasPrefix(key, segmentsKey):
		return p.oldProgress, slices.Contains([]string{".log", ".indexes", ".rsm-manifest"}, path.Ext(name))
	}
	return 0, false
}

func topicFolderOf(key string) string {
	_, rest, _ := strings.Cut(key, "/")
	folder, _, _ := strings.Cut(rest, "/")
	return folder + "/"
}

// markAll finds the objects that some runs need. `damage` is for topics of which everything must be kept.
func (p *pruning) markAll(ctx context.Context, names []string) (damage, _ error) {
	for some := range slices.Chunk(names, parallelCalls) {
		runs, errs := make([]*Run, len(some)), make([]error, len(some))
		parallel.For(parallelCalls, len(some), func(i int) { runs[i], errs[i] = p.store.Run(ctx, some[i]) })
		for i, r := range runs {
			if errors.Is(errs[i], ErrDamaged) {
				return nil, fmt.Errorf("%w; no records are removed until you recover or delete that object, because the run may need them", errs[i])
			} else if errors.Is(errs[i], objects.ErrNotFound) { // a lease may use it
				return nil, errors.New("another 'gregor backup prune' is running, and removes the records")
			} else if errs[i] != nil {
				return nil, errs[i]
			}
			if r.Format == 1 { // the next run may have read a progress that an earlier Prune has removed since
				p.oldProgress = max(p.oldProgress, RunNumber(r.Name)+1)
			}
			for _, t := range r.Topics {
				err := p.mark(ctx, t)
				if err != nil && !IsDamage(err) {
					return nil, err
				} else if err != nil {
					damage = errors.Join(damage, fmt.Errorf("run %s: %w; all objects of the topic %s are kept", r.Name, err, t.Name))
				}
			}
		}
	}
	return damage, nil
}

func (p *pruning) mark(ctx context.Context, t *Topic) error {
	if p.needed[t.folder()] {
		return nil
	}
	isNew := func(r Ref) bool {
		key := t.key(r)
		known := p.needed[key]
		p.needed[key] = true
		return !known
	}
	for _, err := range p.store.packs(ctx, t, isNew) {
		if err != nil {
			p.needed[t.folder()] = true
			p.needed[t.idFolder()] = true
			return err
		}
	}
	return nil
}
