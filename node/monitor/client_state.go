package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/sharegroup"
)

// ClientState returns the sizes of what clients make a broker keep in memory.
func ClientState(tables func() []fair.TableStats, server *conn.Server, fetches *fetchsession.Cache, shares *sharegroup.Service) Source {
	return func(p *Page) {
		for _, t := range tables() {
			table := Label{"table", t.Table}
			p.Own("gregor_client_state_entries", "Entries of the table producers, transactional-ids, groups or members. A producer has one for each partition.",
				float64(t.Entries), table)
			p.Own("gregor_client_state_bytes", "Estimated memory of a table. That of groups includes their offsets.", float64(t.Bytes), table)
			p.Own("gregor_client_state_limit_bytes", "Size of a table from which each application may add only a small share; 0 for no limit.",
				float64(t.Limit), table)
			p.put("gregor_client_state_refusals_total", "Attempts to add to a full table that were refused. gregor doctor names the application.",
				prometheus.CounterValue, float64(t.Refusals), []Label{table})
		}
		unread, _ := server.UnreadReplies()
		p.Own("gregor_client_unread_reply_bytes", "Memory of the replies that clients have not read yet, without records in files.", float64(unread))
		sessions, partitions := fetches.Len()
		p.Gauge("kafka.server", "FetchSessionCache", "NumIncrementalFetchSessions", float64(sessions))
		p.Gauge("kafka.server", "FetchSessionCache", "NumIncrementalFetchPartitionsCached", float64(partitions))
		p.Own("gregor_client_share_sessions", "Sessions of the workers of queues.", float64(shares.Sessions()))
	}
}
