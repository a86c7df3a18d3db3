package twin

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamsSettings make both servers assign tasks within the heartbeat that changes a group, and turn off
// the features that only gregor has. The answers then do not depend on time.
var streamsSettings = map[string]string{
	"group.streams.initial.rebalance.delay.ms": "0", "group.streams.assignment.interval.ms": "0",
	"group.streams.assignor.offload.enable": "false", "group.streams.num.warmup.replicas": "0",
	"gregor.group.rebalance.heartbeat.interval.ms": "0",
	"offsets.topic.num.partitions":                 "1",
}

// streamsTopics are the topics that all scripts about streams groups share, with their partitions.
var streamsTopics = map[string]int32{"in": 2, "other": 2, "one": 1, "three": 3, "log": 2, "log-of-one": 1, "shuffled": 2, "seen": 1}

// AskStreams returns the responses to the requests about streams groups. Apache Kafka must be of the release
// that gregor follows. The first node has no optional settings. The second one has an authorizer, keeps the
// descriptions of topologies, and allows two members per group.
func AskStreams(sw node.Software) (Answers, error) {
	answers, err := askStreamsNode(sw, nil, func(t Target, served map[int16]Range) (Answers, error) {
		a, _, err := Ask(t, slices.Concat(streamsJoinScripts(), streamsTopologyScripts(), streamsMemberScripts(), streamsLifeScripts(), streamsSettingScripts(),
			streamsDescribeScripts(), streamsOffsetScripts(), streamsOtherKindScripts(), streamsDisabledScripts()), served, false)
		return a, err
	})
	if err != nil {
		return nil, err
	}
	optional := maps.Clone(guestSettings)
	optional["group.streams.topology.description.plugin.class"], optional["group.streams.max.size"] = configs.InMemoryDescriptions, "2"
	more, err := askStreamsNode(sw, optional, askStreamsOptions)
	maps.Copy(answers, more)
	return answers, err
}

func askStreamsNode(sw node.Software, extra map[string]string, ask func(Target, map[int16]Range) (Answers, error)) (Answers, error) {
	settings := maps.Clone(streamsSettings)
	maps.Copy(settings, extra)
	srv, err := node.Run(sw, settings)
	if err != nil {
		return nil, err
	}
	defer srv.Close()
	t := Target{Name: sw.Name, Addr: srv.Addr(), Controller: srv.Controller()}
	served, err := Served(t)
	if err != nil {
		return nil, err
	}
	if t.topics, err = t.prepare("topics", func(r *Run) {
		r.Coordinator("probe")
		for _, name := range slices.Sorted(maps.Keys(streamsTopics)) {
			r.ids[r.created(create(name, streamsTopics[name], 1))] = name
		}
		r.awaitMetadata()
	}); err != nil {
		return nil, err
	}
	answers, err := ask(t, served)
	if err != nil {
		return nil, fmt.Errorf("%w\n%s", err, srv.Output())
	}
	return answers, nil
}

func askStreamsOptions(t Target, served map[int16]Range) (Answers, error) {
	answers, _, err := Ask(t, streamsDescriptionScripts(), served, false)
	if err != nil {
		return nil, err
	}
	if _, err := t.prepare("guests", prepareStreamsGuests); err != nil {
		return nil, err
	}
	for _, s := range streamsGuestScripts() {
		v := served[s.Key].Max
		if answers[s.title(v)], err = s.askAll(t, v); err != nil {
			return nil, err
		}
	}
	return answers, nil
}

// prepare runs a script that compares nothing. It returns the names of the script's topics by topic id.
func (t Target) prepare(name string, run func(*Run)) (map[[16]byte]string, error) {
	r, err := Script{Name: name, Run: run}.run(t, 0)
	if err != nil {
		return nil, err
	}
	if len(r.out) > 0 {
		return nil, fmt.Errorf("%s: %s", t.Name, r.out[0])
	}
	return r.ids, nil
}

// awaitMetadata waits until the group coordinator knows all earlier changes of metadata.
func (r *Run) awaitMetadata() {
	r.barriers++
	r.assignable(r.Name("probe"), r.Topic(fmt.Sprint("after-", r.barriers), 1))
}

type (
	streamsBeat = kmsg.StreamsGroupHeartbeatRequest
	subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartition = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// reads returns a subtopology without state.
func reads(id string, sources ...string) subtopology {
	return subtopology{SubtopologyID: id, SourceTopics: sources}
}

// counts returns a subtopology with one store.
func counts(id, source, changelog string) subtopology {
	s := reads(id, source)
	s.StateChangelogTopics = []kmsg.TopicInfo{{Topic: changelog, Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}}
	return s
}

// shuffles returns two subtopologies. The first one writes the repartition topic that the second one reads.
func shuffles(source string, through kmsg.TopicInfo) []subtopology {
	first, second := reads("0", source), reads("1")
	first.RepartitionSinkTopics, second.RepartitionSourceTopics = []string{through.Topic}, []kmsg.TopicInfo{through}
	return []subtopology{first, second}
}

// joinsStreams returns the first heartbeat of a member of a streams group (KIP-1071). The member is a process of its own.
func joinsStreams(group, member string, parts ...subtopology) *streamsBeat {
	q := owning(staysStreams(group, member, 0))
	q.RebalanceTimeoutMillis, q.ProcessID = 60_000, kmsg.StringPtr("process-"+member)
	q.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: parts}
	return q
}

// staysStreams returns a heartbeat without changes.
func staysStreams(group, member string, epoch int32) *streamsBeat {
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch, q.RebalanceTimeoutMillis = 1, group, member, epoch, -1
	return q
}

// owning makes a heartbeat report active tasks of subtopology 0, and no other tasks.
func owning(q *streamsBeat, partitions ...int32) *streamsBeat {
	q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if len(partitions) > 0 {
		q.ActiveTasks = tasks("0", partitions...)
	}
	return q
}

func tasks(subtopology string, partitions ...int32) []kmsg.TaskIDs {
	return []kmsg.TaskIDs{{SubtopologyID: subtopology, Partitions: partitions}}
}

func static(q *streamsBeat, instance string) *streamsBeat {
	q.InstanceID = &instance
	return q
}

// Beat sends a heartbeat that must succeed, without adding the response to the transcript.
func (r *Run) Beat(q *streamsBeat) *kmsg.StreamsGroupHeartbeatResponse {
	resp := r.Do(q).(*kmsg.StreamsGroupHeartbeatResponse)
	if resp.ErrorCode != 0 {
		panic(setupFailed{fmt.Errorf("heartbeat of %s: %s", q.MemberID, codeName(resp.ErrorCode))})
	}
	return resp
}

// awaitStatus repeats the first heartbeat of a member until a status contains the text, or, if the text is
// empty, until there is no status. Then the member leaves, and its group is deleted.
func (r *Run) awaitStatus(join *streamsBeat, text string) {
	r.Eventually("status "+text, func() bool {
		statuses := r.Beat(join).Status
		return text == "" && len(statuses) == 0 || text != "" && len(statuses) > 0 && strings.Contains(statuses[0].StatusDetail, text)
	})
	r.Beat(staysStreams(join.Group, join.MemberID, -1))
	r.Do(inVersion(2, deleteGroups(join.Group)))
}

func describeStreams(groups ...string) *kmsg.StreamsGroupDescribeRequest {
	return &kmsg.StreamsGroupDescribeRequest{Version: 1, Groups: groups}
}

// inVersion sets the version of a request whose key is not that of the script.
func inVersion[R kmsg.Request](v int16, req R) R {
	req.SetVersion(v)
	return req
}

// withStreams runs a script with a streams group whose member m has both tasks of a stateful subtopology in epoch 2.
func withStreams(ask func(r *Run, group string)) func(*Run) {
	return func(r *Run) {
		g := r.Name("g")
		r.Beat(joinsStreams(g, "m", counts("0", "in", "log")))
		r.Beat(owning(staysStreams(g, "m", 2), 0, 1))
		ask(r, g)
	}
}

// withTwoMembers is like withStreams, but m has passed task 1 to the member n. Both are in epoch 3.
func withTwoMembers(ask func(r *Run, group string)) func(*Run) {
	return withStreams(func(r *Run, g string) {
		r.Beat(joinsStreams(g, "n", counts("0", "in", "log")))
		r.Beat(staysStreams(g, "m", 2))
		r.Beat(owning(staysStreams(g, "m", 2), 0))
		r.Beat(staysStreams(g, "n", 3))
		ask(r, g)
	})
}

// withEmptyStreams runs a script with a streams group whose only member has left.
func withEmptyStreams(ask func(r *Run, group string)) func(*Run) {
	return withStreams(func(r *Run, g string) {
		r.Beat(staysStreams(g, "m", -1))
		ask(r, g)
	})
}

// configureGroup sets keys of a group, each as "key=value", and waits until the coordinator knows them.
func (r *Run) configureGroup(group string, settings ...string) {
	var ops []string
	for _, s := range settings {
		ops = append(ops, "= "+s)
	}
	resp := r.Do(inVersion(1, incremental(groupType, group, ops...))).(*kmsg.IncrementalAlterConfigsResponse)
	if c := resp.Resources[0].ErrorCode; c != 0 {
		panic(setupFailed{fmt.Errorf("configure a group: %s", codeName(c))})
	}
	r.awaitMetadata()
}
