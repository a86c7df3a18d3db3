package ids

import (
	"bytes"
	"io"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// RandomIncarnation returns the id of one run of a node.
func RandomIncarnation(rnd io.Reader) (UUID, error) {
	u, err := RandomUUID(rnd)
	copy(u[:], extensions.SchedulePrefix)
	return u, err
}

// KeepsQueueSettings reports whether u is a result of RandomIncarnation.
func (u UUID) KeepsQueueSettings() bool {
	return bytes.HasPrefix(u[:], []byte(extensions.IncarnationPrefix))
}

// KeepsDeletedTopics reports whether the node with this incarnation id can take part in gregor topic undelete.
func (u UUID) KeepsDeletedTopics() bool {
	return bytes.HasPrefix(u[:], []byte(extensions.UndeletePrefix))
}

// KeepsSchedules reports whether the node with this incarnation id keeps the scheduled jobs, maximum age and blocked keys of share groups.
func (u UUID) KeepsSchedules() bool {
	return bytes.HasPrefix(u[:], []byte(extensions.SchedulePrefix))
}
