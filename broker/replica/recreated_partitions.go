package replica

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// reservedNames keeps a recreated partition from opening the log of its deleted predecessor, because logs are found by
// name. It lists the deleted partitions that have not released their logs yet, oldest first. A name stays reserved
// for long only if a disk hangs.
type reservedNames struct {
	mu     sync.Mutex // acquired after Manager.mu and Partition.mu; not held during I/O
	byName map[ids.TopicPartition][]*Partition
}

// reserveNames reserves the names of partitions before the steps that delete them.
func (m *Manager) reserveNames(d *image.Delta, deleted []image.LocalPartition) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	all := &m.reserved
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, l := range deleted {
		p := m.byID[l.Topic.ID].part(l.Index)
		if p == nil || p.released || slices.Contains(all.byName[p.TP()], p) {
			continue
		}
		p.removal = m.removed.removalOf(d, l)
		if all.byName == nil {
			all.byName = map[ids.TopicPartition][]*Partition{}
		}
		all.byName[p.TP()] = append(all.byName[p.TP()], p)
	}
}

// releaseLog queues the log of a deleted partition for removal, once.
func (m *Manager) releaseLog(p *Partition, how removal) {
	m.reserved.mu.Lock()
	defer m.reserved.mu.Unlock()
	p.removal = how // a late step may have created the partition after reserveNames
	m.releaseLogLocked(p)
}

func (m *Manager) releaseLogLocked(p *Partition) {
	if p.released {
		return
	}
	p.released = true
	all, tp := &m.reserved, p.TP()
	list := all.byName[tp]
	if len(list) == 0 || list[0] == p { // otherwise the log of this name is that of an older partition
		m.removed.removeLog(p)
	}
	if list = slices.DeleteFunc(list, func(other *Partition) bool { return other == p }); len(list) > 0 {
		all.byName[tp] = list
	} else if delete(all.byName, tp); len(all.byName) == 0 {
		all.byName = nil // a map never shrinks
	}
}

// nameIsFree reports whether p may open its log. It takes the name from a deleted partition whose disk has failed, because
// the lock of that partition may never be free again.
func (m *Manager) nameIsFree(p *Partition) bool {
	m.reserved.mu.Lock()
	defer m.reserved.mu.Unlock()
	for {
		list := m.reserved.byName[p.TP()]
		if len(list) == 0 || list[0] == p {
			return true
		}
		old := list[0]
		if d := old.home.Load(); d == nil || d.Err() == nil {
			return false
		}
		old.offline.Store(true)
		m.releaseLogLocked(old)
	}
}
