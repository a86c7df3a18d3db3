//go:build synctests

package integration

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// startWithDistantCoordinator returns a queue whose worker has locked four jobs. Broker 1 leads the topic, and broker 2
// is both coordinators.
func startWithDistantCoordinator(t *testing.T) *orderCluster {
	r := rig.Start(t, rig.Options{Nodes: 2, Controllers: 1})
	r.CreateTopic("jobs", nil, []int32{1})
	r.CreateTopic("__consumer_offsets", map[string]string{"cleanup.policy": "compact"}, []int32{2})
	r.CreateTopic("__share_group_state", nil, []int32{2})
	c := newOrderCluster(r)
	c.produce("abcd")
	c.take("old", 0, 1, 2, 3)
	return c
}

// recreate deletes the queue, restarts its coordinator, and creates the queue again at offset 0.
func (c *orderCluster) recreate() *orderCluster {
	deleted, err := c.Admin.DeleteGroup(c.Ctx, c.group)
	c.Must(err)
	c.Must(deleted.Err)
	c.Stop(2)
	c.Restart(2)
	return newOrderCluster(c.Rig)
}

// The leader repeats the write of the old queue's acknowledgements until it reaches the share coordinator.
func TestRecreatedQueueRejectsALateWriteOfTheOldOne(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithDistantCoordinator(t)
		c.Must(c.Cut(1, 2))
		old := *c
		old.Rig = new(*c.Rig) // recreate replaces the rig's client
		acknowledged := make(chan error, 1)
		go func() {
			_, err := old.exchange("old", 0, 0, kgo.AckAccept, 0, 1, 2, 3)
			acknowledged <- err
		}()
		time.Sleep(time.Second)
		next := c.recreate()
		c.Must(c.Heal())
		if err := <-acknowledged; err == nil {
			t.Error("the new queue has stored the acknowledgements of the old one")
		}
		next.take("new", 0, 1, 2, 3)
	})
}

// The leader gives up its comparison with the stored state, and has no write by which it could notice the new queue.
func TestRecreatedQueueReplacesTheWindowAfterALongPartition(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithDistantCoordinator(t)
		c.ack("old", kgo.AckAccept, 0, 1, 2, 3)
		c.Must(c.Cut(1, 2))
		next := c.recreate()
		for range 90 {
			_, err := next.exchange("new", 4, time.Second, 0)
			c.Must(err)
		}
		c.Must(c.Heal())
		next.take("new", 0, 1, 2, 3)
	})
}
