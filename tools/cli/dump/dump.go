// Package dump prints the files of data directories as text, or as JSON with one object per line. It
// reads all file formats of Kafka, including damaged files. It never changes a file.
//
// The name of a file determines its reader. A reader prints one line per entry. If it finds damage, it
// prints a line with the position and the reason. After a batch with a wrong checksum it continues.
// After an impossible length it stops, because the next batch cannot be found.
//
// With Options.Records, the memory is limited by the largest batch (maxBatch). Only small text files
// are read as a whole.
//
// AsKafka prints segments, indexes and snapshots in the format of Kafka's kafka-dump-log.
//
// Secrets are printed as [hidden]: keys of SCRAM credentials, and values of configuration keys of type
// password.
package dump

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Decoder names the format of the records in a log.
type Decoder string

// The decoders. With ByFolder, the name of the partition's directory determines the decoder.
const (
	ByFolder     Decoder = ""
	Plain        Decoder = "plain"        // arbitrary keys and values
	Metadata     Decoder = "metadata"     // __cluster_metadata and snapshots of it
	Groups       Decoder = "groups"       // __consumer_offsets
	Transactions Decoder = "transactions" // __transaction_state
	Shares       Decoder = "shares"       // __share_group_state
	Remote       Decoder = "remote"       // __remote_log_metadata
)

// Options are the settings of Run.
type Options struct {
	JSON    bool
	Records bool // also print the records of each batch
	Decoder Decoder
}

// Decoders are the decoders that a user can choose.
var Decoders = []Decoder{Plain, Metadata, Groups, Transactions, Shares, Remote}

// ErrUnknownFile means that Kafka has no file with such a name.
var ErrUnknownFile = errors.New("not a file of a data directory")

// Run prints the files and directories in paths to w, and returns the number of damaged places. It
// returns an error if a file cannot be opened or if writing to w fails. Damage in a file is not an
// error.
func Run(fsys vfs.FS, paths []string, o Options, w io.Writer) (damaged int, err error) {
	d := &dumper{fs: fsys, o: o, out: newPrinter(w, o.JSON)}
	for _, p := range paths {
		if err = d.path(p); err != nil {
			break
		}
	}
	if unwritten := d.out.flush(); unwritten != nil {
		err = unwritten // a write error has precedence over a read error
	}
	return d.damaged, err
}

type dumper struct {
	fs      vfs.FS
	o       Options
	out     *printer
	damaged int
}

// path prints a file, or a directory with everything below it.
func (d *dumper) path(p string) error {
	info, err := d.fs.Stat(p)
	switch {
	case err != nil:
		return err
	case info.IsDir:
		return d.folder(p)
	}
	return d.file(p)
}

// folder prints the files in a directory and its subdirectories. If the format of a file is unknown,
// it prints only the name of the file.
func (d *dumper) folder(dir string) error {
	names, err := d.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range names {
		p := filepath.Join(dir, e.Name)
		if e.IsDir {
			err = d.folder(p)
		} else if err = d.file(p); errors.Is(err, ErrUnknownFile) {
			d.out.begin(p)
			d.out.line("other")
			err = nil
		}
		if err != nil {
			return err
		}
	}
	return d.out.err
}

// reader prints one kind of file.
type reader func(d *dumper, f vfs.File, size int64) error

// file prints a file. Damage in the file is printed as a line, not returned. The error is set if the
// file cannot be opened or the output cannot be written.
func (d *dumper) file(name string) error {
	read, ok := readerFor(filepath.Base(name))
	if !ok {
		return fmt.Errorf("%s: %w", name, ErrUnknownFile)
	}
	f, err := d.fs.OpenFile(name, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	d.out.begin(name)
	var bad *damage
	if err := read(d, f, size); errors.As(err, &bad) {
		d.tell(bad)
	} else if err != nil {
		return err
	}
	return d.out.err
}

// damage is an error in a file after which its reader cannot continue.
type damage struct {
	pos    int64
	reason string
}

func (e *damage) Error() string { return fmt.Sprintf("byte %d: %s", e.pos, e.reason) }

func broken(pos int64, format string, args ...any) error {
	return &damage{pos, fmt.Sprintf(format, args...)}
}

// tell prints a line for damage.
func (d *dumper) tell(b *damage) {
	d.damaged++
	d.out.line("damage", num("position", b.pos), text("problem", b.reason))
}

// readersByName contains the readers for files with a fixed name.
var readersByName = map[string]reader{
	logdir.MetaFile:                (*dumper).properties,
	logdir.CleanFile:               (*dumper).json,
	quorumState:                    (*dumper).json,
	privatefile.HighWatermark:      (*dumper).mark,
	partlog.MetadataFile:           (*dumper).partitionMetadata,
	producers.RecentFile:           (*dumper).recentBatches,
	epochs.FileName:                (*dumper).checkpoint,
	logdir.RecoveryFile:            (*dumper).checkpoint,
	logdir.StartFile:               (*dumper).checkpoint,
	logdir.ReplicationFile:         (*dumper).checkpoint,
	logdir.CleanerFile:             (*dumper).checkpoint,
	logdir.LockFile:                (*dumper).empty,
	"bootstrap" + checkpointSuffix: (*dumper).batches,
}

// bySuffix maps suffixes to readers, for files whose name begins with an offset.
var bySuffix = map[string]reader{
	segment.LogSuffix:      (*dumper).batches,
	segment.CutSuffix:      (*dumper).batches,
	segment.IndexSuffix:    (*dumper).offsetIndex,
	segment.TimeSuffix:     (*dumper).timeIndex,
	segment.TxnSuffix:      (*dumper).txnIndex,
	segment.SnapshotSuffix: (*dumper).producers,
	checkpointSuffix:       (*dumper).batches,
}

const (
	quorumState      = "quorum-state"
	checkpointSuffix = ".checkpoint"
)

// readerFor returns the reader for the name of a file. It ignores temporary suffixes such as .deleted
// and .swap.
func readerFor(name string) (reader, bool) {
	for _, tail := range []string{segment.DeletedSuffix, segment.CleanedSuffix, segment.SwapSuffix, ".tmp", ".part"} {
		name = strings.TrimSuffix(name, tail)
	}
	if r, ok := readersByName[name]; ok {
		return r, true
	}
	if _, ok := baseOf(name); ok {
		r, ok := bySuffix[filepath.Ext(name)]
		return r, ok
	}
	return nil, false
}

// baseOf returns the offset in the first 20 digits of a file's name.
func baseOf(name string) (ids.Offset, bool) {
	if len(name) < 20 {
		return 0, false
	}
	n := int64(0)
	for _, c := range []byte(name[:20]) {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return ids.Offset(n), n >= 0
}
