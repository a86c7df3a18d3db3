package backup

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	// root begins all keys of a backup. The layouts of tiered storage ignore them, so no broker changes a backup in its own store.
	root      = "gregor-backup/"
	runsKey   = "runs/"
	runSuffix = ".json.gz"
	// progressKey has the segments that an unfinished run has copied. It is the only object that is ever replaced.
	progressKey = "progress" + runSuffix
	maxRunBytes = 1 << 30
)

// ErrDamaged is wrapped by the error for a run that cannot be decoded.
var ErrDamaged = errors.New("it is damaged")

var mistypedURL = lazyregexp.New(`^[a-z][a-z0-9]+:/?[^/]`)

// Store is the place of a backup.
type Store struct {
	objects  objects.Store
	prefix   string
	segments *remote.Storage
	isFolder bool
}

// Open opens a folder or the URL of a store. It contacts nothing.
func Open(place string) (s *Store, err error) {
	if mistypedURL.MatchString(place) { // the backup would be on this machine, and not in the bucket
		return nil, errors.New("a URL needs two slashes, as in s3://bucket/prefix; write ./ before a folder with such a name")
	}
	s = &Store{isFolder: !strings.Contains(place, "://") || strings.HasPrefix(place, "file://")}
	if !strings.Contains(place, "://") {
		place, err = filepath.Abs(place)
		s.objects = folder{objects.Folder(privateFS{vfs.OS}, place), place}
	} else if s.prefix, err = objects.ParseURL(place); err == nil {
		s.objects, err = objects.Open(objects.Options{URL: place, Getenv: os.Getenv, FS: privateFS{vfs.OS}})
	}
	if err != nil {
		return nil, err
	}
	s.prefix += root
	s.segments, err = remote.Open(remote.Options{Class: remote.AivenClass, Store: s.objects, CacheBytes: 128 << 20,
		Plugin: map[string]string{"key.prefix": s.prefix + "segments/", "chunk.size": "2097152"}})
	return s, err
}

// Close ends all downloads.
func (s *Store) Close() {
	s.segments.Close()
	s.objects.Close()
}

// String names the store for people, without secrets.
func (s *Store) String() string {
	return strings.TrimSpace(s.objects.String() + " " + strings.TrimSuffix(s.prefix, root))
}

// Runs returns the names of the runs, the newest first.
func (s *Store) Runs(ctx context.Context) (names []string, err error) {
	err = s.objects.List(ctx, s.prefix+runsKey, func(o objects.Object) error {
		if name, ok := strings.CutSuffix(strings.TrimPrefix(o.Key, s.prefix+runsKey), runSuffix); ok && RunNumber(name) > 0 {
			names = append(names, name)
		}
		return nil
	})
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(RunNumber(b)-RunNumber(a), strings.Compare(b, a)) })
	return names, err
}

// runName begins with a number, so that a wrong clock does not reorder the runs. Its end keeps two simultaneous runs apart.
func runName(number int, t time.Time) string {
	return fmt.Sprintf("%d-%s-%s", number, t.UTC().Format("20060102T150405Z"), strings.ToLower(rand.Text()[:6]))
}

// RunNumber returns the number with which the name of a run begins, or 0.
func RunNumber(name string) int {
	text, _, _ := strings.Cut(name, "-")
	n, _ := strconv.Atoi(text)
	return n
}

// Run reads a run.
func (s *Store) Run(ctx context.Context, name string) (*Run, error) {
	return s.read(ctx, runsKey+name+runSuffix)
}

func (s *Store) read(ctx context.Context, key string) (*Run, error) {
	b, err := s.objects.GetAll(ctx, s.prefix+key, maxRunBytes)
	if err != nil {
		return nil, err
	}
	var r Run
	unzipped, err := gzip.NewReader(bytes.NewReader(b))
	if err == nil {
		b, err = io.ReadAll(io.LimitReader(unzipped, maxRunBytes)) // verifies the checksum
	}
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	switch {
	case r.Format > format:
		return nil, fmt.Errorf("%s has format %d; use a later release of gregor", s.prefix+key, r.Format)
	case err != nil || r.Format != format || slices.Contains(r.Topics, nil):
		return nil, fmt.Errorf("%s: %w", s.prefix+key, ErrDamaged)
	}
	return &r, nil
}

func (s *Store) write(ctx context.Context, key string, r *Run) error {
	var b bytes.Buffer
	zipped := gzip.NewWriter(&b)
	if err := errors.Join(json.NewEncoder(zipped).Encode(r), zipped.Close()); err != nil {
		return err
	}
	return s.objects.Put(ctx, s.prefix+key, bytes.NewReader(b.Bytes()), int64(b.Len()))
}

// Check returns an error that satisfies remote.IsDamage if a segment is missing or has another size. With `deep` it reads every batch.
func (s *Store) Check(ctx context.Context, p catalog.Partition, segments []Segment, deep bool) error {
	if len(segments) == 0 {
		return nil
	}
	sizes := map[ID]int64{}
	err := s.segments.Stored(ctx, p, func(o remote.Stored) error {
		if o.Uploaded {
			sizes[ID(o.ID)] = o.LogBytes
		}
		return nil
	})
	for i := 0; i < len(segments) && err == nil; i++ {
		if seg := segments[i]; sizes[seg.ID] != seg.Bytes {
			err = fmt.Errorf("the segment %020d-%s, up to offset %d: %w, or has another size", seg.Start, ids.UUID(seg.ID), seg.End-1, objects.ErrNotFound)
		} else if deep {
			err = s.EachBatch(ctx, p, seg, func(batch.View) error { return nil })
		}
	}
	return err
}

// EachBatch calls a function for the verified batches of a segment. The function must neither change nor keep a batch.
func (s *Store) EachBatch(ctx context.Context, p catalog.Partition, seg Segment, each func(batch.View) error) error {
	next, end := ids.Offset(seg.Start), ids.Offset(seg.End)
	err := s.segments.EachBatch(ctx, catalog.Piece{Segment: seg.in(p), From: next, To: end}, func(v batch.View) (bool, error) {
		if v.BaseOffset() != next {
			return false, nil
		}
		next = v.NextOffset()
		return true, each(v)
	})
	if err == nil && next != end {
		err = fmt.Errorf("%w: the segment %020d-%s has no batch at offset %d", partlog.ErrCorrupt, seg.Start, ids.UUID(seg.ID), next)
	}
	return err
}
