package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// apacheLayout is the layout of Apache Kafka's LocalTieredStorage: a plain copy of each file.
//
//	<rsm.config.dir>/kafka-tiered-storage/<topic>-<partition>-<topic id>/<start offset, 20 digits>-<segment id><suffix>
type apacheLayout struct {
	store  objects.Store
	prefix string
}

// apacheSuffixes has the log, and then the other files in the order of their kinds.
var apacheSuffixes = []string{logSuffix, ".index", ".timeindex", ".snapshot", ".leader_epoch_checkpoint", ".txnindex"}

func openApache(o Options, store *countedStore) (layout, error) {
	const root = "kafka-tiered-storage/"
	dir := strings.TrimSpace(o.Plugin["dir"])
	switch {
	case o.URL != "":
		return nil, errors.New("gregor.remote.storage.url does not work with LocalTieredStorage: remove the URL or remote.log.storage.manager.class.name")
	case store.Store != nil:
	case dir == "":
		return nil, errors.New("LocalTieredStorage has no directory: set rsm.config.dir")
	default:
		var err error
		store.Store, err = objects.Open(objects.Options{FS: o.FS, Observe: o.Observe, Plugin: map[string]string{
			"storage.backend.class": "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage", "storage.root": dir}})
		if err != nil {
			return nil, fmt.Errorf("rsm.config.dir: %w", err)
		}
	}
	return &apacheLayout{store, root}, nil
}

func (l *apacheLayout) root() string { return l.prefix }

// marks is outside the root, which has only folders of partitions.
func (l *apacheLayout) marks() string { return "" }

func (l *apacheLayout) folder(p catalog.Partition) string {
	return fmt.Sprintf("%s%s-%d-%s/", l.prefix, p.Topic, p.Partition, p.TopicID)
}

func (l *apacheLayout) parseFolder(name string) (p catalog.Partition, ok bool) {
	name, p.TopicID, ok = cutTopicID(name)
	dash := strings.LastIndexByte(name, '-')
	if !ok || dash < 1 {
		return p, false
	}
	p.Topic = name[:dash]
	p.Partition, ok = parsePartitionNumber(name[dash+1:])
	return p, ok
}

func (l *apacheLayout) stem(seg *catalog.Segment) (string, error) {
	return l.folder(seg.Partition) + segmentName(seg), nil
}

func (l *apacheLayout) suffixes() ([]string, int) { return apacheSuffixes, len(apacheSuffixes) - 1 }

func (l *apacheLayout) upload(ctx context.Context, seg *catalog.Segment, f Files, log *checkedLog) ([]byte, error) {
	stem := l.folder(seg.Partition) + segmentName(seg)
	for k := range indexKinds {
		b := f.index(k)
		if k == txnIndex && b == nil {
			continue
		}
		if err := l.store.Put(ctx, stem+apacheSuffixes[k+1], bytes.NewReader(b), int64(len(b))); err != nil {
			return nil, err
		}
	}
	return nil, l.store.Put(ctx, stem+logSuffix, log, seg.Size)
}

func (l *apacheLayout) manifest(_ context.Context, seg *catalog.Segment) (*manifest, error) {
	m := &manifest{stem: l.folder(seg.Partition) + segmentName(seg), size: seg.Size}
	for k := range m.indexes {
		m.indexes[k].size = unknownSize
	}
	return m, nil
}

func (l *apacheLayout) index(ctx context.Context, m *manifest, k kind) ([]byte, error) {
	b, err := l.store.GetAll(ctx, m.stem+apacheSuffixes[k+1], maxIndexBytes)
	if k == txnIndex && errors.Is(err, objects.ErrNotFound) {
		// The index is also missing if the whole segment is. Aborted records would then be served.
		_, err = l.store.Size(ctx, m.stem+logSuffix)
	}
	return b, err
}

func (l *apacheLayout) describe(context.Context, *catalog.Segment) (bool, error) { return false, nil }
