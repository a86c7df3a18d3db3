package decide

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxFirstEpoch leaves a restored partition enough epochs for its elections.
const maxFirstEpoch = 1 << 30

// requestedIdentity returns the zero value for a topic without extensions.RestoreTag. `taken` has the ids of the request's
// earlier topics.
func (e *Env) requestedIdentity(t *kmsg.CreateTopicsRequestTopic, taken map[ids.TopicID]bool) (extensions.Identity, *Error) {
	i, found, err := extensions.RestoreTag.Read(&t.UnknownTags)
	if !found {
		return i, nil
	}
	if err != nil {
		return i, errorf(kerr.InvalidRequest, "The id and leader epoch of a restored topic %v.", err)
	}
	switch other := e.Image.Topics.ByID(i.ID); {
	case i.ID == ids.TopicID{15: i.ID[15]}:
		return i, errorf(kerr.InvalidRequest, "The topic id %s is reserved.", i.ID)
	case i.Epoch < 1 || i.Epoch > maxFirstEpoch: // a leader in epoch 0 does not look for records in remote storage
		return i, errorf(kerr.InvalidRequest, "The leader epoch of a restored topic must be from 1 to %d, not %d.", maxFirstEpoch, i.Epoch)
	case other != nil:
		return i, errorf(kerr.TopicAlreadyExists, "Topic '%s' already has the id %s.", other.Name, i.ID)
	case e.Image.Deleted(i.ID) != nil:
		return i, errorf(kerr.PolicyViolation, "The brokers still keep the deleted topic with the id %s: bring it back with 'gregor topic undelete'.", i.ID)
	case taken[i.ID]:
		return i, errorf(kerr.InvalidRequest, "Duplicate topic id %s.", i.ID)
	}
	taken[i.ID] = true
	return i, nil
}
