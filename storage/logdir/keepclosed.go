package logdir

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// ErrKeptClosed is returned for a partition of a topic that was passed to KeepClosed.
var ErrKeptClosed = errors.New("the logs of this topic must not be opened")

// KeepClosed sets whether the partitions of a topic are protected from being opened or recovered. The files of a
// protected partition and its entries in the checkpoints stay as they are. Logs that are already open stay open.
func (s *Set) KeepClosed(topic string, closed bool) {
	if closed {
		s.keptClosed.Store(topic, nil)
	} else {
		s.keptClosed.Delete(topic)
	}
}

func (s *Set) checkMayOpen(tp ids.TopicPartition) error {
	if _, closed := s.keptClosed.Load(tp.Topic); closed {
		return fmt.Errorf("partition %s: %w", tp, ErrKeptClosed)
	}
	return nil
}
