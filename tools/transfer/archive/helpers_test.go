package archive

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// addRecord uploads a pack with one more record of a partition.
func addRecord(ctx context.Context, w *Writer, t *Topic, partition int32) error {
	at := &t.Partitions[partition]
	b := batch.NewBuilder(batch.Options{BaseOffset: ids.Offset(at.End)})
	b.Append(time.Now().UnixMilli(), nil, []byte("value"), nil)
	v, err := b.Bytes()
	if err != nil {
		return err
	}
	var pack Pack
	pack.Add(partition, at, v)
	ref, err := w.Upload(ctx, t, &pack)
	t.Packs = append(t.Packs, ref)
	return err
}

// attempt says how a run of backUp goes.
type attempt struct {
	renews   bool // it saves its progress, and then needs no earlier pack
	isKilled bool
}

// backUp continues the topics of the last run, or begins one, in the order of calls that gregor backup has.
func backUp(ctx context.Context, s *Store, a attempt) error {
	w, err := beginCopy(ctx, s)
	if err != nil || a.isKilled {
		return err
	}
	t := w.Run.Topics[0]
	if a.renews {
		t.Restart(map[int32]int64{0: t.Partitions[0].End}, time.Now())
		t.Packs = nil
		if err := addRecord(ctx, w, t, 0); err != nil {
			return err
		}
	}
	if t.Packs, err = w.Fold(ctx, t, t.Packs); err != nil {
		return err
	}
	return w.Finish(ctx)
}

func beginCopy(ctx context.Context, s *Store) (*Writer, error) {
	w, err := s.Begin(ctx, time.Now(), true)
	if err != nil {
		return nil, err
	}
	w.Run.Topics = w.Last.Topics
	if len(w.Run.Topics) == 0 {
		w.Run.Topics = []*Topic{{Name: "t", Logs: Logs{Partitions: make([]Partition, 1)}}}
	}
	for _, resumed := range w.Resumed.Topics {
		if t := w.Run.Topic(resumed.Name); t != nil && t.ID == resumed.ID {
			t.Logs = resumed.Logs
		}
	}
	if err := addRecord(ctx, w, w.Run.Topics[0], 0); err != nil {
		return nil, err
	}
	return w, w.SaveProgress(ctx, w.Run.Topics)
}

// pruneAll keeps as little as it may.
func pruneAll(ctx context.Context, s *Store) (Pruned, error) {
	return s.Prune(ctx, time.Now().Add(time.Second), time.Now(), true)
}

func checkRun(ctx context.Context, s *Store, r *Run) error {
	for _, t := range r.Topics {
		if err := s.Check(ctx, t, true); err != nil {
			return err
		}
	}
	return nil
}

// checkRuns reads every record of every run, and returns the names of the runs.
func checkRuns(t *testing.T, s *Store) []string {
	t.Helper()
	names, err := s.Runs(t.Context())
	must(t, err)
	for _, name := range names {
		r, err := s.Run(t.Context(), name)
		must(t, err)
		if err := checkRun(t.Context(), s, r); err != nil {
			t.Fatalf("run %s of %v: %v", name, names, err)
		}
	}
	return names
}

func keysWith(m *objectstest.Memory, text string) []string {
	return slices.DeleteFunc(m.Keys(), func(key string) bool { return !strings.Contains(key, text) })
}
