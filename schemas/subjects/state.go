// Package subjects is the state machine of the schema registry. State.Apply reads the records of the topic _schemas, and each
// decision returns the records that make its change. The package is pure.
package subjects

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/tidwall/btree"
)

// State has the subjects and settings after some records. Only Apply, KeepIDsOf and Snapshot change it.
type State struct {
	// trees is a *trees. With that type here, every package that reaches a State would compile the B-trees again.
	trees any
	// highestStored is the highest id of all contexts in the applied records. KeepIDsOf does not raise it.
	highestStored int32
}

// treesOf is not a method, because the signature of a method would expose the type.
func treesOf(s *State) *trees { return s.trees.(*trees) }

// trees stores the content of a State.
type trees struct {
	bySubject, byID, byGUID *btree.BTreeG[*Version]
	uses                    *btree.BTreeG[use]
	configs, modes          *btree.Map[string, *setting]   // by scope
	contexts                *btree.Map[string, recordKeys] // that have a CONTEXT record

	highestIDs *btree.Map[string, int32] // by context; the entry of anyContext applies to all
	// retiredIDs has the ids whose versions are all permanently deleted, by context and digest. retiredDigests is the reverse, by record.
	retiredIDs     *btree.Map[string, int32]
	retiredDigests *btree.Map[string, string]
}

// use says that a version is referenced by another one.
type use struct {
	subject string
	number  int32
	by      *Version
}

// NewState returns the state of an empty topic.
func NewState() *State {
	return &State{trees: &trees{
		bySubject: newTree(compareVersions),
		byID: newTree(func(a, b *Version) int {
			if a.ID != b.ID {
				return cmp.Compare(a.ID, b.ID)
			}
			return compareInContexts(a, b)
		}),
		byGUID: newTree(func(a, b *Version) int {
			if a.GUID != b.GUID {
				return bytes.Compare(a.GUID[:], b.GUID[:])
			}
			return compareInContexts(a, b)
		}),
		uses: newTree(func(a, b use) int {
			return cmp.Or(strings.Compare(a.subject, b.subject), cmp.Compare(a.number, b.number), compareVersions(a.by, b.by))
		}),
		configs: new(btree.Map[string, *setting]), modes: new(btree.Map[string, *setting]), contexts: new(btree.Map[string, recordKeys]),
		highestIDs: new(btree.Map[string, int32]), retiredIDs: new(btree.Map[string, int32]), retiredDigests: new(btree.Map[string, string]),
	}}
}

func compareVersions(a, b *Version) int {
	return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Number, b.Number))
}

// compareInContexts puts the default context first.
func compareInContexts(a, b *Version) int {
	return cmp.Or(strings.Compare(contextOf(a.Subject), contextOf(b.Subject)), compareVersions(a, b))
}

// Snapshot returns a copy in constant time. Any number of goroutines may read it while s changes.
func (s *State) Snapshot() *State {
	t := treesOf(s)
	return &State{highestStored: s.highestStored, trees: &trees{
		bySubject: t.bySubject.Copy(), byID: t.byID.Copy(), byGUID: t.byGUID.Copy(), uses: t.uses.Copy(),
		configs: t.configs.Copy(), modes: t.modes.Copy(), contexts: t.contexts.Copy(),
		highestIDs: t.highestIDs.Copy(),
		retiredIDs: t.retiredIDs.Copy(), retiredDigests: t.retiredDigests.Copy(),
	}}
}

// Len returns the number of versions, with the soft-deleted ones.
func (s *State) Len() int { return treesOf(s).bySubject.Len() }

// Count returns the number of subjects and of ids that have a live version. Each context has its own ids.
func (s *State) Count() (subjects, schemas int) {
	last := &Version{ID: -1}
	for v := range treesOf(s).bySubject.Scan {
		if !v.Deleted && v.Subject != last.Subject {
			subjects, last = subjects+1, v
		}
	}
	last = &Version{ID: -1}
	for v := range treesOf(s).byID.Scan {
		if !v.Deleted && (v.ID != last.ID || contextOf(v.Subject) != contextOf(last.Subject)) {
			schemas, last = schemas+1, v
		}
	}
	return subjects, schemas
}

// put adds a version or replaces it.
func (s *State) put(v *Version) {
	if old, replaced := treesOf(s).bySubject.Set(v); replaced {
		v.keys = old.keys.with(v.keys.last())
		s.unindex(old)
	}
	treesOf(s).byID.Set(v)
	treesOf(s).byGUID.Set(v)
	for _, r := range v.References {
		treesOf(s).uses.Set(use{Qualify(r.Subject, v.Subject), r.Version, v})
	}
}

func (s *State) remove(v *Version) {
	if old, found := treesOf(s).bySubject.Delete(v); found {
		s.unindex(old)
	}
}

func (s *State) unindex(v *Version) {
	treesOf(s).byID.Delete(v)
	treesOf(s).byGUID.Delete(v)
	for _, r := range v.References {
		treesOf(s).uses.Delete(use{Qualify(r.Subject, v.Subject), r.Version, v})
	}
}

func newTree[T any](compare func(a, b T) int) *btree.BTreeG[T] {
	return btree.NewBTreeGOptions(func(a, b T) bool { return compare(a, b) < 0 }, btree.Options{NoLocks: true})
}
