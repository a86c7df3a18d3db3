package logdir

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Folders have Kafka's names. So where the disk ignores case, orders-0 and Orders-0 are one folder. It belongs to the
// partition whose name it has exactly, and the other log is refused. The disk alone cannot decide that, because a log
// has no folder before its first record.

// FolderNames decides which partition of a Set may have the folder of a name.
type FolderNames struct {
	s       *Set
	refused sync.Map // the partitions of Refused
}

// claim says which topic has the name of a folder. It ends when its partition has left the directory.
type claim struct {
	topic   string
	opening int // calls that will put the partition into the maps of the Set
}

func folded(tp ids.TopicPartition) ids.TopicPartition {
	return ids.TopicPartition{Topic: strings.ToLower(tp.Topic), Partition: tp.Partition}
}

// IgnoresCase reports whether any directory takes names that differ only in case for one name.
func (n *FolderNames) IgnoresCase() bool {
	return slices.ContainsFunc(n.s.dirs, func(d *Dir) bool { return d.ignoresCase })
}

// ownerOf returns the partition that has the folder which tp would have in d. Callers hold Set.mu.
func (n *FolderNames) ownerOf(d *Dir, tp ids.TopicPartition) (owner ids.TopicPartition, ok bool) {
	key := folded(tp)
	c := d.claims[key]
	if c == nil {
		return owner, false
	}
	owner = ids.TopicPartition{Topic: c.topic, Partition: tp.Partition}
	e, f := n.s.logs[owner], n.s.futures[owner]
	isOpen := e != nil && e.dir == d || f != nil && f.dir == d
	hasFolder := n.s.found[owner] == d || n.s.secondDirs[owner] == d || slices.Contains(n.s.Retired.queuedIn[owner], d)
	return owner, c.opening > 0 || isOpen || hasFolder || c.topic == ids.MetadataTopic
}

// dropEndedClaim frees the memory of a claim. Callers hold Set.mu.
func (n *FolderNames) dropEndedClaim(d *Dir, tp ids.TopicPartition) {
	if !d.ignoresCase {
		return
	}
	if _, owned := n.ownerOf(d, tp); !owned {
		delete(d.claims, folded(tp))
	}
}

// claimFolder must be called before a partition gets a folder in d. The caller calls done when the maps of the Set have
// the partition, or when it has given up.
func (n *FolderNames) claimFolder(d *Dir, tp ids.TopicPartition) (done func(), err error) {
	if !d.ignoresCase {
		return func() {}, nil
	}
	n.s.mu.Lock()
	owner, owned := n.ownerOf(d, tp)
	n.s.mu.Unlock()
	if !owned {
		err = d.tryName(tp)
	} else if owner != tp {
		err = n.s.Retired.freeName(owner) // its topic may just have been deleted
	}
	if err != nil {
		return nil, fmt.Errorf("partition %s: %w", tp, err)
	}
	n.s.mu.Lock()
	defer n.s.mu.Unlock()
	if owner, owned = n.ownerOf(d, tp); !owned {
		d.claims[folded(tp)] = &claim{topic: tp.Topic}
	} else if owner != tp {
		return nil, fmt.Errorf("partition %s: %w: %s has it, because %s ignores the case of names",
			tp, partlog.ErrFolderRefused, owner, d.Path)
	}
	c := d.claims[folded(tp)]
	c.opening++
	return func() {
		n.s.mu.Lock()
		defer n.s.mu.Unlock()
		c.opening--
		n.dropEndedClaim(d, tp)
	}, nil
}

// tryName keeps a name that the disk refuses from failing the whole directory at the first append.
func (d *Dir) tryName(tp ids.TopicPartition) error {
	err := vfs.TryReservedName(d.fs, d.Path+"/"+tp.String())
	if err != nil && ioFailure(err) {
		return fmt.Errorf("%w: Windows reserves the name for a device: %w", partlog.ErrFolderRefused, err)
	}
	return err
}

// wasShared reports whether the topic id in a partition's folder is that of a topic whose name differs only in case.
// Earlier releases let such a topic write to the folder, and to its partition.metadata.
func (n *FolderNames) wasShared(d *Dir, tp ids.TopicPartition, stored ids.TopicID) bool {
	status := n.s.Retired.Waiting.status
	if !d.ignoresCase || status == nil {
		return false
	}
	name := status(ids.TopicIDPartition{Topic: stored, Partition: tp.Partition}).Name
	return name != tp.Topic && strings.EqualFold(name, tp.Topic)
}

// restoreOwner gives a folder that was shared the id of the topic that has created it. Otherwise the deletion of the
// other topic would take it along.
func (n *FolderNames) restoreOwner(d *Dir, tp ids.TopicPartition, id ids.TopicID) error {
	folder := d.Path + "/" + tp.String()
	if err := partlog.ReplaceFile(d.fs, folder+"/"+partlog.MetadataFile, partlog.EncodeMetadata(id)); err != nil {
		return n.s.openError(tp, d, err)
	}
	n.s.warn(tp, "a topic whose name differs only in case has written to this log: check its records",
		errors.New(folder))
	return nil
}

// noteRefusal records the result of opening a partition for Refused.
func (n *FolderNames) noteRefusal(tp ids.TopicPartition, err error) {
	if !errors.Is(err, partlog.ErrFolderRefused) {
		n.refused.Delete(tp)
	} else if _, known := n.refused.LoadOrStore(tp, nil); !known {
		n.s.warn(tp, "a partition is not served: delete its topic, and choose another name", err)
	}
}

// Refused returns the partitions whose last OpenPartition has returned partlog.ErrFolderRefused.
func (n *FolderNames) Refused() (list []ids.TopicPartition) {
	for tp := range n.refused.Range {
		list = append(list, tp.(ids.TopicPartition))
	}
	slices.SortFunc(list, func(a, b ids.TopicPartition) int { return strings.Compare(a.String(), b.String()) })
	return list
}
