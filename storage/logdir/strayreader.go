package logdir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
)

// StrayReplica is a stray directory with a replica or a part of one. It may be deleted when others are known to have its records.
type StrayReplica struct {
	Dir       *Dir
	Path      string
	Topic     ids.TopicID // zero for a part of a log, and for a replica that has lost its id
	TopicName string      // from the folder's name, and perhaps truncated
	Partition int32
	Committed ids.Offset // see retired.Decision
}

func (d *Dir) noteStrayReplica(folder string, topic ids.TopicID) {
	noted, _ := d.retired.strays.committed.LoadAndDelete(folder)
	committed, _ := noted.(ids.Offset)
	if tp, _, named := retired.ParseName(filepath.Base(folder)); named {
		d.retired.strays.mu.Lock()
		defer d.retired.strays.mu.Unlock()
		d.retired.strays.replicas = append(d.retired.strays.replicas, StrayReplica{d, folder, topic, tp.Topic, tp.Partition, committed})
	}
}

// TakeStrayReplicas returns those that MeasureStrays has found since the last call. It does no I/O.
func (d *Dir) TakeStrayReplicas() (found []StrayReplica) {
	d.retired.strays.mu.Lock()
	defer d.retired.strays.mu.Unlock()
	found, d.retired.strays.replicas = d.retired.strays.replicas, nil
	return found
}

// Segments returns the paths of the files with records, the newest first. Without a topic id, these are all but the auxiliary files.
func (r StrayReplica) Segments() (paths []string, err error) {
	entries, err := r.Dir.fs.ReadDir(r.Path)
	for _, e := range slices.Backward(entries) {
		if e.IsDir {
			return nil, fmt.Errorf("it contains the directory %s", e.Name)
		}
		isSegment := strings.HasSuffix(e.Name, ".log") || strings.HasSuffix(e.Name, ".log.swap")
		if isSegment || r.Topic.IsZero() && !isAuxiliary(e.Name) {
			paths = append(paths, r.Path+"/"+e.Name)
		}
	}
	return paths, err
}

// EachBatch calls visit for the batches of one of the Segments, until it returns an error.
func (r StrayReplica) EachBatch(name string, visit func(segment.Header, *io.SectionReader) error) error {
	f, err := r.Dir.fs.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	scanner := segment.NewScanner(f, 0, size)
	defer scanner.Close()
	for {
		h, at, err := scanner.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := visit(h, io.NewSectionReader(f, at, int64(h.Size))); err != nil {
			return err
		}
	}
}

// SegmentTail is the end of one of the Segments.
type SegmentTail struct {
	Path     string
	Position int64
}

// maxTailBytes bounds the memory and the space that SaveTails needs.
const maxTailBytes = 16 << 20

// ErrLongTails is returned by SaveTails if the whole directory must stay instead.
var ErrLongTails = errors.New("too many of its last batches are not found on the leader")

// SaveTails copies the tails durably to a new stray directory without a topic id, and returns its path.
func (r StrayReplica) SaveTails(tails []SegmentTail) (folder string, err error) {
	contents, room := make([][]byte, len(tails)), int64(maxTailBytes)
	for i, t := range tails {
		if contents[i], err = r.readTail(t, room); err != nil {
			return "", err
		}
		room -= int64(len(contents[i]))
	}
	tp, _, _ := retired.ParseName(filepath.Base(r.Path))
	draft := r.Dir.newPath(tp, retired.DeleteSuffix) // the next start removes an incomplete copy
	folder = r.Dir.newPath(tp, retired.StraySuffix)
	err = r.Dir.fs.MkdirAll(draft)
	for i := 0; i < len(tails) && err == nil; i++ {
		err = partlog.ReplaceFile(r.Dir.fs, draft+"/"+filepath.Base(tails[i].Path), contents[i])
	}
	if err == nil {
		err = r.Dir.fs.Rename(draft, folder)
	}
	if err != nil {
		return "", errors.Join(err, deletion.RemoveAll(r.Dir.fs, draft, deletion.Copied))
	}
	r.Dir.retired.strays.add(folder)
	return folder, r.Dir.fs.SyncDir(r.Dir.Path)
}

func (r StrayReplica) readTail(t SegmentTail, limit int64) ([]byte, error) {
	f, err := r.Dir.fs.OpenFile(t.Path, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size-t.Position > limit {
		return nil, ErrLongTails
	}
	return io.ReadAll(io.NewSectionReader(f, t.Position, size-t.Position))
}

// Delete removes the directory. It renames it first, so that the next start ends an interrupted removal.
func (r StrayReplica) Delete() error {
	tp, _, _ := retired.ParseName(filepath.Base(r.Path))
	to := r.Dir.newPath(tp, retired.DeleteSuffix)
	if err := r.Dir.fs.Rename(r.Path, to); err != nil {
		return err
	}
	return errors.Join(r.Dir.fs.SyncDir(r.Dir.Path), deletion.RemoveAll(r.Dir.fs, to, deletion.Copied))
}
