package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/broker/replica/disks"
)

// syncs adds the ways in which each disk has made appends durable.
func syncs(p *Page, all []*disks.Disk) {
	for _, d := range all {
		s := d.SyncStats()
		count := func(name, help string, value float64, labels ...Label) {
			p.put(name, help, prometheus.CounterValue, value, append(labels, Label{"directory", d.Path}))
		}
		count("gregor_log_directory_commits_total", "Synced writes of the journal. Each makes the small appends of many partitions durable.", float64(s.Commits))
		count("gregor_log_directory_commit_seconds_total", "Time that the commits of the journal have taken.", s.CommitTime.Seconds())
		count("gregor_log_directory_commit_bytes_total", "Bytes of the batches in the commits of the journal.", float64(s.CommitBytes))
		for why, n := range s.Bypasses {
			count("gregor_log_directory_own_syncs_total", "Times that a partition has synced its own files instead of sharing a commit. "+
				"The reason no_room means that the journal or the disk was full.", float64(n), Label{"reason", disks.Bypass(why).String()})
		}
	}
}
