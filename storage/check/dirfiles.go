package check

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func readOnly(err error) bool { return errors.Is(err, syscall.EROFS) }

const (
	bootstrapFile = "bootstrap.checkpoint"
	quorumState   = "quorum-state"
	// firstUnreservedID is the first directory id that may be assigned. Smaller ids are
	// reserved: some mean "unassigned" and "lost".
	firstUnreservedID = 100
)

// checkpointFiles are the files with an offset for each partition.
var checkpointFiles = [...]string{logdir.RecoveryFile, logdir.StartFile, logdir.ReplicationFile, logdir.CleanerFile}

// ownFiles holds the contents of the files that belong to a data directory, and not to one of its
// partitions.
type ownFiles struct {
	*checker
	dir     string
	clean   bool // the directory was closed cleanly, so all records were flushed
	offsets [len(checkpointFiles)]logdir.Offsets
	renamed map[ids.TopicPartition]bool // the partitions that have a folder with a suffix
}

func (c *checker) ownFiles(dir string, names []vfs.Entry) *ownFiles {
	o := &ownFiles{checker: c, dir: dir, renamed: map[ids.TopicPartition]bool{}}
	c.meta(dir)
	losses, err := logdir.ReadLosses(c.fs, dir)
	if err != nil {
		c.find(dir+"/"+logdir.LossFile, -1, "cannot be read: %v", err)
	}
	for _, l := range losses {
		c.find(dir+"/"+logdir.LossFile, -1, "%v were lost with their files: write them again from their source, and delete this file", l)
	}
	for i, name := range checkpointFiles {
		o.offsets[i] = c.offsets(dir + "/" + name)
	}
	if b, ok := c.read(dir + "/" + logdir.CleanFile); ok {
		o.clean = true
		var mark struct{ Version, BrokerEpoch *int64 }
		if err := json.Unmarshal(b, &mark); len(b) > 0 && (err != nil || mark.Version == nil || mark.BrokerEpoch == nil) {
			c.repairable(dir+"/"+logdir.CleanFile, 0, "no version and brokerEpoch in %.80q", b)
		}
	}
	if slices.ContainsFunc(names, func(e vfs.Entry) bool { return e.Name == bootstrapFile }) {
		c.snapshot(dir + "/" + bootstrapFile)
	}
	if b, ok := c.read(dir + "/" + privatefile.RemoteSegments); ok {
		if _, _, err := catalog.DecodeSnapshot(b); err != nil {
			c.repairable(dir+"/"+privatefile.RemoteSegments, -1, "%v", err)
		}
	}
	return o
}

// meta verifies the file meta.properties and compares it with the same file in the other directories.
func (c *checker) meta(dir string) {
	name := dir + "/" + logdir.MetaFile
	b, ok := c.read(name)
	if !ok {
		c.find(name, -1, "missing: the directory is not formatted, no server starts with it")
		return
	}
	m, err := logdir.ParseMeta(b)
	if err != nil {
		c.find(name, 0, "%v", err)
		return
	}
	if id := ids.UUID(m.DirectoryID); !m.DirectoryID.IsZero() && reserved(id) {
		c.find(name, int64(strings.Index(string(b), "directory.id")), "directory.id %s is reserved", id)
	}
	for _, other := range c.order {
		o := c.metas[other]
		switch {
		case o.ClusterID != m.ClusterID:
			c.find(name, int64(strings.Index(string(b), "cluster.id")), "cluster.id is %s, that of %s is %s", m.ClusterID, other, o.ClusterID)
		case o.NodeID != m.NodeID:
			c.find(name, int64(strings.Index(string(b), "node.id")), "node.id is %d, that of %s is %d", m.NodeID, other, o.NodeID)
		case o.DirectoryID == m.DirectoryID && !m.DirectoryID.IsZero():
			c.find(name, int64(strings.Index(string(b), "directory.id")), "%s has the same directory.id %s", other, m.DirectoryID)
		}
	}
	c.metas[dir] = m
	c.order = append(c.order, dir)
}

// reserved reports whether an id is one of the first hundred numbers.
func reserved(id ids.UUID) bool { return id == ids.UUID{15: id[15]} && id[15] < firstUnreservedID }

func (c *checker) offsets(name string) logdir.Offsets {
	b, _ := c.read(name)
	if len(b) == 0 { // Kafka creates its checkpoints empty, and writes some of them late or never
		return logdir.Offsets{}
	}
	o, err := logdir.ParseOffsets(b)
	if err != nil {
		c.repairable(name, lineOf(b, err), "%v", err)
		return logdir.Offsets{}
	}
	return o
}

// lineOf returns the position of the line that a parser's error names ("line 3: …").
func lineOf(b []byte, err error) int64 {
	_, rest, ok := strings.Cut(err.Error(), "line ")
	n := 0
	for ok && len(rest) > 0 && rest[0] >= '0' && rest[0] <= '9' {
		n, rest = n*10+int(rest[0]-'0'), rest[1:]
	}
	pos := int64(0)
	for line := range strings.Lines(string(b)) {
		if n--; n <= 0 {
			break
		}
		pos += int64(len(line))
	}
	return pos
}

// mayHaveFile returns true if a data directory may have a file of this name.
func (o *ownFiles) mayHaveFile(name string) bool {
	if privatefile.Transient.Has(name) { // a kill leaves it
		return true
	}
	name = strings.TrimSuffix(name, ".tmp")
	switch name {
	case logdir.MetaFile, logdir.CleanFile, logdir.LockFile, bootstrapFile:
		return true
	}
	return slices.Contains(checkpointFiles[:], name) || privatefile.LogDirectory.Has(name)
}

// checkpointEntries holds the checkpoints' entries for a partition, -1 where there is none.
type checkpointEntries struct {
	known                              bool
	recovery, start, replicated, clean ids.Offset
	dir                                string
	closed                             bool // the directory was closed cleanly, so all records were flushed
	stray                              bool
}

// take returns the checkpoints' entries for a partition and removes them.
func (o *ownFiles) take(tp ids.TopicPartition) checkpointEntries {
	f := checkpointEntries{known: true, dir: o.dir, closed: o.clean}
	for i, to := range []*ids.Offset{&f.recovery, &f.start, &f.replicated, &f.clean} {
		*to = ids.NoOffset
		if off, ok := o.offsets[i][tp]; ok {
			*to = off
			delete(o.offsets[i], tp)
		}
	}
	return f
}

// leftOver is called after all partitions were checked. It reports the checkpoint entries of
// partitions that do not exist. It ignores entries with offset 0: a partition without records needs no
// directory. A clean stop leaves no recovery point of a deleted partition, so its folder was then removed by hand.
func (o *ownFiles) leftOver() {
	for i, name := range checkpointFiles {
		b, _ := o.read(o.dir + "/" + name)
		for _, tp := range slices.SortedFunc(maps.Keys(o.offsets[i]), func(a, b ids.TopicPartition) int { return strings.Compare(a.String(), b.String()) }) {
			off := o.offsets[i][tp]
			at := int64(strings.Index(string(b), fmt.Sprintf("\n%s %d ", tp.Topic, tp.Partition)) + 1)
			switch {
			case off == 0:
			case name == logdir.RecoveryFile && o.clean && !o.renamed[tp]:
				o.find(o.dir+"/"+name, at, "%s has an offset, but no directory here: its records before offset %d are missing, unless another disk has the directory", tp, off)
			default:
				o.repairable(o.dir+"/"+name, at, "%s has an offset, but no directory here: its records are missing, unless it was deleted or moved", tp)
			}
		}
	}
}
