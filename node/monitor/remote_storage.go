package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/broker/tier"
)

// RemoteStorage returns the metrics of tiered storage. As in Kafka, only leaders count, and the series without a topic is the sum of all.
func RemoteStorage(get func() tier.Stats) Source {
	return func(p *Page) {
		s := once(p, "remote storage", get)
		for topic, sum := range sumByTopic(&s) {
			p.remoteCounters(s.Counters[topic], topicLabel(topic))
			p.remoteGauges(sum, topicLabel(topic))
		}
		for activity, n := range s.Failing {
			p.Own("gregor_remote_failing_partitions", "Partitions whose last attempt to copy, delete, read or clean remote segments, or to read their metadata, has failed. The log names the cause.",
				float64(n), Label{"activity", activity})
		}
		counter := func(name, help string, n int64) { p.put(name, help, prometheus.CounterValue, float64(n), nil) }
		counter("gregor_remote_store_requests_total", "Calls of the remote store.", s.Storage.Requests)
		counter("gregor_remote_store_errors_total", "Calls of the remote store that have failed.", s.Storage.Errors)
		counter("gregor_remote_store_downloaded_bytes_total", "Bytes that were downloaded from the remote store.", s.Storage.BytesDownloaded)
		counter("gregor_remote_store_uploaded_bytes_total", "Bytes that were uploaded to the remote store.", s.Storage.BytesUploaded)
		counter("gregor_remote_store_damaged_downloads_total", "Downloads from the remote store whose bytes were invalid. They are never served.", s.Storage.Damaged)
		counter("gregor_remote_orphans_removed_total", "Segments without a record that were removed from the remote store.", s.Counters[""].Orphans)
		counter("gregor_remote_cache_hits_total", "Reads of remote records that the cache has answered.", s.Storage.CacheHits)
		counter("gregor_remote_cache_misses_total", "Reads of remote records that had to wait for a download.", s.Storage.CacheMisses)
		p.Own("gregor_remote_cache_bytes", "Memory of the cache for remote records; at most gregor.remote.storage.cache.bytes.", float64(s.Storage.CacheBytes))
	}
}

func topicLabel(topic string) []Label {
	if topic == "" {
		return nil
	}
	return []Label{{"topic", topic}}
}

func (p *Page) remoteCounters(c tier.Counters, labels []Label) {
	for name, n := range map[string]int64{
		"RemoteCopyRequestsPerSec": c.CopyRequests, "RemoteCopyErrorsPerSec": c.CopyErrors, "RemoteCopyBytesPerSec": c.CopyBytes,
		"RemoteFetchRequestsPerSec": c.FetchRequests, "RemoteFetchErrorsPerSec": c.FetchErrors, "RemoteFetchBytesPerSec": c.FetchBytes,
		"RemoteDeleteRequestsPerSec": c.DeleteRequests, "RemoteDeleteErrorsPerSec": c.DeleteErrors,
		"BuildRemoteLogAuxStateRequestsPerSec": c.FollowerStarts, "BuildRemoteLogAuxStateErrorsPerSec": c.FollowerStartErrors,
	} {
		p.Counter("kafka.server", "BrokerTopicMetrics", name, float64(n), labels...)
	}
}

func (p *Page) remoteGauges(s tier.PartitionStats, labels []Label) {
	for name, n := range map[string]int64{
		"RemoteCopyLagBytes": s.CopyLagBytes, "RemoteCopyLagSegments": int64(s.CopyLagSegments),
		"RemoteDeleteLagBytes": s.DeleteLagBytes, "RemoteDeleteLagSegments": int64(s.DeleteLagSegments),
		"RemoteLogSizeBytes": s.Bytes, "RemoteLogMetadataCount": int64(s.Records),
	} {
		p.Gauge("kafka.server", "BrokerTopicMetrics", name, float64(n), labels...)
	}
	p.Own("gregor_remote_oldest_uncopied_seconds", "Age of the oldest sealed segment that is not in remote storage yet, by its newest record. It grows while the store fails or hangs.",
		float64(s.CopyLagMs)/1000, labels...)
}

func sumByTopic(s *tier.Stats) map[string]tier.PartitionStats {
	sums := map[string]tier.PartitionStats{"": {}}
	for tp, p := range s.Partitions {
		if !p.Leader {
			p = tier.PartitionStats{}
		}
		for _, topic := range []string{tp.Topic, ""} {
			sum := sums[topic]
			sum.Bytes, sum.Records, sum.CopyLagMs = sum.Bytes+p.Bytes, sum.Records+p.Records, max(sum.CopyLagMs, p.CopyLagMs)
			sum.CopyLagBytes, sum.CopyLagSegments = sum.CopyLagBytes+p.CopyLagBytes, sum.CopyLagSegments+p.CopyLagSegments
			sum.DeleteLagBytes, sum.DeleteLagSegments = sum.DeleteLagBytes+p.DeleteLagBytes, sum.DeleteLagSegments+p.DeleteLagSegments
			sums[topic] = sum
		}
	}
	return sums
}
