package subjects

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/schemas"
)

// Filter selects versions by their soft deletion.
type Filter int

// The filters.
const (
	Live Filter = iota
	WithDeleted
	OnlyDeleted
)

// Admits reports whether the filter selects a version.
func (f Filter) Admits(v *Version) bool { return f == WithDeleted || v.Deleted == (f == OnlyDeleted) }

// scan iterates from a pivot as long as a condition holds.
func scan(walk func(*Version, func(*Version) bool), pivot *Version, f Filter, while func(*Version) bool) iter.Seq[*Version] {
	return func(yield func(*Version) bool) {
		walk(pivot, func(v *Version) bool { return while(v) && (!f.Admits(v) || yield(v)) })
	}
}

func first(versions iter.Seq[*Version]) *Version {
	for v := range versions {
		return v
	}
	return nil
}

func (s *State) newestFirst(subject string, f Filter) iter.Seq[*Version] {
	return scan(treesOf(s).bySubject.Descend, &Version{Subject: subject, Number: math.MaxInt32}, f, func(v *Version) bool { return v.Subject == subject })
}

func (s *State) find(subject string, number int32, f Filter) *Version {
	if number == Latest {
		return first(s.newestFirst(subject, f))
	}
	if v, ok := treesOf(s).bySubject.Get(&Version{Subject: subject, Number: number}); ok && f.Admits(v) {
		return v
	}
	return nil
}

// Version returns a version of a subject. The number may be Latest.
func (s *State) Version(subject string, number int32, f Filter) (*Version, error) {
	if v := s.find(subject, number, f); v != nil {
		return v, nil
	}
	if s.find(subject, Latest, f) == nil {
		return nil, errNoSubject(subject)
	}
	return nil, errNoVersion(number)
}

// Versions returns the versions of a subject, oldest first.
func (s *State) Versions(subject string, f Filter) ([]*Version, error) {
	list := slices.Collect(s.newestFirst(subject, f))
	if len(list) == 0 && (f != OnlyDeleted || s.find(subject, Latest, Live) == nil) {
		return nil, errNoSubject(subject)
	}
	slices.Reverse(list)
	return list, nil
}

// Numbers returns the numbers of versions.
func Numbers(versions []*Version) []int32 {
	out := make([]int32, len(versions))
	for i, v := range versions {
		out[i] = v.Number
	}
	return out
}

// WithPrefix iterates in order over the versions of the subjects that have a prefix. The prefix :*: matches all contexts.
func (s *State) WithPrefix(prefix string, f Filter) iter.Seq[*Version] {
	context, start := Split(prefix)
	if context == anyContext {
		prefix = ""
	}
	return func(yield func(*Version) bool) {
		for v := range scan(treesOf(s).bySubject.Ascend, &Version{Subject: prefix}, f, func(v *Version) bool { return strings.HasPrefix(v.Subject, prefix) }) {
			if in, name := Split(v.Subject); (in == context || context == anyContext) && strings.HasPrefix(name, start) && !yield(v) {
				return
			}
		}
	}
}

// WithProperties returns the newest version whose metadata has the given values.
func (s *State) WithProperties(subject string, want map[string]string, f Filter) (*Version, error) {
	keys := slices.Collect(maps.Keys(want))
	for v := range s.newestFirst(subject, f) {
		if v.Metadata != nil && !slices.ContainsFunc(keys, func(key string) bool { return v.Metadata.property(key) != want[key] }) {
			return v, nil
		}
	}
	_, err := s.Version(subject, Latest, f)
	return nil, cmp.Or(err, errNoSchema)
}

// withID iterates over the versions that have an id or a GUID, from a subject on, and as long as their subjects are accepted.
func (s *State) withID(id schemas.ID, from string, f Filter, accept func(subject string) bool) iter.Seq[*Version] {
	pivot := &Version{Subject: from, ID: id.Number, GUID: id.GUID}
	if id.IsGUID {
		return scan(treesOf(s).byGUID.Ascend, pivot, f, func(v *Version) bool { return v.GUID == id.GUID && accept(v.Subject) })
	}
	return scan(treesOf(s).byID.Ascend, pivot, f, func(v *Version) bool { return v.ID == id.Number && accept(v.Subject) })
}

// Everywhere iterates over the versions with an id in all contexts, also the soft-deleted ones.
func (s *State) Everywhere(id schemas.ID) iter.Seq[*Version] {
	return s.withID(id, "", WithDeleted, func(string) bool { return true })
}

// InContext is like Everywhere for one context.
func (s *State) InContext(id schemas.ID, context string) iter.Seq[*Version] {
	return s.withID(id, join(context, ""), WithDeleted, func(subject string) bool { return contextOf(subject) == context })
}

// InSubject returns a version of a subject that has an id, or nil.
func (s *State) InSubject(id schemas.ID, subject string, f Filter) *Version {
	return first(s.withID(id, subject, f, func(other string) bool { return other == subject }))
}

// ContextOfID returns the context in which a client means an id. Deserializers name a subject without its context.
func (s *State) ContextOfID(id schemas.ID, subject string) string {
	context := contextOf(subject)
	if context != DefaultContext || subject == "" || s.InSubject(id, subject, WithDeleted) != nil {
		return context
	}
	for v := range s.Everywhere(id) {
		if in, name := Split(v.Subject); name == subject {
			return in
		}
	}
	return context
}

// Referrers returns the versions that reference v.
func (s *State) Referrers(v *Version, f Filter) (list []*Version) {
	treesOf(s).uses.Ascend(use{v.Subject, v.Number, &Version{}}, func(u use) bool {
		same := u.subject == v.Subject && u.number == v.Number
		if same && f.Admits(u.by) {
			list = append(list, u.by)
		}
		return same
	})
	return list
}

// Contexts returns the names of all contexts in order.
func (s *State) Contexts() []string {
	return union(treesOf(s).contexts.Keys(), []string{DefaultContext})
}
