package replica

import (
	"errors"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// FolderNameConflicts returns an error for each partition whose folder name belongs to another topic, or is reserved
// by Windows. It tries to open these logs again, because the other topic may have been deleted.
func (m *Manager) FolderNameConflicts() (errs []error) {
	for _, tp := range m.opts.Logs.Names.Refused() {
		if err := m.tryOpen(tp); errors.Is(err, partlog.ErrFolderRefused) {
			errs = append(errs, err)
		}
	}
	return errs
}

// openSimilarNames opens the logs of topics whose names differ only in case, if a disk ignores it. An earlier release may
// have let them share a folder. Its owner must be settled before one of them is deleted, and doctor must know the other.
func (m *Manager) openSimilarNames(img *image.Image) {
	if !m.opts.Logs.Names.IgnoresCase() {
		return
	}
	count := map[string]int{}
	for t := range img.Topics.Each {
		count[strings.ToLower(t.Name)]++
	}
	for t := range img.Topics.Each {
		if count[strings.ToLower(t.Name)] == 1 {
			continue
		}
		for i := range t.Partitions {
			_ = m.tryOpen(ids.TopicPartition{Topic: t.Name, Partition: int32(i)}) // the log directories report errors
		}
	}
}

func (m *Manager) tryOpen(tp ids.TopicPartition) error {
	p, err := m.Get(tp)
	if err != nil {
		return err
	}
	err, _ = unlessOffline(p, func() error {
		_, err := p.opened()
		return err
	})
	return err
}
