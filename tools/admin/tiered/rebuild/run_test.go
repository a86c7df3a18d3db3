package rebuild_test

import (
	"crypto/rand"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/tiered/rebuild"
)

func TestPlansMoreTopicsThanARequestMayHaveTags(t *testing.T) {
	c := rig.Start(t, rig.Options{})
	var topicIDs []ids.TopicID
	for range 1100 {
		id, err := ids.RandomUUID(rand.Reader)
		c.Must(err)
		topicIDs = append(topicIDs, ids.TopicID(id))
	}
	if failed := rebuild.ValidateCreation(c.Ctx, c.Client, topicIDs); len(failed) > 0 {
		t.Errorf("%d topics have failed, such as %+v", len(failed), failed[0])
	}
}
