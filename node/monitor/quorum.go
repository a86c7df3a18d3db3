package monitor

import (
	"github.com/gregorbroker/gregor/controller/raftio"
)

// Quorum returns the metrics of the metadata quorum (raft-metrics and raft-channel-metrics).
func Quorum(get func() raftio.Metrics) Source {
	return func(p *Page) {
		m := get()
		gauge := func(name string, v float64) { p.Gauge("kafka.server", "raft-metrics", name, v) }
		p.textGauge("kafka.server", "raft-metrics", "current-state", m.State)
		p.textGauge("kafka.server", "raft-metrics", "current-vote-directory-id", m.VoteDirectory.String())
		gauge("current-leader", float64(m.Leader))
		gauge("current-vote", float64(m.Vote))
		gauge("current-epoch", float64(m.Epoch))
		gauge("high-watermark", float64(m.HighWatermark))
		gauge("log-end-offset", float64(m.LogEnd.Offset))
		gauge("log-end-epoch", float64(m.LogEnd.Epoch))
		gauge("number-of-voters", float64(m.Voters))
		gauge("number-unknown-voter-connections", float64(m.UnknownVoterConnections))
		if m.Leads {
			gauge("number-of-observers", float64(m.Observers))
			gauge("uncommitted-voter-change", flag(m.UncommittedVoterChange))
		}
		gauge("commit-latency-avg", m.CommitLatencyAvg)
		gauge("commit-latency-max", m.CommitLatencyMax)
		gauge("election-latency-avg", m.ElectionLatencyAvg)
		gauge("election-latency-max", m.ElectionLatencyMax)
		gauge("append-records-rate", m.AppendRecordsRate)
		gauge("fetch-records-rate", m.FetchRecordsRate)
		gauge("poll-idle-ratio-avg", m.PollIdleRatioAvg)
		for name, n := range map[string]int64{"request-total": m.Requests, "response-total": m.Responses, "outgoing-byte-total": m.BytesOut, "incoming-byte-total": m.BytesIn} {
			p.Counter("kafka.server", "raft-channel-metrics", name, float64(n))
		}
	}
}
