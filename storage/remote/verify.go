package remote

import (
	"context"

	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// Verify checks that the objects of a segment exist and have the right sizes. With `deep` it also checks the indexes
// and every batch. It does not use the cache. A missing object is objects.ErrNotFound, and damage is partlog.ErrCorrupt.
func (s *Storage) Verify(ctx context.Context, seg *catalog.Segment, deep bool) error {
	return s.retryDamaged(seg, func() error {
		var e entry
		if _, err := s.manifestNeed(seg).load(ctx, &e); err != nil {
			return err
		}
		m := e.value.(*manifest)
		if err := s.verifySizes(ctx, m); err != nil || !deep {
			return err
		}
		if err := s.verifyIndexes(ctx, seg, m); err != nil {
			return err
		}
		return s.verifyLog(ctx, seg, m)
	})
}

func (s *Storage) verifySizes(ctx context.Context, m *manifest) error {
	want := map[string]int64{logSuffix: m.storedSize()}
	for _, at := range m.indexes {
		want[indexesSuffix] = max(want[indexesSuffix], at.position+at.size)
	}
	suffixes, required := s.layout.suffixes()
	for _, suffix := range suffixes[:required] {
		if suffix == manifestSuffix {
			continue
		}
		size, err := s.store.Size(ctx, m.stem+suffix)
		if err != nil {
			return err
		}
		if n, known := want[suffix]; known && size != n {
			return corrupt(m.stem+suffix, "it has %d bytes, not %d", size, n)
		}
	}
	return nil
}

func (s *Storage) verifyIndexes(ctx context.Context, seg *catalog.Segment, m *manifest) error {
	for k := range indexKinds {
		b, err := s.layout.index(ctx, m, k)
		if err != nil {
			return err
		}
		switch k {
		case producerSnapshot:
			_, err = producers.ParseInfo(b)
		case epochCheckpoint:
			_, err = epochs.Parse(b)
		case txnIndex:
			if seg.NoAborts && len(b) > 0 {
				return corrupt(m.stem, "the metadata says that the segment has no aborted transactions, but it has a %s", k)
			}
			_, err = parseTxnIndex(seg, b)
		}
		if err != nil {
			return corrupt(m.stem, "the %s: %v", k, err)
		}
	}
	return nil
}

func (s *Storage) verifyLog(ctx context.Context, seg *catalog.Segment, m *manifest) error {
	buf := getBuffer(m.blockAt(0, s.blockBytes).size())
	defer putBuffer(buf)
	for c := newLogChecker(seg, m.batchEpochs, 0); c.read < seg.Size; {
		b := m.blockAt(c.read, s.blockBytes)
		if err := m.readBlock(ctx, s.store, b, buf[:b.size()]); err != nil {
			return err
		}
		if err := c.check(buf[:b.size()]); err != nil {
			return corrupt(m.stem+logSuffix, "%v", err)
		}
		if c.otherEpoch && m.batchEpochs != nil {
			return corrupt(m.stem+logSuffix, "a batch before byte %d has a wrong leader epoch", c.read)
		}
	}
	return nil
}
