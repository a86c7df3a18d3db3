package subjects

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas"
)

// Listing is what the API of another registry shows.
type Listing struct {
	Versions []*Version
	// Configs has the own settings of the scopes that were read, and nil for those that have none.
	Configs map[string]*Config
	// HighestIDs has the highest id that each context has given out, as far as that is known.
	HighestIDs map[string]int32
}

// replacedPrefix and a subject's name form the subject that keeps its versions whose numbers were used again.
// Each former schema is a soft-deleted version there, numbered by its id.
const replacedPrefix = "gregor.replaced."

// follower collects records, and applies them to its own state.
type follower struct {
	*State
	records []Record
	err     error // the first one
}

func (f *follower) add(records ...Record) {
	for _, r := range records {
		f.err = cmp.Or(f.err, f.Apply(0, r))
	}
	f.records = append(f.records, records...)
}

// ChangesTo returns the records that give s the versions and settings of another registry, with the same ids. They remove
// no id, because records may still have it. An error names a version that contradicts s; the records have all the others.
func (s *State) ChangesTo(l Listing) ([]Record, error) {
	f := &follower{State: s.Snapshot()}
	listed := map[string]map[int32]bool{}
	oldestFirst := func(a, b *Version) int { return cmp.Or(cmp.Compare(a.ID, b.ID), compareVersions(a, b)) }
	for _, v := range slices.SortedFunc(slices.Values(l.Versions), oldestFirst) {
		if listed[v.Subject] == nil {
			listed[v.Subject] = map[int32]bool{}
		}
		listed[v.Subject][v.Number] = true
		if err := f.follow(*v); err != nil {
			f.err = cmp.Or(f.err, fmt.Errorf("version %d of %q: %w", v.Number, v.Subject, err))
		}
	}
	// A version that its subject has lost must not stay the latest. A subject that is missing as a whole may only be hidden.
	for v := range treesOf(s).bySubject.Scan {
		if numbers := listed[v.Subject]; numbers != nil && !numbers[v.Number] && !v.Deleted {
			f.add(v.softDeleted().record())
		}
	}
	for _, scope := range slices.Sorted(maps.Keys(l.Configs)) {
		f.followConfig(scope, l.Configs[scope])
	}
	for _, context := range slices.Sorted(maps.Keys(l.HighestIDs)) {
		if id := l.HighestIDs[context]; id > f.HighestID(context) {
			f.add(usedID{ID: id}.record(context))
		}
	}
	return f.records, f.err
}

func (f *follower) follow(v Version) error {
	if v.Format == schemas.Avro {
		v.Format = ""
	}
	if v.ID < 0 || v.Number < 1 || v.Text == "" {
		return errors.New("it has no id, no number or no schema")
	}
	context, name := Split(v.Subject)
	if other := f.Holder(schemas.ID{Number: v.ID}, context); other != nil && other.Text != v.Text && !sameTokens(other.Text, v.Text) {
		return fmt.Errorf("the copy has another schema with the id %d, so the registry was reset or is another one", v.ID)
	}
	switch old := f.find(v.Subject, v.Number, WithDeleted); {
	case old == nil:
	case old.ID != v.ID: // the subject was deleted permanently, and has begun again
		kept := old.softDeleted()
		kept.Subject, kept.Number = join(context, replacedPrefix+name), max(old.ID, 1)
		f.add(kept.record())
	case old.Deleted == v.Deleted:
		return nil
	}
	f.add(f.recordsOf(&v)...)
	return nil
}

func (f *follower) followConfig(scope string, wanted *Config) {
	present := settingOf(treesOf(f.State).configs, scope)
	switch {
	case wanted == nil:
		f.add(present.keys.tombstones()...)
	case present == noSetting && hasDefaults(scope) && sameJSON(wanted, Config{Level: defaultLevel}):
	case present == noSetting || !sameJSON(wanted, present.Config):
		f.add((&setting{Subject: scope, Config: *wanted}).record(configRecord))
	}
}

// Batches is Batch for any number of records. Only a batch of a single record has more than about 512 KiB.
func Batches(records []Record, at ids.Offset, now int64) (batches []batch.View, _ error) {
	const usualBytes = 512 << 10
	for len(records) > 0 {
		count := 1
		for size := len(records[0].Value); count < len(records); count++ {
			if size += len(records[count].Key) + len(records[count].Value); size > usualBytes {
				break
			}
		}
		v, err := Batch(records[:count], at, now)
		if err != nil {
			return nil, err
		}
		batches, records, at = append(batches, v), records[count:], v.NextOffset()
	}
	return batches, nil
}
