package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorbroker/gregor/broker/replica"
)

// topicCounters has the name of Kafka's bean for each counter. Kafka has the bytes of replication only for all topics
// together, and queries add up all their series. So these bytes have another name by topic.
var topicCounters = [replica.Counters]struct{ bean, byTopic, help string }{
	replica.ProduceRequests:       {bean: "TotalProduceRequestsPerSec"},
	replica.BytesIn:               {bean: "BytesInPerSec"},
	replica.MessagesIn:            {bean: "MessagesInPerSec"},
	replica.FailedProduceRequests: {bean: "FailedProduceRequestsPerSec"},
	replica.BytesRejected:         {bean: "BytesRejectedPerSec"},
	replica.FetchRequests:         {bean: "TotalFetchRequestsPerSec"},
	replica.BytesOut:              {bean: "BytesOutPerSec"},
	replica.FailedFetchRequests:   {bean: "FailedFetchRequestsPerSec"},
	replica.ReplicationBytesIn:    {"ReplicationBytesInPerSec", "gregor_topic_replication_bytes_in_total", "Bytes of a topic that this broker has copied from leaders."},
	replica.ReplicationBytesOut:   {"ReplicationBytesOutPerSec", "gregor_topic_replication_bytes_out_total", "Bytes of a topic that followers have copied from this broker."},
	replica.ReassignmentBytesIn:   {"ReassignmentBytesInPerSec", "gregor_topic_reassignment_bytes_in_total", "Bytes of a topic that this broker has copied for replicas that move to it."},
	replica.ReassignmentBytesOut:  {"ReassignmentBytesOutPerSec", "gregor_topic_reassignment_bytes_out_total", "Bytes of a topic that moving replicas have copied from this broker."},
}

// Throughput returns the counters of each topic. As in Kafka, the series without a topic is the sum of all.
func Throughput(get func() ([]replica.TopicThroughput, replica.Throughput)) Source {
	return func(p *Page) {
		const domain, bean = "kafka.server", "BrokerTopicMetrics"
		topics, total := get()
		for i, c := range topicCounters {
			p.Counter(domain, bean, c.bean, float64(total[i]))
			for k := range topics {
				value, label := float64(topics[k].Throughput[i]), Label{"topic", topics[k].Topic}
				if c.byTopic == "" {
					p.Counter(domain, bean, c.bean, value, label)
				} else {
					p.put(c.byTopic, c.help, prometheus.CounterValue, value, []Label{label})
				}
			}
		}
	}
}
