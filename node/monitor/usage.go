package monitor

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
)

const (
	userInHelp   = "Bytes of record batches that a user has sent to a topic, also those that were rejected or repeated."
	userOutHelp  = "Bytes of record batches that the consumers of a user have fetched from a topic, also in share groups."
	rackByteHelp = "Bytes of record batches by the racks of the sender and the receiver. Only one broker counts each byte. " +
		"The rack is unknown for producers, share groups, and consumers without client.rack."
)

// Usage returns the bytes by user and topic, and by rack. The parameter `rack` is broker.rack. A series appears with its
// first byte, because most users only write a topic or only read it.
func Usage(rack string, get func() usage.Totals) Source {
	own := usage.RackName(rack)
	return func(p *Page) {
		counter := func(name, help string, bytes int64, labels ...Label) {
			if bytes > 0 {
				p.put(name, help, prometheus.CounterValue, float64(bytes), labels)
			}
		}
		totals := once(p, "usage", get)
		for _, row := range totals.Users {
			labels := []Label{{"topic", row.Topic}, {"user", row.User}}
			counter("gregor_user_bytes_in_total", userInHelp, row.In, labels...)
			counter("gregor_user_bytes_out_total", userOutHelp, row.Out, labels...)
		}
		between := func(from, to, traffic string, bytes int64) {
			counter("gregor_rack_bytes_total", rackByteHelp, bytes, Label{"from_rack", from}, Label{"to_rack", to}, Label{"traffic", traffic})
		}
		for _, peer := range slices.Sorted(maps.Keys(totals.Racks)) {
			between(peer, own, "produce", totals.Racks[peer].Produced)
			between(own, peer, "consume", totals.Racks[peer].Consumed)
			between(own, peer, "replication", totals.Racks[peer].Replicated)
		}
	}
}
