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

// KeptClosed reports whether KeepClosed protects a topic.
func (s *Set) KeptClosed(topic string) bool {
	_, closed := s.keptClosed.Load(topic)
	return closed
}

func (s *Set) checkMayOpen(tp ids.TopicPartition) error {
	if s.KeptClosed(tp.Topic) {
		return fmt.Errorf("partition %s: %w", tp, ErrKeptClosed)
	}
	return nil
}
