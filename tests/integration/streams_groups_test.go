package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/tests/rig"
)

// streamsClient sends the requests of streams groups to broker 1, which must coordinate all groups.
type streamsClient struct {
	c *rig.Rig
	*kadm.Client
	cl *kgo.Client
}

func startForStreams(t *testing.T, o rig.Options) *rig.Rig {
	t.Helper()
	o.Properties = rig.WithDefaults(o.Properties, "offsets.topic.num.partitions", "1", "group.streams.initial.rebalance.delay.ms", "0")
	o.Topics = append(o.Topics, rig.Topic{Name: "in", Partitions: 2})
	return rig.Start(t, o)
}

func newStreamsClient(c *rig.Rig, opts ...kgo.Opt) *streamsClient {
	c.T.Helper()
	cl := c.NewClient(append(opts, kgo.SeedBrokers(c.Addresses(1).Client), kgo.MaxVersions(nil), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	s := &streamsClient{c, kadm.NewClient(cl), cl}
	c.Until("the coordinator", func() bool { return s.FindGroupCoordinators(c.Ctx, "app").Ok() })
	return s
}

func (s *streamsClient) request(req kmsg.Request) kmsg.Response {
	s.c.T.Helper()
	resp, err := s.cl.SeedBrokers()[0].Request(s.c.Ctx, req)
	s.c.Must(err)
	return resp
}

// configure sets keys of a resource, given as key, value, key, value.
func (s *streamsClient) configure(typ kmsg.ConfigResourceType, name string, pairs ...string) {
	s.c.T.Helper()
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: typ, ResourceName: name}
	for pair := range slices.Chunk(pairs, 2) {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]})
	}
	resp := s.request(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}})
	s.c.Must(kerr.ErrorForCode(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode))
}

// streamsMember counts the records of the topic "in". It takes and gives up tasks at once.
type streamsMember struct {
	*streamsClient
	next *kmsg.StreamsGroupHeartbeatRequest
	last *kmsg.StreamsGroupHeartbeatResponse
}

func (s *streamsClient) member(group, id string, changelog kmsg.TopicInfo) *streamsMember {
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Group, q.MemberID, q.ProcessID, q.RebalanceTimeoutMillis = group, id, &id, 600_000
	q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	q.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{"in"}, StateChangelogTopics: []kmsg.TopicInfo{changelog}}}}
	return &streamsMember{streamsClient: s, next: q}
}

// beat sends one heartbeat, and returns its error code.
func (m *streamsMember) beat() int16 {
	m.c.T.Helper()
	r := m.request(m.next).(*kmsg.StreamsGroupHeartbeatResponse)
	if m.last = r; r.ErrorCode == 0 {
		m.next.MemberEpoch, m.next.Topology = r.MemberEpoch, nil
	}
	if r.ActiveTasks != nil {
		m.next.ActiveTasks, m.next.StandbyTasks, m.next.WarmupTasks = r.ActiveTasks, r.StandbyTasks, r.WarmupTasks
	}
	return r.ErrorCode
}

// String shows the numbers of the member's tasks, and its last response.
func (m *streamsMember) String() string {
	count := func(list []kmsg.TaskIDs) (n int) {
		for _, tasks := range list {
			n += len(tasks.Partitions)
		}
		return n
	}
	return fmt.Sprintf("error=%d active=%d standby=%d warmup=%d interval=%d offsets=%d lag=%d status=%v.", m.last.ErrorCode, count(m.next.ActiveTasks),
		count(m.next.StandbyTasks), count(m.next.WarmupTasks), m.last.HeartbeatIntervalMillis, m.last.TaskOffsetIntervalMillis, m.last.AcceptableRecoveryLag, m.last.Status)
}

// await sends the heartbeats of the member and of others, until the member's description contains a text.
func (m *streamsMember) await(text string, others ...*streamsMember) {
	m.c.T.Helper()
	m.c.Await(func() error {
		for _, o := range others {
			o.beat()
		}
		m.beat()
		return unless(strings.Contains(m.String(), text), "the member has %s, want %q", m, text)
	})
}

// The controller is another node, so it knows the member only from the Envelope.
func TestInternalTopicsOfStreamsAreCreatedAsTheMember(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		audit := filepath.Join(t.TempDir(), "audit.log")
		c := startForStreams(t, rig.Options{Nodes: 1, Controllers: 1,
			NodeProperties: map[int]map[string]string{2: {"gregor.audit.log.file": audit}},
			Users:          []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "app", Password: "secret"}},
			ACLs: []rig.ACL{{User: "app", Operation: "Read", Resource: "Group", Name: "*"}, {User: "app", Operation: "Describe", Resource: "Topic", Name: "*"},
				{User: "app", Operation: "Create", Resource: "Topic", Name: "app-", Prefixed: true}}})
		admin, app := newStreamsClient(c, kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha256Mechanism())), newStreamsClient(c, kgo.SASL(scram.Auth{User: "app", Pass: "secret"}.AsSha256Mechanism()))

		denied := app.member("denied", "m", kmsg.TopicInfo{Topic: "foreign-log"})
		denied.await("{3 Internal topics are missing: foreign-log; Unauthorized to CREATE on topics foreign-log.")
		app.member("invalid", "m", kmsg.TopicInfo{Topic: "app-invalid", Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "never"}}}).
			await("; Creation failed: app-invalid (Invalid value never for configuration cleanup.policy")

		m := app.member("app", "m", kmsg.TopicInfo{Topic: "app-log", ReplicationFactor: 2, Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}})
		m.await("; Creation failed: app-log (Unable to replicate the partition 2 time(s)")
		_, err := c.AddBroker()
		c.Must(err)
		m.await("active=2", denied)
		c.Until("the changelog, and no other new topic", func() bool {
			topics, err := admin.ListTopics(c.Ctx)
			return err == nil && slices.Equal(topics.Names(), []string{"app-log", "in"}) && len(topics["app-log"].Partitions) == 2 && topics["app-log"].Partitions.NumReplicas() == 2
		})
		c.Until("the member in the controller's audit log", func() bool {
			text, _ := os.ReadFile(audit)
			return slices.ContainsFunc(strings.Split(string(text), "\n"), func(line string) bool {
				return strings.Contains(line, `"event":"change","principal":"User:app"`) && strings.Contains(line, `"request":"CreateTopics"`) && strings.Contains(line, "app-log")
			})
		})

		_, err = admin.AlterClientQuotas(c.Ctx, []kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: kadm.StringPtr("app")}},
			Ops: []kadm.AlterClientQuotaOp{{Key: "controller_mutation_rate", Value: 0.001}}}})
		c.Must(err)
		n := 0
		c.Until("a creation beyond the member's quota", func() bool {
			n++
			m := app.member(fmt.Sprint("limited-", n), "m", kmsg.TopicInfo{Topic: fmt.Sprint("app-", n)})
			c.Until("the outcome of a creation", func() bool {
				return m.beat() == 0 && (len(m.last.Status) == 0 || strings.Contains(m.String(), "Creation failed"))
			})
			return strings.Contains(m.String(), "quota has been exceeded")
		})
	})
}

func TestJoinRaisesTheRetentionOfAChangelog(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startForStreams(t, rig.Options{Nodes: 1,
			Users: []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "app", Password: "secret"}, {Name: "reader", Password: "secret"}},
			ACLs: []rig.ACL{{User: "*", Operation: "Read", Resource: "Group", Name: "*"}, {User: "*", Operation: "Describe", Resource: "Topic", Name: "*"},
				{User: "app", Operation: "Create", Resource: "Topic", Name: "log"}, {User: "app", Operation: "AlterConfigs", Resource: "Topic", Name: "log"}}})
		login := func(user string) *streamsClient {
			return newStreamsClient(c, kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha256Mechanism()))
		}
		admin, app, reader := login("admin"), login("app"), login("reader")
		run := func(as *streamsClient, retention string) {
			t.Helper()
			m := as.member("app", "m", kmsg.TopicInfo{Topic: "log", Configs: []kmsg.TopicInfoConfig{{Key: "retention.ms", Value: retention}}})
			m.await("active=2")
			m.next.MemberEpoch = -1
			c.Must(kerr.ErrorForCode(m.beat()))
		}
		want := func(step, retention string) {
			t.Helper()
			time.Sleep(time.Second) // the broker applies any change in this virtual time
			described, err := admin.DescribeTopicConfigs(c.Ctx, "log")
			c.Must(err)
			i := slices.IndexFunc(described[0].Configs, func(e kadm.Config) bool { return e.Key == "retention.ms" })
			if got := described[0].Configs[i].MaybeValue(); got != retention {
				t.Fatalf("after %s, retention.ms is %s, want %s", step, got, retention)
			}
		}
		run(app, "1000000")
		run(app, "3000000")
		want("a longer window", "3000000")
		run(app, "2000000")
		want("a shorter window", "3000000")
		run(reader, "4000000")
		want("a join without ALTER_CONFIGS", "3000000")
		run(app, "4000000")
		want("a join with ALTER_CONFIGS and the same topology", "4000000")
		app.member("app", "m", kmsg.TopicInfo{Topic: "log"}).await("active=2")
		late := app.member("app", "late", kmsg.TopicInfo{Topic: "log", Configs: []kmsg.TopicInfoConfig{{Key: "retention.ms", Value: "5000000"}}})
		if code := late.beat(); code != kerr.InvalidRequest.Code {
			t.Fatalf("another topology in a running group gets the code %d", code)
		}
		want("a rejected join", "4000000")
	})
}

// Each setting is changed while its group has members.
func TestSettingsAndMetricsOfStreamsGroups(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startForStreams(t, rig.Options{Topics: []rig.Topic{{Name: "log", Partitions: 2}}, Properties: map[string]string{
			"gregor.http.listener": "127.0.0.1:0", "group.streams.max.size": "2", "group.streams.heartbeat.interval.ms": "7000", "group.streams.task.offset.interval.ms": "70000",
			"group.streams.acceptable.recovery.lag": "1", "group.streams.min.heartbeat.interval.ms": "10", "group.streams.min.session.timeout.ms": "20",
			"group.streams.session.timeout.ms": "600000", "group.streams.max.session.timeout.ms": "600000", "gregor.group.rebalance.heartbeat.interval.ms": "0"}})
		s, log := newStreamsClient(c), kmsg.TopicInfo{Topic: "log"}
		shows := func(lines ...string) {
			t.Helper()
			c.Until(strings.Join(lines, ", "), func() bool {
				page, err := c.Metrics(1)
				c.Must(err)
				return !slices.ContainsFunc(lines, func(line string) bool { return !strings.Contains(page, line+"\n") })
			})
		}
		for i := range int32(10) {
			s.c.Must(s.cl.ProduceSync(c.Ctx, &kgo.Record{Topic: "log", Partition: i % 2}, &kgo.Record{Topic: "in"}).FirstErr())
		}
		m, n := s.member("app", "m", log), s.member("app", "n", log)
		m.await("active=2 standby=0 warmup=0 interval=7000 offsets=70000 lag=1 status=[]")
		commit := &kmsg.OffsetCommitRequest{Group: "app", MemberID: "m", Generation: m.next.MemberEpoch,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "in", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 4}}}}}
		topics, err := s.ListTopics(c.Ctx, "in")
		s.c.Must(err)
		commit.Topics[0].TopicID = topics["in"].ID
		s.c.Must(kerr.ErrorForCode(s.request(commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
		shows(`_group_count{protocol="streams"} 1`, `_streams_group_count{state="Stable"} 1`, `_streams_group_rebalance_count_total 1`,
			`kafka_consumergroup_lag{consumergroup="app",partition="0",topic="in"} 6`, `kafka_consumergroup_members{consumergroup="app"} 1`)

		n.await("active=0 standby=0 warmup=1", m)
		shows("gregor_streams_warmup_tasks 1")
		s.member("app", "o", log).await(fmt.Sprint("error=", kerr.GroupMaxSizeReached.Code))
		s.configure(kmsg.ConfigResourceTypeGroupConfig, "app", "streams.num.warmup.replicas", "0")
		n.await("active=1 standby=0 warmup=0", m)
		shows("gregor_streams_warmup_tasks 0")

		s.configure(kmsg.ConfigResourceTypeGroupConfig, "app", "streams.num.standby.replicas", "1", "streams.heartbeat.interval.ms", "6000",
			"streams.task.offset.interval.ms", "20000", "streams.acceptable.recovery.lag", "9")
		n.await("active=1 standby=1 warmup=0 interval=6000 offsets=20000 lag=9 status=[]", m)
		s.configure(kmsg.ConfigResourceTypeBroker, "", "group.streams.rack.aware.assignment.tags", "zone")
		n.await("{6 Missing required client tags for rack-aware standby assignment: [zone]", m)
		s.configure(kmsg.ConfigResourceTypeGroupConfig, "app", "streams.rack.aware.assignment.tags", "")
		n.await("status=[]", m)

		s.configure(kmsg.ConfigResourceTypeGroupConfig, "app", "streams.heartbeat.interval.ms", "10", "streams.session.timeout.ms", "20")
		c.Until("the end of both sessions", func() bool { // a session has its new length from the next heartbeat on
			time.Sleep(50 * time.Millisecond)
			first, second := m.beat(), n.beat()
			return first == kerr.UnknownMemberID.Code && second == first
		})
		shows(`_streams_group_count{state="Empty"} 1`)
	})
}

func TestStreamsGroupsNeedTheProtocolAndTheFeature(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		refused, log := fmt.Sprint("error=", kerr.UnsupportedVersion.Code), kmsg.TopicInfo{Topic: "log"}
		c := startForStreams(t, rig.Options{Properties: map[string]string{"group.coordinator.rebalance.protocols": "classic,consumer"}})
		newStreamsClient(c).member("app", "m", log).await(refused)

		s := newStreamsClient(startForStreams(t, rig.Options{}))
		setLevel := func(level int16, upgradeType int8) {
			resp := s.request(&kmsg.UpdateFeaturesRequest{TimeoutMillis: 60_000,
				FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "streams.version", MaxVersionLevel: level, UpgradeType: upgradeType}}})
			s.c.Must(kerr.ErrorForCode(resp.(*kmsg.UpdateFeaturesResponse).ErrorCode))
		}
		m := s.member("app", "m", log)
		setLevel(0, 2)
		m.await(refused)
		setLevel(1, 1)
		m.await("error=0 active=2")
	})
}
