package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/api"
	"github.com/gregorbroker/gregor/broker/lastuse"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	collectUsesEvery = time.Minute
	collectsPerSave  = 5
)

// lastUses is the shell of the broker's lastuse.Table.
type lastUses struct {
	n    *Node
	file lastUsesFile

	mu       sync.Mutex
	img      *image.Image   // the names of collected uses are those of this image
	table    *lastuse.Table // nil until the broker has joined
	advanced time.Time      // the moment that the table's clock shows
	epoch    int64
}

// publish is an image.Publisher. It runs before the broker serves the image.
func (u *lastUses) publish(d *image.Delta, img *image.Image) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.table != nil {
		if topics := d.Topics(); topics != nil && len(topics.Deleted) > 0 {
			u.collectLocked() // the name may soon be that of another topic
		}
		u.advanceLocked()
		u.table.Apply(d, img)
	}
	u.img = img
}

// start must be called after the broker has joined, and before it serves clients.
func (u *lastUses) start() {
	saved := u.file.load()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.epoch = int64(u.img.Provenance.Last.Offset)
	if self := u.img.Cluster.Broker(u.n.cfg.ID); self != nil {
		u.epoch = self.Epoch
	}
	u.table = lastuse.Start(u.n.cfg.ID, u.n.broker.PreviousEpoch(), saved, u.img)
	u.advanced = time.Now()
}

func (u *lastUses) advanceLocked() {
	passedMs := time.Since(u.advanced).Milliseconds()
	u.advanced = u.advanced.Add(time.Duration(passedMs) * time.Millisecond)
	u.table.Advance(passedMs)
}

// collectLocked moves the uses from the connections to the table.
func (u *lastUses) collectLocked() {
	uses := u.n.listeners.server.TakeUses()
	u.advanceLocked()
	now := u.n.clock.Now()
	clusterTime := func(at time.Time) int64 {
		if at.IsZero() {
			return 0
		}
		return now.Add(at.Sub(u.advanced)).UnixMilli()
	}
	for _, use := range uses {
		if t := u.img.Topics.ByName(use.Topic); t != nil && !usage.IsOfNode(use.ClientID) {
			entry := extensions.ClientUse{User: use.User, ClientID: use.ClientID, Written: clusterTime(use.Written), Read: clusterTime(use.Read)}
			u.table.Record(t.ID, entry, max(now.UnixMilli()-entry.Last(), 0))
		}
	}
}

// run collects and saves until ctx ends.
func (u *lastUses) run(ctx context.Context) {
	for round := 1; ; round++ {
		sleep.For(ctx, collectUsesEvery)
		if ctx.Err() != nil {
			return
		}
		u.mu.Lock()
		u.collectLocked()
		if round%collectsPerSave == 0 && u.table.HasChanged() {
			u.table.DropGone(u.img)
			u.file.saveInBackground(u.table.Snapshot())
		}
		u.mu.Unlock()
	}
}

// close must be called after the listeners have closed.
func (u *lastUses) close(how ending) error {
	var last *lastuse.Snapshot
	u.mu.Lock()
	if how.clean() && u.table != nil {
		u.collectLocked()
		u.table.DropGone(u.img)
		last = u.table.Snapshot()
		last.FinalEpoch = u.epoch
	}
	u.mu.Unlock()
	u.n.broker.UnlessHung(func() { u.file.close(last) })
	return nil
}

func (u *lastUses) serve(in api.Incoming[[]ids.TopicID, extensions.LastUses]) {
	client := new(api.ClientOf(in.Call))
	go func() { in.Answer(u.report(client, in.Asked)) }()
}

// report leaves out the topics that the client may not describe. As in gregor top, the names of other users' clients
// need DESCRIBE on the cluster.
func (u *lastUses) report(client *authz.Client, wanted []ids.TopicID) extensions.LastUses {
	img, isSeen := u.n.broker.Image(), map[ids.TopicID]bool{}
	wanted = slices.DeleteFunc(wanted, func(id ids.TopicID) bool {
		t := img.Topics.ByID(id)
		if t == nil || isSeen[id] {
			return true
		}
		isSeen[id] = true
		return !mayDescribe(u.n.authorizer, client, kmsg.ACLResourceTypeTopic, t.Name)
	})
	var out extensions.LastUses
	u.mu.Lock()
	if u.table != nil {
		u.collectLocked()
		out = u.table.Report(wanted)
	}
	u.mu.Unlock()
	out.Time = u.n.clock.Now().UnixMilli()
	if !mayDescribe(u.n.authorizer, client, kmsg.ACLResourceTypeCluster, authz.ClusterName) {
		for i := range out.Topics {
			lastuse.HideOthers(&out.Topics[i], usage.Shorten(client.Principal.Name))
		}
	}
	return out
}
