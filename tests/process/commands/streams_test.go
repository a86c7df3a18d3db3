package commands

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tests/rig/streamsmember"
)

type describedStreams = kmsg.StreamsGroupDescribeResponseGroup

// startForStreams is startForScripts with streams groups that assign at once.
func startForStreams(t *testing.T) *proxied {
	t.Helper()
	return startForScripts(t, map[string]string{"group.streams.initial.rebalance.delay.ms": "0", "group.streams.assignment.interval.ms": "0",
		"group.streams.acceptable.recovery.lag":           "1",
		"group.streams.topology.description.plugin.class": "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin"})
}

// joinStreams starts a member, and waits until its group satisfies the condition.
func (p *proxied) joinStreams(m streamsmember.Member, condition func(*describedStreams) bool) (leave func()) {
	p.t.Helper()
	stop, err := m.Start(p.Addr(1))
	if err != nil {
		p.t.Fatal(err)
	}
	leave = func() {
		if err := stop(); err != nil {
			p.t.Error(err)
		}
	}
	p.t.Cleanup(leave)
	if err := streamsmember.Await(p.direct(), m.Group, condition); err != nil {
		p.t.Fatal(err)
	}
	return leave
}

// stoppedCounter leaves an empty group that has read a record of each partition of topic a. The argument `changelogs`
// adds stores.
func (p *proxied) stoppedCounter(name string, changelogs ...string) {
	p.t.Helper()
	m := streamsmember.Member{Group: name, ID: "m", Topology: streamsmember.Counter(name, "a")}
	for _, topic := range changelogs {
		s := &m.Topology.Subtopologies[1]
		s.StateChangelogTopics = append(s.StateChangelogTopics, kmsg.TopicInfo{Topic: topic})
	}
	p.joinStreams(m, streamsmember.Runs(1))()
	at := kadm.Offsets{}
	at.AddOffset("a", 0, 1, -1)
	at.AddOffset("a", 1, 1, -1)
	at.AddOffset(name+"-keys-repartition", 0, 0, -1)
	if err := kadm.NewClient(p.direct()).CommitAllOffsets(p.t.Context(), name, at); err != nil {
		p.t.Fatal(err)
	}
}

// wantTopics waits until these are the names of all topics.
func (p *proxied) wantTopics(want string) {
	p.t.Helper()
	p.settles("kafka-topics.sh --list --exclude-internal", 0, "^"+want+"\n$", ``)
}

// startWarmup adds a member to the group app that never catches up, and waits until only its warm-up is pending.
func (p *proxied) startWarmup() {
	p.t.Helper()
	cl := p.direct(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range int32(10) {
		if err := cl.ProduceSync(p.t.Context(), &kgo.Record{Topic: "app-counts-changelog", Partition: i % 2, Key: []byte{byte(i)}}).FirstErr(); err != nil {
			p.t.Fatal(err)
		}
	}
	p.joinStreams(streamsmember.Member{Group: "app", ID: "m2", Behind: 250, Topology: streamsmember.Counter("app", "a")}, func(g *describedStreams) bool {
		return slices.ContainsFunc(g.Members, func(m kmsg.StreamsGroupDescribeResponseGroupMember) bool {
			return len(m.Assignment.WarmupTasks) > 0 && len(m.Assignment.ActiveTasks) > 0 && len(m.TaskEndOffsets) > 0
		})
	})
}

func TestDescribeStreamsGroup(t *testing.T) {
	t.Parallel()
	p := startForStreams(t)
	const script = "kafka-streams-groups.sh "
	p.stoppedCounter("app")
	p.joinStreams(streamsmember.Member{Group: "waits", ID: "w", Topology: streamsmember.Counter("waits", "absent")}, func(g *describedStreams) bool { return g.State == "NotReady" })
	p.joinStreams(streamsmember.Member{Group: "app", ID: "m1", Zone: "east", Topology: streamsmember.Counter("app", "a")},
		func(g *describedStreams) bool { return streamsmember.Runs(1)(g) && g.TopologyDescription != nil })

	p.run("group list").want(0, `\napp +streams +streams +Stable +4\nwaits +streams +streams +NotReady +-\n$`, `^$`)
	p.run("group describe app waits").want(0, `\napp +streams +Stable +\d+ +sticky +1 +1 +4\n(?s:.*)\n1 +2 +1 +app-keys-repartition\n\nTASK.*\n0_0 +2 +m1 +- +- +-\n0_1 +2 +m1 .*\n1_0 +0 +m1 .*\n1_1 +0 +m1 .*\n`+
		`\nMEMBER.*\nm1 +process-m1 +\S+ +east:8080 +\d+ +4 +0 +0 +zone=east\n\nREBALANCE(?s:.*)\nNot ready: the source topic absent is missing`, `^$`)
	p.run("group describe app -o json").want(0, `"partitions":4,"pending":0,"process":"process-m1","endpoint":"east:8080","tags":\{"zone":"east"\},"active":4.*`+
		`"tasks":\[\{"id":"0_0","subtopology":"0","partition":0,"lag":2,"active":\{"member":"m1","lag":-1\},"standbys":\[\],"warmups":\[\],"movesTo":""\}`, `^$`)
	p.run(script+"--list --state NotReady").want(0, `^GROUP +STATE\nwaits +NotReady\n$`, `^$`)
	p.run(script+"--describe --group app --members --verbose").want(0, `\napp +\d+ +0 +m1 +streams +\d+ +process-m1 +client-m1 +ACTIVE: 0:\[0,1\]; 1:\[0,1\]; TARGET-ACTIVE: 0:`, `^$`)
	p.run(script+"--describe --group app --topology").want(0, `\n    Processor: work1 \(stores: \[app-counts-changelog\]\)\n      --> out1\n      <-- in1\n(?s:.*)Sub-topology: 2 for global store`, `^$`)
	p.run(script+"--describe --group absent --group app --state").want(1, `\napp +127\S+ \(1\) +sticky +Stable +1\n\nError: .*group absent: \S+GroupIdNotFound`, `^$`)
	p.run("kafka-consumer-groups.sh --describe --group app").want(0, `GroupIdNotFoundException`, `^$`)
	p.run("group reset app --to earliest --delete-internal-topics --execute").want(1, `^$`, `it has members`)
	p.run(script+"--delete --group app --delete-all-internal-topics").want(0, `Streams group 'app' is not EMPTY\.\n$`, `^$`)

	p.startWarmup()
	p.run("group describe app").want(0, `\n1_\d +\S +m1 +- +m2 \(250 behind\) +m2 after its warm-up\n`, `^$`)

	p.failOnly(kmsg.ListOffsets, "a", 1)
	p.run("group describe app").want(1, `\n0_0 +2 +m\d .*\n0_1 +- +m\d `, `group app: a-1: UNKNOWN_SERVER_ERROR`)
	p.run(script+"--describe --group app").want(1, `\napp +a +0 +2\napp +a +1 +-\n`, `^Error: group app: a-1: `)
	p.failOnly(kmsg.StreamsGroupDescribe, "app")
	p.run("group describe app").want(1, `^$`, `group app: UNKNOWN_SERVER_ERROR`)
	p.proxy.Reset()
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.ApiVersions, Change: func(_ kmsg.Request, resp kmsg.Response) {
		r := resp.(*kmsg.ApiVersionsResponse)
		r.ApiKeys = slices.DeleteFunc(r.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(kmsg.StreamsGroupDescribe) })
	}})
	p.run("group describe absent").want(1, `^$`, `group absent: GROUP_ID_NOT_FOUND`) // the broker is too old for streams groups
}

func TestStreamsGroupsDeleteOnlyTheirOwnTopics(t *testing.T) {
	t.Parallel()
	p := startForStreams(t)
	const script, reset = "kafka-streams-groups.sh ", "kafka-streams-groups.sh --reset-offsets --execute --to-latest "
	p.stoppedCounter("x", "x-y-counts-changelog")
	p.stoppedCounter("x-y")
	p.stoppedCounter("z", "store")
	p.run("group reset plain a --to latest --execute").want(0, ``, ``)

	p.run("group reset x-y --to earliest --delete-internal-topics").want(0, `END\na +0 +1 +0 +3\na +1 +1 +0 +3\ntopic x-y-counts-changelog: would be deleted\n`, `(?s)It gets 2 records again.*x-y-counts-changelog is deleted with 0 records`)
	p.run(reset+"--group x --all-input-topics --delete-internal-topic b").want(1, `'b' is not an internal topic of the group 'x'`, `^$`)
	p.run(reset+"--group x --input-topic b --delete-all-internal-topics").want(1, `not part of the group 'x'`, `^$`)
	p.run(reset+"--all-groups --input-topic b").want(1, `not part of the group 'z'`, `^$`)
	p.failOnly(kmsg.ListOffsets, "a", 1)
	p.run(reset+"--group z --all-input-topics --delete-all-internal-topics").want(1, `topics of group 'z' are kept(?s:.*)\nz +a +0 +3 +\n$`, `a-1: `)
	p.run("group reset z --to earliest --delete-internal-topics --execute").want(1, `1 of 2 partitions reset`, `internal topics are kept`)
	p.failOnly(kmsg.StreamsGroupDescribe, "z")
	p.run(script+"--delete --group z --delete-all-internal-topics").want(0, `Group 'z' could not be deleted`, `^$`)
	p.proxy.Reset()
	p.wantTopics("a\nb\nstore\nx-counts-changelog\nx-keys-repartition\nx-y-counts-changelog\nx-y-keys-repartition\nz-counts-changelog\nz-keys-repartition")

	p.run("group delete plain x --delete-internal-topics -o json --execute").want(1, `^\{"group":"x","result":"deleted","internalTopics":\["x-counts-changelog","x-keys-repartition"\]\}\n$`,
		`plain: it is not a streams group.*\n.*topic x-y-counts-changelog is kept`)
	p.run(reset+"--group z --input-topic a:1 --delete-internal-topic z-keys-repartition").want(0, `\nz +a +1 +3 +\n$`, `^$`)
	p.run(script+"--delete-offsets --group x-y --all-input-topics").want(0, `\na +0 +Successful *\na +1 +Successful *\n$`, `^$`)
	p.run(script+"--delete --group plain --group z --delete-all-internal-topics").want(0,
		`'store' is not inferred as internal(?s:.*)'plain' does not exist or is not a streams group(?s:.*)successfully: 'z'\.\nDeletion of associated internal topics of the streams groups \('z'\) was`, `^$`)
	p.wantTopics("a\nb\nstore\nx-y-counts-changelog\nx-y-keys-repartition")

	p.proxy.Inject(faultproxy.Fault{Key: kmsg.DeleteTopics, Name: "x-y-keys-repartition", Error: kerr.TopicAuthorizationFailed})
	p.run("group reset x-y a --to earliest --delete-internal-topics --execute").want(1, `\ntopic x-y-counts-changelog: deleted\nx-y: 2 partitions reset\n$`, `x-y-keys-repartition: .*needs DELETE on the topic`)
}

func TestStreamsResetHasTheNewPartitionsOfASource(t *testing.T) {
	t.Parallel()
	p := startForStreams(t)
	p.stoppedCounter("x")
	p.run("topic add-partitions a --to 3").want(0, ``, `^Cluster [^\n]*\n$`)
	p.run("group reset x --to earliest --execute").want(0, `x: 3 partitions reset\n$`, ``)
}
