package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func settingsDisagree(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 2, Controllers: 1, NodeProperties: map[int]map[string]string{2: {"broker.rack": "a"}},
		Properties: map[string]string{"min.insync.replicas": "2", "log.retention.hours": "1"}, Topics: []gregortest.Topic{{Name: "t", Replicas: 1}}})
	p.has(`broker 2: broker.rack is set, but not set on broker 1.*'gregor topic set-replicas t 2 --execute'`, SettingsDiffer, FewReplicas)
	p.run(ConfigCommand, "set topic t min.insync.replicas=1")
	p.has("", SettingsDiffer)

	p.run(ConfigCommand, "set broker min.insync.replicas=1 log.retention.ms=3600000 --execute")
	p.has(`'gregor config set broker min.insync.replicas=2'`, SettingsDiffer, SettingOverridden)
	if notes := p.examine().Notes; len(notes) > 0 {
		p.Errorf("want no note for the same retention in another unit, got %v", notes)
	}
	p.run(ConfigCommand, "set broker min.insync.replicas=2 log.retention.ms=5000000")
	p.has("", SettingsDiffer)
	if notes := fmt.Sprint(p.examine().Notes); !strings.Contains(notes, "log.retention.hours=1 in the file has no effect") {
		p.Errorf("want a note on the retention, got %s", notes)
	}
}

func followersAreCut(p *examined) {
	p.start(gregortest.ClusterOptions{Controllers: 3})
	resp, err := describeQuorum().RequestWith(p.ctx, p.cl)
	p.must(err)
	followers := without([]int32{2, 3, 4}, []int32{resp.Topics[0].Partitions[0].LeaderID})
	p.must(p.c.Cut(int(followers[0]), int(followers[1])))
	p.has(fmt.Sprintf("controller %d: new connections to controller %d", followers[0], followers[1]), NodeUnreachable)
}

func nodeIsDenied(p *examined) {
	const wrongLogin = `org.apache.kafka.common.security.plain.PlainLoginModule required username="gregor-node" password="old";`
	p.start(gregortest.ClusterOptions{Nodes: 2, Controllers: 1, Topics: []gregortest.Topic{{Name: "t", Replicas: 1}},
		Properties: map[string]string{"gregor.balance.auto.enable": "true", "gregor.balance.auto.interval.ms": "100",
			"super.users": "User:ANONYMOUS", "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
		NodeProperties: map[int]map[string]string{3: {"listener.name.internal.plain.sasl.jaas.config": wrongLogin}}})
	p.has(`controller 3: new connections to broker 1.*controller 3: the balancer pauses.*SASL_AUTH`, NodeRefused, WorkStalled)
}

func TestWhichDifferencesAreFindings(t *testing.T) {
	for _, c := range []struct {
		key             string
		values          []string // of two brokers and two controllers
		findings, notes int
	}{
		{"authorizer.class.name", []string{"a", "a", "", ""}, 1, 0},
		{superUsers, []string{"a", "a", "b", "b"}, 0, 1},
		{superUsers, []string{"a", "a", "a", "b"}, 1, 0},
		{"gregor.audit.log.file", []string{"a", "b", "c", "d"}, 0, 0},
		{"gregor.audit.log.file", []string{"", "", "c", "d"}, 0, 1},
		{"gregor.audit.log.file", []string{"a", "b", "", ""}, 1, 0},
		{"broker.rack", []string{"a", "b", "", ""}, 0, 0},
		{"gregor.failure.timeout.ms", []string{"2000", "9000", "2000", "2000"}, 0, 1},
	} {
		var nodes []nodeReport
		for i, value := range c.values {
			nodes = append(nodes, nodeReport{Node: ids.NodeID(i), Broker: i < 2, Controller: i >= 2, Settings: map[string]string{c.key: value}})
		}
		var r Report
		nodeChecks{Report: &r, nodes: nodes}.compareSettings()
		if len(r.Findings) != c.findings || len(r.notes) != c.notes {
			t.Errorf("want %+v, got the findings %v and the notes %v", c, r.Findings, r.notes)
		}
	}
}
