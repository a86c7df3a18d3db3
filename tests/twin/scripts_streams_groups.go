package twin

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func listStreams(states, types []string) *kmsg.ListGroupsRequest {
	return &kmsg.ListGroupsRequest{Version: 5, StatesFilter: states, TypesFilter: types}
}

// streamsDescribeScripts describe, list and delete streams groups.
func streamsDescribeScripts() []Script {
	notReady := func(name string, states, types []string) Script {
		return Script{Key: 16, Name: name, From: 5, Run: withStreams(func(r *Run, _ string) {
			r.Beat(joinsStreams(r.Name("waits"), "m", reads("0", "nowhere")))
			r.Send(listStreams(states, types))
		})}
	}
	return []Script{
		{Key: 89, Name: "all fields of a member", Run: func(r *Run) {
			g := r.Name("g")
			q := listening(tagged(static(joinsStreams(g, "m", counts("0", "in", "log")), "i"), "zone", "a"))
			q.RackID = kmsg.StringPtr("r")
			r.Beat(q)
			q = static(owning(staysStreams(g, "m", 2), 0, 1), "i")
			q.TaskOffsets, q.TaskEndOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", Partition: 1, Offset: 5}}, []kmsg.TaskOffset{{SubtopologyID: "0", Partition: 1, Offset: 9}}
			r.Beat(q)
			r.Send(&kmsg.StreamsGroupDescribeRequest{Groups: []string{g}, IncludeAuthorizedOperations: true, IncludeTopologyDescription: true})
		}},
		{Key: 89, Name: "two members", From: 1, Run: withTwoMembers(func(r *Run, g string) { r.Send(describeStreams(g)) })},
		{Key: 89, Name: "empty group", Run: withEmptyStreams(func(r *Run, g string) { r.Send(describeStreams(g)) })},
		{Key: 89, Name: "no groups", From: 1, Run: func(r *Run) { r.Send(describeStreams()) }},
		{Key: 89, Name: "group twice", From: 1, Run: withEmptyStreams(func(r *Run, g string) { r.Send(describeStreams(g, g)) })},
		{Key: 89, Name: "unknown group and empty id", Run: func(r *Run) {
			r.Send(&kmsg.StreamsGroupDescribeRequest{Groups: []string{r.Name("g"), ""}, IncludeAuthorizedOperations: true, IncludeTopologyDescription: true})
		}},
		{Key: 93, Name: "no plugin", Run: withStreams(func(r *Run, g string) { r.Send(describesTopology(g, "m", 0)) })},
		{Key: 16, Name: "streams group", Run: withStreams(func(r *Run, _ string) { r.Send(listStreams(nil, nil)) })},
		notReady("type streams", nil, []string{"Streams"}),
		notReady("type consumer", nil, []string{"consumer"}),
		notReady("state stable", []string{"stable"}, nil),
		notReady("state not_ready", []string{"not_ready"}, nil),
		notReady("state NotReady", []string{"NotReady"}, nil),
		{Key: 42, Name: "streams group with a member", From: 2, Run: withStreams(func(r *Run, g string) { r.Send(deleteGroups(g)) })},
		{Key: 42, Name: "empty streams group", From: 2, Run: withEmptyStreams(func(r *Run, g string) {
			r.Commit(g, "in", 0, 5)
			r.Send(deleteGroups(g))
			r.Send(describeStreams(g))
			r.Send(inVersion(8, r.fetchOffsets(g, "in", "in")))
			r.showRecords(g)
			r.Send(joinsStreams(g, "m", reads("0", "other")))
		})},
		{Key: 88, Name: "records of a task that moves", From: 1, Hide: []string{"MetadataHash"}, Run: withStreams(func(r *Run, g string) {
			q := listening(tagged(static(joinsStreams(g, "n", counts("0", "in", "log")), "i"), "zone", "a"))
			q.RackID = kmsg.StringPtr("r")
			r.Beat(q)
			r.Beat(staysStreams(g, "m", 2))
			r.showRecords(g)
		})},
		{Key: 88, Name: "records of an empty group", From: 1, Hide: []string{"MetadataHash"}, Run: withEmptyStreams((*Run).showRecords)},
		{Key: 88, Name: "records of a group that is not ready", From: 1, Hide: []string{"MetadataHash"}, Run: func(r *Run) {
			g, parts := r.Name("g"), shuffles("nowhere", kmsg.TopicInfo{Topic: "shuffled", NumPartitions: 2, ReplicationFactor: 1})
			parts[1].SourceTopics, parts[1].CopartitionGroups = []string{"in"}, []copartition{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
			r.configureGroup(g, "streams.num.standby.replicas=1", "streams.rack.aware.assignment.tags=zone,cluster")
			r.Beat(joinsStreams(g, "m", parts...))
			r.showRecords(g)
		}},
	}
}

// showRecords adds the records of a group to the transcript, as compaction would leave them.
// __consumer_offsets must have one partition.
func (r *Run) showRecords(group string) {
	latest := map[string]records.Record{}
	for offset, end := int64(0), int64(1); offset < end; {
		p := &r.Do(inVersion(12, r.fetch("__consumer_offsets", "", 0, offset))).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset}, p, kgo.DefaultDecompressor(), nil)
		if fetched.Err != nil || next <= offset {
			panic(setupFailed{fmt.Errorf("no records of groups at offset %d: %v", offset, fetched.Err)})
		}
		offset, end = next, p.HighWatermark
		for _, rec := range fetched.Records {
			key, err := records.ParseKey(rec.Key)
			name := strings.TrimPrefix(fmt.Sprintf("%T%v", key, reflect.Indirect(reflect.ValueOf(key))), "*records.")
			if err == nil && (!strings.Contains(name, "{"+group) || key.ApiKey() >= 10000) { // Kafka skips gregor's own types
				continue
			}
			if delete(latest, name); err == nil && rec.Value != nil {
				latest[name], _, err = records.ParseValue(key, rec.Value)
			}
			if err != nil {
				panic(setupFailed{err})
			}
		}
	}
	lines := []string{fmt.Sprint("records.len = ", len(latest))}
	for _, name := range slices.Sorted(maps.Keys(latest)) {
		r.walk(name, reflect.ValueOf(latest[name]), &lines)
	}
	r.sent++
	for _, l := range r.withoutHidden(lines) {
		r.out = append(r.out, fmt.Sprint(r.sent, " ", l))
	}
}

// streamsOffsetScripts commit, fetch and delete the offsets of streams groups. In withTwoMembers, m has had task 0
// since epoch 2, and n has had task 1 since epoch 3.
func streamsOffsetScripts() []Script {
	var list []Script
	for _, c := range []struct {
		name, member, topic string
		epoch, partition    int32
		with                func(func(*Run, string)) func(*Run)
	}{
		{"in its epoch", "m", "in", 3, 0, withTwoMembers},
		{"for a task of another member", "m", "in", 3, 1, withTwoMembers},
		{"in a later epoch", "m", "in", 4, 0, withTwoMembers},
		{"in the epoch of its task", "m", "in", 2, 0, withTwoMembers},
		{"in an epoch before its task", "n", "in", 2, 1, withTwoMembers},
		{"in an earlier epoch for a task that it has lost", "m", "in", 2, 1, withTwoMembers},
		{"in an earlier epoch for another topic", "m", "other", 2, 0, withTwoMembers},
		{"by an unknown member", "x", "in", 3, 0, withTwoMembers},
		{"without a member", "", "in", -1, 0, withTwoMembers},
		{"without a member in an empty group", "", "in", -1, 0, withEmptyStreams},
		{"by a member that has left", "m", "in", 2, 0, withEmptyStreams},
	} {
		list = append(list, Script{Key: 8, Name: "streams: " + c.name, From: 8, Run: c.with(func(r *Run, g string) {
			q := r.commitRequest(g, c.topic, c.topic, c.partition, 5)
			q.MemberID, q.Generation = c.member, c.epoch
			r.Send(q)
		})}, Script{Key: 28, Name: "streams: " + c.name, From: 4, Run: c.with(func(r *Run, g string) {
			p := r.Transactional("x")
			r.Do(inVersion(3, addOffsets(p, g)))
			q := r.txnOffsets(p, g, c.topic)
			q.MemberID, q.Generation, q.Topics[0].Partitions[0].Partition = c.member, c.epoch, c.partition
			r.Send(q)
		})}, Script{Key: 9, Name: "streams: " + c.name, From: 9, To: 9, Run: c.with(func(r *Run, g string) {
			q := r.fetchOffsets(g, c.topic, c.topic)
			if q.Groups[0].MemberEpoch = c.epoch; c.member != "" {
				q.Groups[0].MemberID = &c.member
			}
			r.Send(q)
		})})
	}
	return append(list,
		Script{Key: 47, Name: "streams: source, changelog and another topic", Run: withStreams(func(r *Run, g string) {
			for _, topic := range []string{"in", "log", "other"} {
				r.Send(offsetDelete(g, topic, 0))
			}
		})},
		Script{Key: 47, Name: "streams: repartition topic", Run: func(r *Run) {
			r.Beat(joinsStreams(r.Name("g"), "m", shuffles("in", kmsg.TopicInfo{Topic: "shuffled"})...))
			r.Send(offsetDelete(r.Name("g"), "shuffled", 0))
		}},
		Script{Key: 47, Name: "streams: group that is not ready", Run: func(r *Run) {
			r.Beat(joinsStreams(r.Name("g"), "m", reads("0", "in", "nowhere")))
			r.Send(offsetDelete(r.Name("g"), "in", 0))
		}},
		Script{Key: 47, Name: "streams: empty group", Run: withEmptyStreams(func(r *Run, g string) {
			r.Commit(g, "in", 0, 5)
			r.Commit(g, "in", 1, 6)
			r.Send(offsetDelete(g, "in", 0))
			r.Send(inVersion(8, r.fetchOffsets(g, "in", "in")))
		})})
}

// streamsOtherKindScripts use the id of a streams group for other kinds of groups, and the reverse.
func streamsOtherKindScripts() []Script {
	var list []Script
	for _, q := range []struct {
		name string
		req  func(r *Run, g string) kmsg.Request
	}{
		{"joins", func(r *Run, g string) kmsg.Request { return inVersion(9, r.joinRequest(g, "in")) }},
		{"classic heartbeat", func(_ *Run, g string) kmsg.Request { return inVersion(4, heartbeat(g, "m", 2)) }},
		{"leaves", func(_ *Run, g string) kmsg.Request { return inVersion(5, leave(g, "m")) }},
		{"syncs", func(_ *Run, g string) kmsg.Request { return inVersion(5, syncGroup(g, "m", 2)) }},
		{"describes", func(_ *Run, g string) kmsg.Request { return inVersion(5, describeGroups(g)) }},
		{"describes", func(_ *Run, g string) kmsg.Request { return inVersion(6, describeGroups(g)) }},
		{"consumer joins", func(_ *Run, g string) kmsg.Request { return inVersion(1, joinsConsumers(g, "c", "in")) }},
		{"describes", func(_ *Run, g string) kmsg.Request {
			return &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{g}}
		}},
		{"share consumer joins", func(_ *Run, g string) kmsg.Request { return joinsShare(g, "c", "in") }},
		{"describes", func(_ *Run, g string) kmsg.Request {
			return &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{g}}
		}},
	} {
		sample := q.req(&Run{}, "")
		ask := func(r *Run, g string) {
			r.Send(q.req(r, g))
			if sample.Key() != int16(kmsg.JoinGroup) { // Kafka answers a JoinGroup before it has committed a new type of the group
				r.Send(listStreams(nil, nil))
			}
		}
		key, v := sample.Key(), sample.GetVersion()
		list = append(list, Script{Key: key, Name: "streams group: " + q.name, From: v, To: v, Run: withStreams(ask)},
			Script{Key: key, Name: "empty streams group: " + q.name, From: v, To: v, Run: withEmptyStreams(ask)})
	}
	other := func(name string, prepare func(r *Run, g string)) Script {
		return Script{Key: 88, Name: "joins " + name, From: 1, Run: func(r *Run) {
			g := r.Name("g")
			prepare(r, g)
			r.Send(describeStreams(g))
			r.Send(staysStreams(g, "m", 1))
			r.Send(joinsStreams(g, "m", reads("0", "in")))
			r.Send(inVersion(8, r.fetchOffsets(g, "in", "in")))
		}}
	}
	return append(list,
		Script{Key: 16, Name: "empty streams group becomes a classic group", From: 5, Run: withEmptyStreams(func(r *Run, g string) {
			r.Commit(g, "in", 0, 5)
			r.Join(g, "in")
			r.Send(listStreams(nil, nil))
			r.Send(inVersion(8, r.fetchOffsets(g, "in", "in")))
		})},
		other("a group that has only offsets", func(r *Run, g string) { r.Commit(g, "in", 0, 5) }),
		other("a classic group", func(r *Run, g string) { r.Join(g, "in") }),
		other("an empty classic group", func(r *Run, g string) { r.Do(inVersion(5, leave(g, r.Join(g, "in").ID))) }),
		other("a consumer group", func(r *Run, g string) { r.Do(inVersion(1, joinsConsumers(g, "c", "in"))) }),
		other("an empty consumer group", func(r *Run, g string) {
			r.Do(inVersion(1, joinsConsumers(g, "c", "in")))
			r.Do(inVersion(1, staysConsumer(g, "c", -1)))
		}),
		other("a share group", func(r *Run, g string) { r.Do(joinsShare(g, "c", "nowhere")) }))
}
