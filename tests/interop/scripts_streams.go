package main

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/streamsmember"
)

// streamsScript compares kafka-streams-groups. It has its own servers, because they need other settings.
func streamsScript(t *c) {
	t.useFollowed()
	settings := map[string]string{"group.streams.initial.rebalance.delay.ms": "0",
		"group.streams.topology.description.plugin.class": "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin"}
	ours, kafka := &scriptServer{sw: t.ours, programs: []string{"xk", "xg"}, settings: settings}, &scriptServer{sw: t.home.Software("1G"), programs: []string{"xk"}, settings: settings}
	if *against == "apache" {
		ours.sw = kafka.sw
	}
	defer ours.close()
	defer kafka.close()
	t.both(ours, kafka, func(s *scriptServer) {
		s.start(t.suite)
		for _, who := range s.programs {
			s.prepareStreams(who)
		}
	})
	t.sameScripts(ours, kafka, scriptTest{"kafka-streams-groups", streamsCalls})
}

// prepareStreams creates streams groups that read the topic inWHO. The group runs has a member, waits lacks its source
// topic, and the others are empty. The changelog of odd has a name that Kafka Streams would not choose.
func (s *scriptServer) prepareStreams(who string) {
	in, cl := "in"+who, s.kgo()
	defer cl.Close()
	s.topic(in, 2)
	s.fill(in, 0, 5, time.Now())
	s.fill(in, 1, 3, time.Now())
	s.topic("runs"+who+"-keys-repartition", 2) // gregor would give the group offsets in a topic that appears while it subscribes
	s.write(who+".csv", in+",0,4\n")
	for _, name := range []string{"runs", "waits", "one", "two", "three", "odd"} {
		m := streamsmember.Member{Group: name + who, ID: "m", Topology: streamsmember.Counter(name+who, in)}
		ready := func(g *kmsg.StreamsGroupDescribeResponseGroup) bool {
			return streamsmember.Runs(1)(g) && g.TopologyDescription != nil
		}
		switch name {
		case "waits":
			m.Topology = streamsmember.Counter(m.Group, "absent")
			ready = func(g *kmsg.StreamsGroupDescribeResponseGroup) bool { return g.State == "NotReady" }
		case "odd":
			m.Topology.Subtopologies[1].StateChangelogTopics[0].Topic = "store" + who
		}
		s.commit(m.Group, in, 0, 2)
		if name != "runs" {
			s.commit(m.Group, in, 1, 1)
		}
		leave, err := m.Start(s.srv.Addr())
		s.check(err)
		s.leave = append(s.leave, leave)
		s.check(streamsmember.Await(cl, m.Group, ready))
		if name != "runs" && name != "waits" {
			s.check(leave())
			s.commit(m.Group, m.Group+"-keys-repartition", 0, 0)
		}
	}
}

var streamsCalls = []scriptCall{
	{args: "--list"},
	{args: "--list --state"},
	{args: "--list --state stable,Empty"},
	{args: "--list --state wrong"},
	{args: "kafka-groups --list --streams"},
	{args: "kafka-groups --list"},
	{args: "kafka-consumer-groups --list"},
	{args: "--describe --group runsWHO"},
	{args: "--describe --group runsWHO --offsets --verbose"},
	{args: "--describe --group runsWHO --members"},
	{args: "--describe --group runsWHO --members --verbose"},
	{args: "--describe --group runsWHO --state"},
	{args: "--describe --group runsWHO --state --verbose"},
	{args: "--describe --group runsWHO --topology"},
	{args: "--describe --group waitsWHO"},
	{args: "--describe --group waitsWHO --members"},
	{args: "--describe --group waitsWHO --group oneWHO --state"},
	{args: "--describe --group oneWHO"},
	{args: "--describe --group oneWHO --members"},
	{args: "--describe --all-groups --state"},
	{args: "--describe --group absent"},
	{args: "--describe --group gWHO"},
	{args: "--describe"},
	{args: "--describe --group runsWHO --state --topology"},
	{args: "--list --members"},
	{args: "--list --describe --all-groups"},
	{args: "--reset-offsets --group runsWHO --all-input-topics --to-earliest --execute"},
	{args: "--reset-offsets --group oneWHO --all-input-topics --to-earliest --dry-run"},
	{args: "--reset-offsets --group oneWHO --group twoWHO --all-input-topics --to-latest --dry-run --export"},
	{args: "--reset-offsets --group oneWHO --input-topic inWHO:1 --shift-by 1 --execute"},
	{args: "--reset-offsets --group oneWHO --input-topic inWHO --to-current --dry-run --export"},
	{args: "--reset-offsets --group oneWHO --input-topic inWHO --to-offset 3 --dry-run"},
	{args: "--reset-offsets --group oneWHO --input-topic inWHO --by-duration P1D --dry-run"},
	{args: "--reset-offsets --group oneWHO --input-topic inWHO --to-datetime 2001-01-01T00:00:00.000 --dry-run"},
	{args: "--reset-offsets --group oneWHO --from-file DIR/WHO.csv --execute"},
	{args: "--reset-offsets --group oneWHO --input-topic fWHO --to-latest --execute"},
	{args: "--reset-offsets --group absent --input-topic inWHO --to-latest --execute"},
	{args: "--reset-offsets --group oneWHO --to-latest --dry-run"},
	{args: "--reset-offsets --group oneWHO --all-input-topics --to-latest"},
	{args: "--reset-offsets --group oneWHO --all-input-topics --to-latest --dry-run --delete-all-internal-topics"},
	{args: "--reset-offsets --group oneWHO --all-input-topics --to-latest --execute --delete-internal-topic oneWHO-counts-changelog"},
	{args: "--reset-offsets --group twoWHO --all-input-topics --to-earliest --execute --delete-all-internal-topics"},
	{args: "--delete-offsets --group oneWHO --input-topic inWHO:0"},
	{args: "--delete-offsets --group oneWHO --all-input-topics"},
	{args: "--delete-offsets --group runsWHO --input-topic inWHO"},
	{args: "--delete-offsets --group absent --input-topic inWHO"},
	{args: "--delete-offsets --group oneWHO --group twoWHO --all-input-topics"},
	{args: "--delete --group oneWHO --dry-run"},
	{args: "--delete --group oneWHO --delete-internal-topic fWHO"},
	{args: "--delete --group oneWHO --group runsWHO --group gWHO"},
	{args: "--delete --group threeWHO --delete-all-internal-topics"},
	{args: "--delete --group oddWHO --delete-all-internal-topics"},
	{args: "kafka-topics --list --exclude-internal"},
}
