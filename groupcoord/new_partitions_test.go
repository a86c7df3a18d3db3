package groupcoord

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// The ways in which a subscriber names its topics. The patterns match the names that begin with "t".
const (
	classicNames   = "classic, names"
	classicPattern = "classic, the client's pattern"
	consumerNames  = "consumer, names"
	consumerRegex  = "consumer, the broker's regular expression"
	streamsSources = "streams"
)

var (
	consumerStyles   = []string{classicNames, classicPattern, consumerNames, consumerRegex}
	subscriberStyles = append([]string{streamsSources}, consumerStyles...)
)

// subscriber is the only member of group g. It has the topics t, t1 and t2, some of which may not exist.
type subscriber struct {
	t     interface{ Fatalf(string, ...any) }
	h     *testCoordinator
	style string
	extra []string // further topics that it names

	id         string // "" while it is stopped
	epoch      int32
	starts     int
	assignment []byte // that it gives itself in a classic group
	leader     ids.LeaderEpoch
}

func newSubscriber(t interface{ Fatalf(string, ...any) }, style string) *subscriber {
	h := newTestCoordinator(func(c *Config) {
		const month = 20 * dayMs // no session ends while a test waits
		c.InitialRebalanceDelay, c.GroupMaxSessionTimeout = 0, month
		c.ConsumerSessionTimeout, c.ShareSessionTimeout = month, month
	})
	h.lead(1)
	return &subscriber{t: t, h: h, style: style, leader: 1}
}

func (s *subscriber) must(what string, code int16) {
	if code != 0 {
		s.t.Fatalf("%s: %v", what, kerr.ErrorForCode(code))
	}
}

func (s *subscriber) topics() []string {
	names := []string{"t", "t1", "t2"}
	if strings.Contains(s.style, "pattern") {
		names = slices.DeleteFunc(names, func(name string) bool { return s.h.topics[name].n == 0 })
	}
	return append(names, s.extra...)
}

// join starts the subscriber, or repeats its subscription after it has refreshed its metadata.
func (s *subscriber) join() {
	switch {
	case strings.HasPrefix(s.style, "classic"):
		s.joinClassic()
	case s.style == streamsSources:
		s.beatStreams(0)
	default:
		s.beatConsumer(s.epoch)
		s.h.wait(11_000) // regular expressions are matched after a pause
		s.beatConsumer(s.epoch)
	}
}

func (s *subscriber) joinClassic() {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version, req.Group, req.MemberID, req.ProtocolType = 3, "g", s.id, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = s.h.svc.cfg.GroupMaxSessionTimeout, 1000
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: s.topics()}).AppendTo(nil)}}
	var joined *kmsg.JoinGroupResponse
	s.h.svc.JoinGroup(Caller{}, req, func(r *kmsg.JoinGroupResponse) { joined = r })
	synctest.Wait()
	s.h.wait(1)
	s.must("join", joined.ErrorCode)
	s.id, s.epoch = joined.MemberID, joined.Generation
	s.must("sync", ask(s.h.svc.SyncGroup, &kmsg.SyncGroupRequest{Group: "g", MemberID: s.id, Generation: s.epoch,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: s.id, MemberAssignment: s.assignment}}}).ErrorCode)
}

func (s *subscriber) memberID() string {
	if s.id == "" {
		s.starts++
		s.id = memberID(s.starts)
	}
	return s.id
}

func (s *subscriber) beatConsumer(epoch int32) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = 1, "g", s.memberID(), epoch, 30_000
	req.SubscribedTopicNames, req.Topics = s.topics(), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if s.style == consumerRegex {
		req.SubscribedTopicNames, req.SubscribedTopicRegex = append([]string{}, s.extra...), new("t.*")
	}
	r := ask(func(r *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse)) {
		s.h.svc.ConsumerGroupHeartbeat(Caller{}, r, reply)
	}, req)
	s.must("heartbeat", r.ErrorCode)
	s.epoch = r.MemberEpoch
}

func (s *subscriber) beatStreams(epoch int32) {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = "g", s.memberID(), epoch
	if epoch == 0 {
		req.RebalanceTimeoutMillis, req.ProcessID = 30_000, new("p")
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: s.topics()}}}
	}
	var code int16
	s.h.svc.StreamsGroupHeartbeat(Caller{}, req, func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.CreateTopicsRequestTopic) { code = r.ErrorCode })
	synctest.Wait()
	s.must("heartbeat", code)
}

func (s *subscriber) stop() {
	switch {
	case strings.HasPrefix(s.style, "classic"):
		s.must("leave", ask(s.h.svc.LeaveGroup, &kmsg.LeaveGroupRequest{Group: "g", MemberID: s.id}).ErrorCode)
	case s.style == streamsSources:
		s.beatStreams(-1)
	default:
		s.beatConsumer(-1)
	}
	s.id, s.epoch = "", 0
}

// failOver replaces the coordinator. `meanwhile` runs while there is none.
func (s *subscriber) failOver(meanwhile func()) {
	s.h.resign()
	s.h.log.Compact(s.h.svc.PartitionOf("g"), nil)
	meanwhile()
	s.leader++
	s.h.lead(s.leader)
}

// commit stops the subscriber, because a commit without a member id needs an empty group.
func (s *subscriber) commit(topic string, partition int32, offset int64) {
	if s.id != "" {
		s.stop()
	}
	req := commitOf("g", topic, 8, offset)
	req.Topics[0].Partitions[0].Partition = partition
	s.must("commit", ask(s.h.svc.OffsetCommit, req).Topics[0].Partitions[0].ErrorCode)
}

// offsets returns what OffsetFetch answers for all partitions of a topic.
func (s *subscriber) offsets(topic string) (out []int64) {
	var partitions []int32
	for p := range s.h.topics[topic].n {
		partitions = append(partitions, p)
	}
	g := ask(s.h.svc.OffsetFetch, fetchOf("g", 8, topic, partitions...)).Groups[0]
	s.must("fetch", g.ErrorCode)
	for _, p := range g.Topics[0].Partitions {
		s.must("fetch", p.ErrorCode)
		out = append(out, p.Offset)
	}
	return out
}

func (s *subscriber) want(topic string, want ...int64) {
	if got := s.offsets(topic); !slices.Equal(got, want) {
		s.t.Fatalf("the offsets of %s are %v, want %v", topic, got, want)
	}
}

// sweepMs is the default of offsets.retention.check.interval.ms.
const sweepMs = 600_000

// idle lets some sweeps pass.
func (s *subscriber) idle(ms int64) {
	for ; ms > 0; ms -= sweepMs {
		s.h.wait(sweepMs)
	}
}

// withSubscriber runs a test for each style, with a subscriber that has joined. Topic t has four partitions.
func withSubscriber(t *testing.T, styles []string, test func(*testing.T, *subscriber)) {
	for _, style := range styles {
		t.Run(style, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSubscriber(t, style)
				defer s.h.close()
				s.join()
				test(t, s)
			})
		})
	}
}

// A model says where each partition must start: at the last commit, at the first record if the partition is new, and
// otherwise by auto.offset.reset. The changes happen while the coordinator runs or is being replaced.
func TestGroupSkipsNoRecordOfANewPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rapid.Check(struct{ testing.TB }{t}, func(rt *rapid.T) {
			s := newSubscriber(rt, rapid.SampledFrom(subscriberStyles).Draw(rt, "style"))
			defer s.h.close()
			s.h.starts = map[ids.TopicPartition]ids.Offset{}
			s.commit("u", 0, 1) // a group without offsets gets each start only once
			s.join()
			const isNew, isOld = -2, -1
			model := map[string][]int64{"t": {isOld, isOld, isOld, isOld}}
			anyTopic := func() string { return rapid.SampledFrom(slices.Sorted(maps.Keys(model))).Draw(rt, "topic") }
			change := func() {
				name := rapid.SampledFrom([]string{"t", "t1", "t2"}).Draw(rt, "changed")
				if model[name] == nil || rapid.IntRange(0, 3).Draw(rt, "recreate") == 0 {
					s.h.createTopic(name, 2)
					model[name] = []int64{isNew, isNew}
					return
				}
				s.h.addPartition(name)
				model[name] = append(model[name], isNew)
			}
			for step := range int64(rapid.IntRange(1, 20).Draw(rt, "steps")) {
				switch rapid.IntRange(0, 5).Draw(rt, "op") {
				case 0:
					change()
				case 1:
					s.failOver(change)
				case 2:
					change()
					s.failOver(func() {})
				case 3:
					s.stop()
					name := anyTopic()
					s.h.addPartition(name)
					if slices.Max(model[name]) >= 0 || slices.Contains(model[name], isNew) {
						model[name] = append(model[name], isNew)
					} else {
						model[name] = append(model[name], isOld)
					}
				case 4:
					name := anyTopic()
					p := rapid.IntRange(0, len(model[name])-1).Draw(rt, "partition")
					s.commit(name, int32(p), 100+step)
					model[name][p] = 100 + step
				case 5: // retention deletes the first records
					name := anyTopic()
					s.h.starts[ids.TopicPartition{Topic: name, Partition: int32(len(model[name]) - 1)}]++
				}
				s.join()
				for name, want := range model {
					want = slices.Clone(want)
					for p := range want {
						if want[p] == isNew {
							want[p] = int64(s.h.starts[ids.TopicPartition{Topic: name, Partition: int32(p)}])
						}
					}
					s.want(name, want...)
				}
			}
		})
	})
}

func TestNewSubscriptionToAnExistingTopicHasNoOffsets(t *testing.T) {
	withSubscriber(t, consumerStyles, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("young", 1)
		s.h.addPartition("u")
		s.extra = []string{"u"} // older than the member
		s.join()
		s.want("u", -1, -1)
		s.stop()
		s.extra = []string{"young"} // younger than the group, but older than the member
		s.join()
		s.want("young", -1)
	})
}

// Java's subscribe(Pattern) sends names with both protocols.
func TestRunningMemberNamesAYoungerTopic(t *testing.T) {
	withSubscriber(t, consumerStyles, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("young", 1)
		s.failOver(func() {})
		s.extra = []string{"young"}
		s.join()
		s.want("young", 0)
	})
}

// After a load, all members count as old as the oldest one.
func TestTopicOfAYoungMemberIsNotNewAfterALoad(t *testing.T) {
	withSubscriber(t, []string{consumerNames}, func(t *testing.T, s *subscriber) {
		s.h.createTopic("young", 1)
		second := &subscriber{t: t, h: s.h, style: s.style, starts: 100, extra: []string{"young"}}
		second.join()
		s.failOver(func() {})
		s.want("young", -1)
	})
}

// own makes the subscriber the owner of a topic's first partition. In a classic group, that takes a rebalance.
func (s *subscriber) own(topic string) {
	s.assignment = (&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0}}}}).AppendTo(nil)
	s.join()
}

func TestGroupWithoutOffsetsGetsAStartOnce(t *testing.T) {
	withSubscriber(t, consumerStyles, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("t1", 1)
		s.own("t1")
		s.want("t1", 0)
		s.beat()
		s.failOver(func() {})
		s.want("t1", 0) // a client may ask again
		s.stop()
		s.own("t1")
		s.want("t1", -1)
	})
}

func (s *subscriber) beat() {
	if strings.HasPrefix(s.style, "classic") {
		s.must("heartbeat", ask(s.h.svc.Heartbeat, &kmsg.HeartbeatRequest{Group: "g", MemberID: s.id, Generation: s.epoch}).ErrorCode)
	} else {
		s.beatConsumer(s.epoch)
	}
	synctest.Wait()
}

func (h *testCoordinator) endLogsAt(end LogEnd) {
	h.ends = func(list []deliverystate.Backlog, done func([]LogEnd)) {
		go done(slices.Repeat([]LogEnd{end}, len(list)))
	}
}

func TestOnlyAnAssignmentWithRecordsUsesUpAStart(t *testing.T) {
	withSubscriber(t, consumerStyles, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("t1", 1)
		for _, end := range []LogEnd{{Offset: 0}, {Offset: 100, Err: kerr.LeaderNotAvailable}, {Offset: 100}} {
			s.h.endLogsAt(LogEnd{})
			s.own("t1")
			s.want("t1", 0)
			s.h.endLogsAt(end)
			s.beat()
			s.want("t1", 0)
			s.stop()
		}
		s.own("t1")
		s.want("t1", -1)
	})
}

func TestRecordsAfterTheStartOfARebalanceUseUpNoStart(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("t1", 1)
		s.own("t1")
		s.want("t1", 0)
		var answer func([]LogEnd)
		s.h.ends = func(_ []deliverystate.Backlog, done func([]LogEnd)) { answer = done }
		s.beat()
		second := &kmsg.JoinGroupRequest{Version: 3, Group: "g", ProtocolType: "consumer", SessionTimeoutMillis: 30_000, RebalanceTimeoutMillis: 30_000,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: s.topics()}).AppendTo(nil)}}}
		s.h.svc.JoinGroup(Caller{}, second, func(*kmsg.JoinGroupResponse) {})
		synctest.Wait()
		answer([]LogEnd{{Offset: 100}})
		synctest.Wait()
		s.join()
		s.want("t1", 0)
	})
}

// With a cooperative assignor, a member keeps its partition in a rebalance, and does not fetch the offset again.
func TestStartIsUsedUpInALaterGeneration(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("t1", 1)
		s.own("t1")
		s.want("t1", 0)
		s.join()
		s.beat()
		s.join()
		s.want("t1", -1)
	})
}

func TestSkippedRecordsAreLoggedOnce(t *testing.T) {
	withSubscriber(t, []string{classicNames, consumerNames}, func(t *testing.T, s *subscriber) {
		core, logged := observer.New(zap.WarnLevel)
		s.h.svc.rt.Look(s.h.svc.PartitionOf("g"), func(sh *shard) { sh.logger = zap.New(core) })
		s.commit("t", 0, 7)
		s.h.starts = map[ids.TopicPartition]ids.Offset{{Topic: "t"}: 10}
		s.want("t", 10, -1, -1, -1) // a monitor asks for the stopped group
		s.h.starts[ids.TopicPartition{Topic: "t"}] = 20
		s.join()
		for range 3 {
			s.want("t", 20, -1, -1, -1)
			s.idle(sweepMs)
		}
		want := map[string]any{"group": "g", "topic": "t", "partition": int32(0), "offset": int64(7), "records": int64(13)}
		if all := logged.All(); len(all) != 1 || !maps.Equal(all[0].ContextMap(), want) {
			t.Fatalf("logged %v", all)
		}
	})
}

func TestSecondSubscriptionGetsNoSecondStart(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("young", 1)
		for _, want := range []int64{0, -1} {
			s.extra = []string{"young"}
			s.own("young")
			s.want("young", want)
			s.beat()
			s.extra, s.assignment = nil, nil
			s.join()
			s.idle(8 * dayMs)
		}
	})
}

func TestMonitorUsesUpNoStartBeforeTheAssignment(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("t1", 1)
		s.want("t1", 0)
		s.join()
		s.own("t1")
		s.want("t1", 0)
		s.beat()
		s.join()
		s.want("t1", -1)
	})
}

// librdkafka commits nothing in a partition without records.
func TestFirstCommitKeepsTheOtherStarts(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("t1", 2)
		s.own("t1")
		s.want("t1", 0, 0)
		s.beat()
		req := commitOf("g", "t1", 8, 5)
		req.MemberID, req.Generation, req.Topics[0].Partitions[0].Partition = s.id, s.epoch, 1
		s.must("commit", ask(s.h.svc.OffsetCommit, req).Topics[0].Partitions[0].ErrorCode)
		s.stop()
		s.idle(sweepMs)
		s.own("t1")
		s.want("t1", 0, 5)
	})
}

func TestTopicThatIsCreatedAgainIsNotNewToAStoppedGroup(t *testing.T) {
	withSubscriber(t, subscriberStyles, func(_ *testing.T, s *subscriber) {
		s.h.addPartition("t")
		s.commit("t", 0, 7)
		s.h.createTopic("t", 2)
		s.h.addPartition("t")
		s.join()
		s.want("t", -1, -1, -1)
	})
}

func TestPartitionThatWasAddedBeforeTheFirstCommitIsNotNew(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(_ *testing.T, s *subscriber) {
		s.commit("t", 0, 7)
		s.failOver(func() { s.h.addPartition("u") })
		s.commit("u", 0, 7)
		s.failOver(func() {})
		s.want("u", 7, -1)
	})
}

func TestRenamedTopicKeepsItsNewPartitions(t *testing.T) {
	withSubscriber(t, []string{classicNames, consumerNames}, func(_ *testing.T, s *subscriber) {
		s.h.createTopic("t1", 1)
		s.commit("t", 0, 7)
		topic := s.h.topics["t1"]
		delete(s.h.topics, "t1")
		s.idle(sweepMs)
		s.h.topics["t2"] = topic
		s.h.date("t2", ids.NoOffset)
		s.h.svc.TopicsChanged([]string{"t2"}, true)
		s.wantAll("t-0:7 t2-0:0")
		s.join()
		s.want("t2", 0)
	})
}

func TestGroupContinuesAtTheFirstStoredRecord(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(_ *testing.T, s *subscriber) {
		s.commit("t", 0, 7)
		s.commit("t", 1, 30)
		s.h.addPartition("t")
		s.h.starts = map[ids.TopicPartition]ids.Offset{}
		for p := range int32(5) {
			s.h.starts[ids.TopicPartition{Topic: "t", Partition: p}] = 20
		}
		s.want("t", 20, 30, -1, -1, 20)
		s.wantAll("t-0:7 t-1:30 t-4:0")

		s.h.policy.StartsLikeKafka = true
		s.want("t", 7, 30, -1, -1, -1)
		s.wantAll("t-0:7 t-1:30")
	})
}

// storedTopics returns the topics for which group g has a record.
func (s *subscriber) storedTopics() (topics []string) {
	s.h.svc.rt.Look(s.h.svc.PartitionOf("g"), func(sh *shard) { topics = sh.newPartitions.Topics("g") })
	return topics
}

func TestOnlyNewPartitionsNeedRecords(t *testing.T) {
	withSubscriber(t, subscriberStyles, func(t *testing.T, s *subscriber) {
		s.want("t", -1, -1, -1, -1)
		s.h.createTopic("t1", 1)
		s.join()
		if got := s.storedTopics(); !slices.Equal(got, []string{"t1"}) {
			t.Errorf("records for %q", got)
		}
		s.commit("t1", 0, 7)
		s.join()
		if got := s.storedTopics(); len(got) > 0 {
			t.Errorf("after the commit, records for %q", got)
		}
	})
}

// Earlier releases have stored a record for each subscribed topic, and have dated no added partition.
func TestRecordsOfEarlierReleasesKeepTheirStarts(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(t *testing.T, s *subscriber) {
		s.commit("t", 0, 7)
		s.h.createTopic("t1", 2)
		s.h.createTopic("t2", 1)
		stored := map[string]*records.NewPartitionsValue{
			"t":       {TopicID: s.h.topics["t"].id, Partitions: 3},
			"t1":      {TopicID: s.h.topics["t1"].id, Partitions: 2, New: []int32{1}},
			"t2":      {TopicID: s.h.topics["t2"].id, Partitions: 1},
			"missing": {},
		}
		s.h.svc.do("g", func(*shard, int64) (o runtime.Outcome) {
			for topic, v := range stored {
				o.Records = append(o.Records, modern.Put(&records.NewPartitionsKey{GroupID: "g", Topic: topic}, v))
			}
			return o
		}, func(err error) { t.Error(err) })
		synctest.Wait()
		s.failOver(func() {})
		s.wantAll("t-0:7 t-3:0 t1-1:0")
		if got := s.storedTopics(); !slices.Equal(got, []string{"t", "t1"}) {
			t.Errorf("records for %q", got)
		}
	})
}

func TestStoppedGroupKeepsANewPartitionWhileItHasOffsets(t *testing.T) {
	withSubscriber(t, subscriberStyles, func(_ *testing.T, s *subscriber) {
		s.commit("t", 0, 7)
		s.h.addPartition("t")
		s.idle(3 * hourMs)
		s.failOver(func() {})
		s.join()
		s.want("t", 7, -1, -1, -1, 0)
	})
}

func TestNewPartitionKeepsAGroupWithoutOffsets(t *testing.T) {
	withSubscriber(t, subscriberStyles, func(_ *testing.T, s *subscriber) {
		s.h.addPartition("t")
		s.stop()
		s.idle(2 * sweepMs)
		s.join()
		s.want("t", -1, -1, -1, -1, 0)
	})
}

func TestNewPartitionsOfAnAbandonedGroupAreDeleted(t *testing.T) {
	withSubscriber(t, subscriberStyles, func(t *testing.T, s *subscriber) {
		s.h.addPartition("t")
		s.stop()
		s.idle(8 * dayMs)
		readGroup(s.h.svc, "g", func(sh *shard) bool {
			return len(sh.newPartitions.Groups())+len(sh.groupIDs()) == 0 && sh.newPartitions.Bytes() == 0
		},
			func(error) bool { return false }, func(empty bool) {
				if !empty {
					t.Error("the table is not empty")
				}
			})
		synctest.Wait()
	})
}

func TestDeletedOffsetsOfNewPartitionsStayDeleted(t *testing.T) {
	withSubscriber(t, []string{classicNames, consumerNames}, func(_ *testing.T, s *subscriber) {
		deleteOffset := func(partition int32) {
			r := ask(s.h.svc.OffsetDelete, &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}}}})
			s.must("delete", r.ErrorCode|r.Topics[0].Partitions[0].ErrorCode)
		}
		s.commit("t", 0, 7)
		for range 3 {
			s.h.addPartition("t")
		}
		s.commit("t", 4, 8)
		deleteOffset(4)
		deleteOffset(5)
		s.want("t", 7, -1, -1, -1, -1, -1, 0)
		deleteOffset(0)
		deleteOffset(6)
		s.join()
		s.want("t", -1, -1, -1, -1, -1, -1, -1)

		s.h.addPartition("t")
		s.stop()
		s.must("delete", ask(s.h.svc.DeleteGroups, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).Groups[0].ErrorCode)
		s.join()
		s.want("t", slices.Repeat([]int64{-1}, 8)...)
	})
}

func TestOffsetsOutrankTheFirstRecord(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(t *testing.T, s *subscriber) {
		s.h.createTopic("t", 4)
		s.commit("t", 0, -1) // some tools reset a partition with this offset
		s.must("commit", s.h.txnCommit(txnCommitOf("g", 3, 7, map[int32]int64{1: 50})))
		stable := fetchOf("g", 8, "t", 1)
		stable.RequireStable = true
		if p := ask(s.h.svc.OffsetFetch, stable).Groups[0].Topics[0].Partitions[0]; p.ErrorCode != kerr.UnstableOffsetCommit.Code || p.Offset != -1 {
			t.Fatalf("a pending offset: %+v", p)
		}
		if err := s.h.endTransaction(7, true); err != nil {
			t.Fatal(err)
		}
		s.want("t", -1, 50, 0, 0)
		s.wantAll("t-0:-1 t-1:50 t-2:0 t-3:0")
	})
}

// wantAll checks the answer to an OffsetFetch for all offsets.
func (s *subscriber) wantAll(want string) {
	var got []string
	for _, t := range ask(s.h.svc.OffsetFetch, fetchOf("g", 8, "")).Groups[0].Topics {
		for _, p := range t.Partitions {
			got = append(got, fmt.Sprintf("%s-%d:%d", t.Topic, p.Partition, p.Offset))
		}
	}
	if strings.Join(got, " ") != want {
		s.t.Fatalf("all offsets are %q, want %q", got, want)
	}
}

// Mirrors and backups copy this answer.
func TestAllOffsetsIncludeNewPartitions(t *testing.T) {
	withSubscriber(t, []string{classicNames, consumerNames}, func(_ *testing.T, s *subscriber) {
		s.h.addPartition("t")
		s.h.addPartition("t")
		s.h.createTopic("t1", 1)
		s.wantAll("")
		s.stop()
		s.wantAll("t-4:0 t-5:0 t1-0:0")
		s.commit("t", 5, 7)
		s.wantAll("t-4:0 t-5:7 t1-0:0")
		r := ask(s.h.svc.OffsetDelete, &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 4}}},
			{Topic: "t1", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}}}})
		s.must("delete", r.ErrorCode)
		s.wantAll("t-5:7")
	})
}

func TestCopiedTopicIsNotNew(t *testing.T) {
	withSubscriber(t, consumerStyles, func(_ *testing.T, s *subscriber) {
		s.h.topics["t1"], s.h.createdAt = catalogEntry{ids.TopicID{1}, 1}, map[string]ids.Offset{"t1": ids.NoOffset}
		s.h.svc.TopicsChanged([]string{"t1"}, true)
		s.join()
		s.want("t1", -1)
		s.idle(sweepMs)
		s.h.addPartition("t1")
		s.want("t1", -1, 0)
	})
}

func TestManualAssignmentGetsAnAddedPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSubscriber(t, classicNames)
		defer s.h.close()
		s.commit("t", 1, 7)
		s.h.addPartition("t")
		s.want("t", -1, 7, -1, -1, 0)
	})
}

func TestOffsetFetchWaitsForAnAssignedPartition(t *testing.T) {
	withSubscriber(t, []string{classicNames}, func(t *testing.T, s *subscriber) {
		code := func(partition int32) int16 {
			return ask(s.h.svc.OffsetFetch, fetchOf("g", 8, "t", 0, partition)).Groups[0].ErrorCode
		}
		s.assignment = (&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{0, 4, 5}}}}).AppendTo(nil)
		s.join()
		if assigned, other := code(4), code(9); assigned != kerr.CoordinatorLoadInProgress.Code || other != 0 {
			t.Fatalf("the image lags: codes %d and %d", assigned, other)
		}
		s.h.addPartition("t")
		s.want("t", -1, -1, -1, -1, 0)
		s.h.wait(metadataLagMs + 1)
		s.must("a partition that never appears", code(5))
	})
}

// The group's record is stored, but its new partitions are not.
func TestStartSurvivesFailedAppends(t *testing.T) {
	withSubscriber(t, []string{classicPattern}, func(t *testing.T, s *subscriber) {
		s.h.createTopic("t1", 1)
		appends := 0
		s.h.log.Fail = func(int32) error {
			if appends++; appends > 1 {
				return kerr.NotEnoughReplicas
			}
			return nil
		}
		s.join()
		s.want("t1", 0)
		s.h.log.Fail = nil
		s.h.wait(modern.RetryAfter)
		s.stop()
		s.want("t1", 0)
	})
}

func TestShareGroupStartsANewTopicAtItsFirstRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSubscriber(t, "")
		defer s.h.close()
		m := &shareClient{h: s.h, id: "a", topics: []string{"t", "t1", "u"}}
		s.must("join", m.heartbeat())
		s.failOver(func() {
			s.h.createTopic("t1", 1)
			s.h.createTopic("u", 1)
		})
		s.must("heartbeat", m.heartbeat())
		var got []string
		for _, name := range m.topics {
			state, exists := s.h.states.states[deliverystate.Key{Group: "g", TopicID: s.h.topics[name].id}]
			got = append(got, fmt.Sprint(state.StartOffset, exists))
		}
		if want := []string{"-1 true", "0 true", "0 true"}; !slices.Equal(got, want) {
			t.Fatalf("start offsets %q, want %q", got, want)
		}
	})
}
