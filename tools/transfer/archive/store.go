package archive

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/internal/semaphore"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	// root begins all keys of a backup. The layouts of tiered storage ignore them, so no broker changes a backup in its own store.
	// The keys in this package are without it.
	root       = "gregor-backup/"
	runsKey    = "runs/"
	jsonSuffix = ".json.gz"
	// maxJSONBytes limits a run and a list, with and without compression.
	maxJSONBytes = 1 << 30
	// parallelCalls is the number of requests that one task sends to the store at a time.
	parallelCalls = 16
)

var (
	// ErrDamaged is wrapped by the error for an object that cannot be decoded.
	ErrDamaged = errors.New("it is damaged")
	// ErrNoRuns means that a place has no finished run.
	ErrNoRuns = errors.New("it has no finished run of gregor backup; name the place that --to had")
)

// IsDamage reports whether an error means that an object is missing or wrong, and not that the store has failed.
func IsDamage(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, objects.ErrNotFound) || errors.Is(err, objects.ErrShort)
}

var mistypedURL = lazyregexp.New(`^[a-z][a-z0-9]+:/?[^/]`)

// Store is the place of a backup. It is safe for concurrent use.
type Store struct {
	objects objects.Store
	prefix  string
	memory  *semaphore.Weighted // for the packs that are being read
	// IsFolder is set if only the owner can read the objects.
	IsFolder bool
}

// Open opens a folder or the URL of a store. It contacts nothing. `getenv` has the store's credentials.
func Open(place string, getenv func(string) string) (*Store, error) {
	if mistypedURL.MatchString(place) { // the backup would be on this machine, and not in the bucket
		return nil, errors.New("a URL needs two slashes, as in s3://bucket/prefix; write ./ before a directory with such a name")
	}
	if !strings.Contains(place, "://") {
		place, err := filepath.Abs(place)
		s := newStore(folder{objects.Folder(privateFS{vfs.OS}, place), place}, "")
		s.IsFolder = true
		return s, err
	}
	prefix, err := objects.ParseURL(place)
	if err != nil {
		return nil, err
	}
	in, err := objects.Open(objects.Options{URL: place, Getenv: getenv, FS: privateFS{vfs.OS}, WriteOnce: true})
	s := newStore(in, prefix)
	s.IsFolder = strings.HasPrefix(place, "file://")
	return s, err
}

func newStore(in objects.Store, prefix string) *Store {
	return &Store{objects: in, prefix: prefix + root, memory: semaphore.New(readMemory)}
}

// Close closes the connections.
func (s *Store) Close() { s.objects.Close() }

// String names the store for people, without secrets.
func (s *Store) String() string {
	return strings.TrimSpace(s.objects.String() + " " + strings.TrimSuffix(s.prefix, root))
}

func runKey(name string) string { return runsKey + name + jsonSuffix }

// Runs returns the names of the runs, the newest first.
func (s *Store) Runs(ctx context.Context) ([]string, error) {
	found, err := s.list(ctx, runsKey)
	return runsIn(found), err
}

func runsIn(found []objects.Object) (names []string) {
	for _, o := range found {
		name := strings.TrimSuffix(strings.TrimPrefix(o.Key, runsKey), jsonSuffix)
		if runKey(name) == o.Key && RunNumber(name) > 0 {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(RunNumber(b)-RunNumber(a), strings.Compare(b, a)) })
	return names
}

// Named returns the runs that have a name or a number, or all if the text is empty.
func Named(runs []string, text string) ([]string, error) {
	if len(runs) == 0 {
		return nil, ErrNoRuns
	}
	found := slices.DeleteFunc(slices.Clone(runs), func(run string) bool {
		return text != "" && run != text && !strings.HasPrefix(run, text+"-")
	})
	if len(found) == 0 {
		return nil, fmt.Errorf("it has no run %s; the newest are %s", text, newest(runs))
	}
	return found, nil
}

// newest lists the first few runs for people.
func newest(runs []string) string { return strings.Join(runs[:min(len(runs), 5)], ", ") }

// Choose reads the newest run of Named for which `fits` returns nil. If there is none, the error is that for the newest.
func (s *Store) Choose(ctx context.Context, runs []string, text string, fits func(*Run) error) (*Run, error) {
	named, unfit := Named(runs, text)
	for _, name := range named {
		r, err := s.Run(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("%w; --run chooses another run, and the newest are %s", err, newest(runs))
		}
		if err = fits(r); err == nil {
			return r, nil
		}
		unfit = cmp.Or(unfit, fmt.Errorf("%s has %w", strings.TrimSpace("no run "+text), err))
	}
	return nil, unfit
}

// Run reads a run.
func (s *Store) Run(ctx context.Context, name string) (*Run, error) {
	return s.readRun(ctx, runKey(name))
}

func (s *Store) readRun(ctx context.Context, key string) (*Run, error) {
	var r Run
	err := s.readJSON(ctx, key, &r)
	switch {
	case r.Format > format:
		return nil, fmt.Errorf("%s has format %d; use a later release of gregor", s.prefix+key, r.Format)
	case err != nil:
		return nil, err
	case r.Format < 1 || slices.Contains(r.Topics, nil):
		return nil, fmt.Errorf("%s: %w", s.prefix+key, ErrDamaged)
	case r.Format == 1:
		r.upgrade()
	}
	return &r, nil
}

// Fingerprint returns 8 bytes that change with the saved records of a topic.
func (t *Topic) Fingerprint() []byte {
	sum := sha256.New()
	sum.Write(t.ID[:])
	for _, p := range t.Partitions {
		fmt.Fprintln(sum, p.Start, p.End)
		for _, s := range p.Segments {
			sum.Write(s.ID[:])
		}
		if p.Copy > 0 {
			fmt.Fprintln(sum, p.Copy, p.LastEpoch, p.LastCRC)
		}
		for _, l := range p.LeftOut {
			fmt.Fprintln(sum, l.Producer, l.From)
		}
	}
	return sum.Sum(nil)[:8]
}

func (s *Store) list(ctx context.Context, prefix string) (found []objects.Object, _ error) {
	err := s.objects.List(ctx, s.prefix+prefix, func(o objects.Object) error {
		o.Key = strings.TrimPrefix(o.Key, s.prefix)
		found = append(found, o)
		return nil
	})
	return found, err
}

func (s *Store) put(ctx context.Context, key string, data []byte) error {
	return s.objects.Put(ctx, s.prefix+key, bytes.NewReader(data), int64(len(data)))
}

func (s *Store) readJSON(ctx context.Context, key string, into any) error {
	data, err := s.objects.GetAll(ctx, s.prefix+key, maxJSONBytes)
	if err != nil {
		return err
	}
	return decode(s.prefix+key, data, into)
}

// decode is the inverse of encode. The checksum of gzip shows damage.
func decode(key string, data []byte, into any) error {
	unzipped, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(unzipped, maxJSONBytes))
	}
	if err == nil {
		err = json.Unmarshal(data, into)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", key, ErrDamaged)
	}
	return nil
}

// zippers keeps the writers, of which each takes almost 1 MB.
var zippers = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// encode appends a value as JSON in gzip.
func encode(dst []byte, value any) ([]byte, error) {
	out, zipper := bytes.NewBuffer(dst), zippers.Get().(*gzip.Writer)
	defer zippers.Put(zipper)
	zipper.Reset(out)
	err := errors.Join(json.NewEncoder(zipper).Encode(value), zipper.Close())
	zipper.Reset(nil) // the pool must not keep a pack's buffer
	return out.Bytes(), err
}
