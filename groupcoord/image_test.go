package groupcoord

import (
	"fmt"
	"maps"
	"testing/synctest"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// With the following methods, the type `catalog` implements the interface modern.Image.

func (c catalog) Topic(name string) (modern.Topic, bool) {
	e, ok := c[name]
	return modern.Topic{Name: name, ID: e.id, Partitions: e.n}, ok
}

func (c catalog) TopicByID(id ids.TopicID) (modern.Topic, bool) {
	name, ok := c.NameOf(id)
	if !ok {
		return modern.Topic{}, false
	}
	return c.Topic(name)
}

func (c catalog) PartitionsAt(name string, _ ids.Offset) int32 { return c[name].n }

func (c catalog) Racks(string, int32) []string { return nil }
func (c catalog) Version() int64               { return int64(len(c)) }
func (c catalog) Names(f func(string) bool) {
	for name := range c {
		if !f(name) {
			return
		}
	}
}

// view is a catalog that never changes. For each topic name that is read, it calls a function of the
// test.
type view struct {
	catalog
	looks func()
	racks []string
}

func (v view) Racks(_ string, partition int32) []string {
	if len(v.racks) == 0 {
		return nil
	}
	return v.racks[int(partition)%len(v.racks):][:1]
}

func (v view) Names(f func(string) bool) {
	v.catalog.Names(func(name string) bool {
		if v.looks != nil {
			v.looks()
		}
		return f(name)
	})
}

// image returns the catalog as a modern.Image, for tests that do not change the catalog.
func (c catalog) image() modern.Image { return c }

// datedView is a view that knows when some topics were created.
type datedView struct {
	view
	createdAt map[string]ids.Offset // by topic name, or by the addedKey of a partition; never changed
}

func (v datedView) Topic(name string) (modern.Topic, bool) {
	t, ok := v.view.Topic(name)
	t.CreatedAt = v.createdAt[name]
	return t, ok
}

func (v datedView) TopicByID(id ids.TopicID) (modern.Topic, bool) {
	name, _ := v.NameOf(id)
	return v.Topic(name)
}

func addedKey(id ids.TopicID, partition int32) string { return fmt.Sprint(id, "/", partition) }

func (v datedView) PartitionsAt(name string, version ids.Offset) int32 {
	t := v.catalog[name]
	for t.n > 0 && v.createdAt[addedKey(t.id, t.n-1)] > version {
		t.n--
	}
	return t.n
}

func (v datedView) Version() int64 {
	version := v.view.Version()
	for _, at := range v.createdAt {
		version = max(version, int64(at))
	}
	return version
}

// createTopic creates a topic, or replaces it by a topic with another id.
func (h *testCoordinator) createTopic(name string, partitions int32) {
	at := ids.Offset(h.image().Version() + 1)
	old, replaces := h.topics[name]
	h.date(name, at)
	h.topics[name] = catalogEntry{ids.TopicID{0: 9, 14: byte(at >> 8), 15: byte(at)}, partitions}
	if replaces {
		h.svc.TopicsDeleted([]DeletedTopic{{Name: name, ID: old.id}})
	}
	h.svc.TopicsChanged([]string{name}, true)
	synctest.Wait()
}

func (h *testCoordinator) date(key string, at ids.Offset) {
	dates := map[string]ids.Offset{}
	maps.Copy(dates, h.createdAt)
	dates[key] = at
	h.createdAt = dates
}

func (h *testCoordinator) addPartition(name string) {
	h.date(addedKey(h.topics[name].id, h.topics[name].n), ids.Offset(h.image().Version()+1))
	h.topics[name] = catalogEntry{h.topics[name].id, h.topics[name].n + 1}
	h.svc.TopicsChanged([]string{name}, false)
	synctest.Wait()
}

func (h *testCoordinator) logEnds(list []deliverystate.Backlog, done func([]LogEnd)) {
	if h.ends != nil {
		h.ends(list, done)
		return
	}
	logEndsAt100(list, done)
}

func (h *testCoordinator) logStarts(partitions []ids.TopicPartition, done func(map[ids.TopicPartition]ids.Offset)) {
	out := map[ids.TopicPartition]ids.Offset{}
	for _, tp := range partitions {
		out[tp] = h.starts[tp]
	}
	go done(out)
}
