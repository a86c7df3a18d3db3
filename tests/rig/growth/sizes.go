package growth

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
)

// Size is a column of the table.
type Size struct {
	Name  string
	Small int // the large size is Factor times this
	add   func(w *workload, n int) error
}

// The names of the sizes with which some request may grow.
const (
	sealedBatches = "batches in a sealed segment"
	sealedAborts  = "aborted transactions in a sealed segment"
	partitions    = "partitions"
	topics        = "topics"
	groups        = "groups"
	members       = "members"
	acls          = "ACLs"
)

// Sizes are the columns.
var Sizes = []Size{
	{"batches in the active segment", 50, (*workload).fill},
	{sealedBatches, 50, sealed((*workload).fill)},
	{"segments", 20, sealed(times((*workload).seal))},
	{partitions, 20, (*workload).addPartitions},
	{topics, 20, (*workload).addTopics},
	{"connections", 20, times((*workload).addConnection)},
	{"fetch sessions", sessionSlots / Factor, times(func(w *workload) error {
		_, err := w.askForSession(0)
		return err
	})},
	{groups, 50, times(func(w *workload) error { return w.commit(w.newName(), "", -1) })},
	{members, 10, (*workload).addMembers},
	{"producers", 30, times((*workload).addProducer)},
	{"transactional ids", 30, times(func(w *workload) error {
		_, err := w.initProducer(new(w.newName()))
		return err
	})},
	{"aborted transactions in the active segment", 20, times((*workload).abort)},
	{sealedAborts, 20, sealed(times((*workload).abort))},
	{acls, 100, (*workload).addACLs},
}

func times(addOne func(*workload) error) func(*workload, int) error {
	return func(w *workload, n int) error { return repeat(n, func() error { return addOne(w) }) }
}

// unloadTime is three ticks of a log directory, in which a broker flushes a sealed segment and drops its indexes.
const unloadTime = 3100 * time.Millisecond

// sealed puts the additions into segments of their own, which are only on the disk afterwards.
func sealed(add func(*workload, int) error) func(*workload, int) error {
	return func(w *workload, n int) error {
		err := cmp.Or(w.seal(), add(w, n), w.seal())
		sleep.For(w.ctx, unloadTime)
		return err
	}
}

// addPartitions widens the topic that the requests name. Each partition gets a record, so that its log is open.
func (w *workload) addPartitions(n int) error {
	assignment := slices.Repeat([]kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: replicas}}, n)
	err := w.leader.send(&kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 60_000,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: int32(1 + n), Assignment: assignment}}})
	if err != nil {
		return err
	}
	t, records := kmsg.ProduceRequestTopic{Topic: topic}, w.newBatch(batch.Options{}, smallValueBytes)
	for p := range int32(n) {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: 1 + p, Records: records})
	}
	return retry(w.ctx, func() error { return w.leader.send(newProduce(t)) })
}

func (w *workload) addTopics(n int) error {
	names, req := make([]string, n), newProduce()
	first := []kmsg.ProduceRequestTopicPartition{{Records: w.newBatch(batch.Options{}, smallValueBytes)}}
	for i := range names {
		names[i] = w.newName()
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: names[i], Partitions: first})
	}
	for some := range slices.Chunk(names, 500) { // a request may create only 10,000 metadata records
		if _, err := w.createTopics(some...); err != nil {
			return err
		}
	}
	return retry(w.ctx, func() error { return w.leader.send(req) })
}

func (w *workload) addConnection() error {
	c, err := w.dial(w.cluster.Address)
	if err != nil {
		return err
	}
	return c.send(apiVersions)
}

// addMembers enlarges the groups whose requests are measured. A share group has at most 200 members.
func (w *workload) addMembers(n int) error {
	return cmp.Or(
		repeat(n, func() error { return w.groups.send(joinConsumerGroup(w.newName())) }),
		repeat(n/10, func() error { return w.groups.send(joinShareGroup(w.newName())) }),
		w.formClassicGroup(n),
	)
}

func (w *workload) addProducer() error {
	p, err := w.initProducer(nil)
	if err != nil {
		return err
	}
	return w.fillAs(&p)
}

func (w *workload) abort() error {
	if err := w.fillAs(&w.transactional); err != nil {
		return err
	}
	return w.endTransaction(false)
}

// addACLs adds entries of other users: for the resources that the requests name, for other names, and for prefixes.
func (w *workload) addACLs(n int) error {
	const literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	var all []acl
	for len(all) < n {
		user := w.newName()
		all = append(all,
			allow(user, kmsg.ACLResourceTypeTopic, topic, literal),
			allow(user, kmsg.ACLResourceTypeTopic, "*", literal),
			allow(user, kmsg.ACLResourceTypeTopic, user, literal),
			allow(user, kmsg.ACLResourceTypeTopic, user, prefixed),
			allow(user, kmsg.ACLResourceTypeGroup, user, prefixed))
	}
	for some := range slices.Chunk(all, 1000) {
		if err := w.leader.send(&kmsg.CreateACLsRequest{Version: 3, Creations: some}); err != nil {
			return err
		}
	}
	return nil
}
