package monitor

import (
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/raftio"
)

// The metrics of a leader have every attribute of raft-metrics, and no others.
func TestQuorumShowsAllOfRaftMetrics(t *testing.T) {
	got := scrape(t, Quorum(func() raftio.Metrics { return raftio.Metrics{State: "leader", Leads: true} }))
	const prefix = "kafka_server_raftmetrics_"
	known := beans(t)
	got = slices.DeleteFunc(got, func(name string) bool {
		return known[name] && strings.HasPrefix(name, "kafka_server_raftchannelmetrics_")
	})
	var want []string
	for name := range known {
		if strings.HasPrefix(name, prefix) && !strings.HasSuffix(name, "_total") {
			want = append(want, name)
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
