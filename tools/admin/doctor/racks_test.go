package doctor

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/gregortest"
)

func racksFail(p *examined) {
	a, b := map[string]string{"broker.rack": "a"}, map[string]string{"broker.rack": "b"}
	p.start(gregortest.ClusterOptions{Nodes: 4, Controllers: 1, NodeProperties: map[int]map[string]string{1: a, 2: a, 3: b, 4: b},
		Properties: map[string]string{"offsets.topic.replication.factor": "1", "broker.session.timeout.ms": "4000"}})
	p.create("t", "1", 1, 2)
	p.has(`rack a: its loss would stop writes to 1 partition \(t\)`, RackAtRisk)
	accepted := p.examine()
	if accepted.Accept([]string{"rack-at-risk:t"}); accepted.has(RackAtRisk) {
		p.Error("the topic is not accepted")
	}
	for _, id := range []int{3, 4} {
		p.must(p.c.Cut(id, p.c.IDs()[4]))
	}
	p.has(`rack b: .* cannot reach the active controller`, RackCut, BrokerFenced)
	p.must(p.c.Kill(3, 4))
	p.has(`rack b: its 2 brokers \(3, 4\) are down`, RackDown, BrokerFenced)
}

func TestSingleBrokersAreNoCutBetweenRacks(t *testing.T) {
	racks := map[string][]member{"a": {{id: 1}, {id: 2}}, "b": {{id: 3}, {id: 4}}, "c": {{id: 5}, {id: 6}}}
	for _, test := range []struct {
		broken [][2]int32
		want   string
	}{
		{[][2]int32{{1, 3}, {1, 4}, {2, 3}, {2, 4}}, "map[a:[b] b:[a]]"},
		{[][2]int32{{1, 3}, {3, 1}}, "map[]"},
		{[][2]int32{{1, 3}, {1, 4}, {1, 5}, {1, 6}}, "map[]"},
		{[][2]int32{{2, 1}, {3, 1}, {4, 1}, {1, 3}, {2, 3}, {4, 3}}, "map[]"}, // 1 and 3 are behind firewalls
	} {
		if got := fmt.Sprint(findCuts(racks, test.broken, nil)); got != test.want {
			t.Errorf("%v: got %s", test, got)
		}
	}
}

func TestFewBrokenLinksAreACutUnlessAnotherWorks(t *testing.T) {
	racks := map[string][]member{}
	for id := range int32(10) {
		racks["a"], racks["b"] = append(racks["a"], member{id: id}), append(racks["b"], member{id: 10 + id})
	}
	broken := [][2]int32{{1, 11}, {12, 2}}
	if cuts := findCuts(racks, broken, nil); len(cuts) != 2 {
		t.Error("without a working link:", cuts)
	}
	if cuts := findCuts(racks, broken, [][2]int32{{9, 10}}); len(cuts) != 0 {
		t.Error("with a working link:", cuts)
	}
}
