package archive

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	topicsKey = "topics/"
	// idsKey replaces topicsKey for objects whose names end with byIDSuffix. Their topics' folder names would be too long.
	idsKey     = "topic-ids/"
	byIDSuffix = "-id"
	// maxFolderName is the length of the longest name that file systems accept, in bytes.
	maxFolderName = 255
	// listLength is the number of entries in a list. A run has fewer than that of each level, so its size grows with the
	// logarithm of the number of packs.
	listLength = 16
)

// Ref names a pack, or a list of Refs.
type Ref struct {
	Name    string `json:"name"`            // it begins with the name of the run that has written it
	Level   int    `json:"level,omitempty"` // 0 for a pack, and one more than that of its entries for a list
	Size    int64  `json:"size"`            // of the object
	Segment Chunk  `json:"segment,omitzero"`
	Summary
}

func (r Ref) isSegment() bool { return r.Segment.Bytes > 0 }

func sum(refs []Ref) (s Summary) {
	for _, r := range refs {
		s.add(r.Summary)
	}
	return s
}

func (t *Topic) folder() string { return fmt.Sprintf("%s-%s/", t.Name, ids.UUID(t.ID)) }

func (t *Topic) idFolder() string { return ids.UUID(t.ID).String() + "/" }

func (t *Topic) key(r Ref) string {
	if r.isSegment() {
		return segmentsKey + t.folder() + r.Name + ".log"
	}
	folder := topicsKey + t.folder()
	if strings.HasSuffix(r.Name, byIDSuffix) {
		folder = idsKey + t.idFolder()
	}
	if r.Level > 0 {
		return folder + r.Name + jsonSuffix
	}
	return folder + r.Name + packSuffix
}

func (s *Store) entries(ctx context.Context, t *Topic, list Ref) (entries []Ref, _ error) {
	if err := s.readJSON(ctx, t.key(list), &entries); err != nil {
		return nil, err
	}
	isMisplaced := func(r Ref) bool { return r.Level != list.Level-1 }
	if len(entries) == 0 || sum(entries) != list.Summary || slices.ContainsFunc(entries, isMisplaced) {
		return nil, fmt.Errorf("%s: %w: it has the entries of another list", s.prefix+t.key(list), ErrDamaged)
	}
	return entries, nil
}

// packs iterates over the packs of a topic, and over the lists that cannot be read, with their errors. It leaves out
// the packs and lists that are not wanted.
func (s *Store) packs(ctx context.Context, t *Topic, wanted func(Ref) bool) iter.Seq2[Ref, error] {
	return func(yield func(Ref, error) bool) {
		var visit func([]Ref) bool
		visitOne := func(r Ref) bool {
			if r.Level == 0 {
				return yield(r, nil)
			}
			entries, err := s.entries(ctx, t, r)
			if err != nil {
				return yield(r, err)
			}
			return visit(entries)
		}
		visit = func(refs []Ref) bool {
			for _, r := range refs {
				if wanted(r) && !visitOne(r) {
					return false
				}
			}
			return true
		}
		visit(t.Packs)
	}
}

// Fold writes lists for all listLength neighbours of one level, and returns the Refs that replace the given ones.
func (w *Writer) Fold(ctx context.Context, t *Topic, refs []Ref) (folded []Ref, _ error) {
	for _, r := range refs {
		folded = append(folded, r)
		for len(folded) >= listLength {
			keep := len(folded) - listLength
			entries := folded[keep:]
			if slices.ContainsFunc(entries, func(e Ref) bool { return e.Level != entries[0].Level }) {
				break
			}
			data, err := encode(nil, entries)
			if err != nil {
				return nil, err
			}
			list := Ref{Name: w.objectName(t), Level: entries[0].Level + 1, Size: int64(len(data)), Summary: sum(entries)}
			if err := w.store.put(ctx, t.key(list), data); err != nil {
				return nil, err
			}
			folded = append(folded[:keep], list)
		}
	}
	return folded, nil
}

// Trim returns the packs of a topic without the first ones, which have only deleted records or former copies.
func (s *Store) Trim(ctx context.Context, t *Topic) ([]Ref, error) {
	oldestCopy := t.Copies + 1
	for _, p := range t.Partitions {
		if p.Start < p.End {
			oldestCopy = min(oldestCopy, p.Copy)
		}
	}
	refs := slices.DeleteFunc(slices.Clone(t.Packs), func(r Ref) bool { return r.Copy < oldestCopy })
	return s.trim(ctx, t, refs, oldestCopy)
}

func (s *Store) trim(ctx context.Context, t *Topic, refs []Ref, oldestCopy int) ([]Ref, error) {
	for ; len(refs) > 0; refs = refs[1:] {
		first := refs[0]
		if first.Copy < oldestCopy {
			continue
		}
		if first.Level == 0 {
			chunks, err := s.chunks(ctx, t, first)
			if err != nil || slices.ContainsFunc(chunks, t.needs) {
				return refs, err
			}
			continue
		}
		entries, err := s.entries(ctx, t, first)
		if err != nil {
			return refs, err
		}
		rest, err := s.trim(ctx, t, entries, oldestCopy)
		if err != nil || slices.Equal(rest, entries) {
			return refs, err
		}
		if len(rest) > 0 {
			return slices.Concat(rest, refs[1:]), nil
		}
	}
	return nil, nil
}
