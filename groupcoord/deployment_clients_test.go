package groupcoord

import (
	"cmp"
	"maps"
	"regexp"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// release is the configuration of one version of an application.
type release struct {
	classic   bool
	topics    []string
	pattern   *string // instead of topics
	assignor  *string
	assignors []string // of a classic member, the preferred one first
}

// subscribed returns the topics that the release reads.
func (r release) subscribed() []string {
	if r.pattern == nil {
		return r.topics
	}
	re := regexp.MustCompile(*r.pattern)
	return slices.DeleteFunc(slices.Clone(deployedTopics), func(name string) bool { return !re.MatchString(name) })
}

type partitionSet map[ids.TopicPartition]bool

func (s partitionSet) of(topic string) (out []int32) {
	for tp := range s {
		if tp.Topic == topic {
			out = append(out, tp.Partition)
		}
	}
	slices.Sort(out)
	return out
}

// appInstance is a consumer of either protocol. It reads a response only in its next step, so that its view lags behind.
type appInstance struct {
	release
	d              *deployment
	instance, rack *string
	id             string
	epoch          int32
	reads          partitionSet
	next           func() // nil while a request waits
	assignedFor    int32  // the number of partitions when the instance was the leader of its generation; otherwise 0
	errorsInARow   int
	pausedUntil    int64 // ms
	// mayBeExpired is true after a pause, until the group has settled. The instance may read lost partitions.
	mayBeExpired bool
}

// cooperative reports whether a classic member keeps its partitions while it rejoins.
func (r release) cooperative() bool { return slices.Equal(r.assignors, []string{cooperative}) }

const cooperative = "cooperative-sticky"

// failed handles an error like Java and librdkafka. It ends the test if the application would see the error.
func (a *appInstance) failed(code int16, retry func()) bool {
	if code != 0 {
		a.d.history = append(a.d.history, a.id+": "+name(code))
	}
	lostTwoEpochs := code == kerr.FencedMemberEpoch.Code && a.errorsInARow >= 2 // only the previous epoch is accepted
	a.errorsInARow++
	switch err := kerr.TypedErrorForCode(code); err {
	case nil:
		a.errorsInARow = 0
		return false
	case kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress:
		a.next = retry
	case kerr.RebalanceInProgress, kerr.MemberIDRequired:
		a.next = a.join
	case kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.FencedMemberEpoch:
		losesPartitions := err == kerr.IllegalGeneration && len(a.reads) > 0
		if losesPartitions && a.d.neverFences || !a.classic && !a.mayBeExpired && !lostTwoEpochs {
			a.d.t.Fatalf("%s was fenced", a.id)
		}
		if !a.classic {
			a.epoch, a.reads, a.next = 0, nil, a.heartbeat
			break
		}
		if err == kerr.UnknownMemberID {
			a.id = ""
		}
		a.reads = nil
		a.next = a.join
	default:
		a.d.t.Fatalf("%s gets %v", a.id, err)
	}
	return true
}

// later returns a callback that makes a response the instance's next step.
func later[Resp any](a *appInstance, handle func(Resp)) func(Resp) {
	a.next = nil
	return func(r Resp) { a.next = func() { handle(r) } }
}

func (a *appInstance) heartbeat() {
	q := &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: "g", MemberID: a.id, MemberEpoch: a.epoch, InstanceID: a.instance, RackID: a.rack,
		RebalanceTimeoutMillis: deploymentTimeout, ServerAssignor: a.assignor, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		SubscribedTopicNames: a.topics, SubscribedTopicRegex: a.pattern,
	}
	if a.epoch > 0 { // only a join may leave out what the member does not use
		q.SubscribedTopicNames = append([]string{}, a.topics...)
		q.SubscribedTopicRegex = cmp.Or(a.pattern, new(""))
	}
	for _, name := range deployedTopics {
		if list := a.reads.of(name); list != nil {
			q.Topics = append(q.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: a.d.topics[name].id, Partitions: list})
		}
	}
	a.d.svc.ConsumerGroupHeartbeat(Caller{}, q, later(a, func(r *kmsg.ConsumerGroupHeartbeatResponse) {
		if a.failed(r.ErrorCode, a.heartbeat) {
			return
		}
		a.epoch = r.MemberEpoch
		a.reads = partitionSet{}
		for _, t := range r.Assignment.Topics {
			name, _ := a.d.topics.NameOf(t.TopicID)
			a.reads.add(name, t.Partitions)
		}
		a.next = a.heartbeat
	}))
}

func (s partitionSet) add(topic string, partitions []int32) {
	for _, p := range partitions {
		s[ids.TopicPartition{Topic: topic, Partition: p}] = true
	}
}

func (a *appInstance) join() {
	if !a.cooperative() {
		a.reads = nil
	}
	m := kmsg.ConsumerMemberMetadata{Version: 3, Topics: a.subscribed(), Rack: a.rack}
	for _, name := range deployedTopics {
		m.OwnedPartitions = append(m.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: name, Partitions: a.reads.of(name)})
	}
	var protocols []kmsg.JoinGroupRequestProtocol
	for _, name := range a.assignors {
		protocols = append(protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: m.AppendTo(nil)})
	}
	a.d.join(&kmsg.JoinGroupRequest{
		Version: 9, Group: "g", MemberID: a.id, InstanceID: a.instance, ProtocolType: "consumer",
		SessionTimeoutMillis: deploymentTimeout, RebalanceTimeoutMillis: deploymentTimeout,
		Protocols: protocols,
	}, later(a, func(r *kmsg.JoinGroupResponse) {
		if r.ErrorCode == 0 || r.ErrorCode == kerr.MemberIDRequired.Code {
			a.id = r.MemberID
		}
		if a.failed(r.ErrorCode, a.join) {
			return
		}
		if !slices.Contains(a.assignors, *r.Protocol) {
			a.d.t.Fatalf("%s lacks the assignor %s", a.id, *r.Protocol)
		}
		a.sync(r)
	}))
}

func (a *appInstance) sync(joined *kmsg.JoinGroupResponse) {
	a.epoch = joined.Generation
	a.assignedFor = 0
	q := &kmsg.SyncGroupRequest{
		Version: 5, Group: "g", MemberID: a.id, InstanceID: a.instance, Generation: a.epoch,
		ProtocolType: new("consumer"), Protocol: joined.Protocol,
	}
	if joined.LeaderID == a.id {
		a.assignedFor = a.d.partitions()
		q.GroupAssignment = a.assign(joined)
	}
	a.d.svc.SyncGroup(q, later(a, func(r *kmsg.SyncGroupResponse) {
		if a.failed(r.ErrorCode, a.join) {
			return
		}
		var assigned kmsg.ConsumerMemberAssignment
		if err := assigned.ReadFrom(r.MemberAssignment); err != nil {
			a.d.t.Fatalf("the assignment of %s: %v", a.id, err)
		}
		revoked := a.reads
		a.reads = partitionSet{}
		for _, t := range assigned.Topics {
			a.reads.add(t.Topic, t.Partitions)
		}
		maps.DeleteFunc(revoked, func(tp ids.TopicPartition, _ bool) bool { return a.reads[tp] })
		a.next = a.classicHeartbeat
		if len(revoked) > 0 {
			a.next = a.join
		}
	}))
}

// assign deals each topic to its subscribers. It leaves out the partitions that another member still owns.
func (a *appInstance) assign(joined *kmsg.JoinGroupResponse) (out []kmsg.SyncGroupRequestGroupAssignment) {
	members := joined.Members
	subscribers := map[string][]string{}
	owners := map[ids.TopicPartition]string{}
	for _, m := range members {
		var sub kmsg.ConsumerMemberMetadata
		if err := sub.ReadFrom(m.ProtocolMetadata); err != nil {
			a.d.t.Fatal(err)
		}
		for _, name := range sub.Topics {
			subscribers[name] = append(subscribers[name], m.MemberID)
		}
		for _, o := range sub.OwnedPartitions {
			for _, p := range o.Partitions {
				owners[ids.TopicPartition{Topic: o.Topic, Partition: p}] = m.MemberID
			}
		}
	}
	for _, m := range members {
		var assigned kmsg.ConsumerMemberAssignment
		if *joined.Protocol == cooperative {
			assigned.UserData = []byte("as librdkafka")
		}
		for _, name := range slices.Sorted(maps.Keys(subscribers)) {
			t := kmsg.ConsumerMemberAssignmentTopic{Topic: name}
			for p := range a.d.topics[name].n {
				reader := subscribers[name][int(p)%len(subscribers[name])]
				owner := cmp.Or(owners[ids.TopicPartition{Topic: name, Partition: p}], reader)
				if reader == m.MemberID && owner == reader {
					t.Partitions = append(t.Partitions, p)
				}
			}
			assigned.Topics = append(assigned.Topics, t)
		}
		out = append(out, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: assigned.AppendTo(nil)})
	}
	return out
}

func (a *appInstance) classicHeartbeat() {
	if a.assignedFor != 0 && a.assignedFor != a.d.partitions() {
		a.join()
		return
	}
	q := &kmsg.HeartbeatRequest{Version: 4, Group: "g", MemberID: a.id, InstanceID: a.instance, Generation: a.epoch}
	a.d.svc.Heartbeat(q, later(a, func(r *kmsg.HeartbeatResponse) {
		if !a.failed(r.ErrorCode, a.classicHeartbeat) {
			a.next = a.classicHeartbeat
		}
	}))
}

// stop closes the consumer. A static member stays in the group.
func (a *appInstance) stop() {
	switch {
	case !a.classic && a.instance != nil:
		a.epoch = -2
		a.heartbeat()
	case !a.classic:
		a.epoch = -1
		a.heartbeat()
	case a.instance == nil:
		ask(a.d.svc.LeaveGroup, &kmsg.LeaveGroupRequest{Group: "g", MemberID: a.id})
	}
}
