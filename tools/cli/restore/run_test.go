package restore

import (
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

func TestPlansMoreTopicsThanARequestMayHaveTags(t *testing.T) {
	c := rig.Start(t, rig.Options{})
	r := &restorer{cl: c.Client}
	for i := range 1100 {
		id, err := ids.RandomUUID(rand.Reader)
		c.Must(err)
		r.topics = append(r.topics, &Topic{Topic: fmt.Sprint("t", i), id: ids.TopicID(id), Partitions: make([]*Partition, 1), Result: Possible})
	}
	r.create(c.Ctx, true)
	if failed := r.with(Failed); len(failed) > 0 {
		t.Errorf("%d topics have failed, such as %+v", len(failed), failed[0])
	}
}
