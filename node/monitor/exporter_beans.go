package monitor

import (
	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/lifecycle"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// The sources in this file have beans that public dashboards read, and that /metrics does not show.

// brokerStates are Kafka's numbers for the states of a broker.
var brokerStates = [...]float64{
	lifecycle.Starting: 1, lifecycle.Recovery: 2, lifecycle.Running: 3, lifecycle.Stopping: 6, lifecycle.Stopped: 7,
}

// BrokerBeans returns the beans of a broker that only the port of the JMX exporter has.
func BrokerBeans(clusterID string, state func() lifecycle.State, fetches *fetchsession.Cache) Source {
	return func(p *Page) {
		const domain = "kafka.server"
		p.Gauge(domain, "KafkaServer", "BrokerState", brokerStates[state()])
		p.textGauge(domain, "KafkaServer", "ClusterId", clusterID)
		p.Counter(domain, "FetchSessionCache", "IncrementalFetchSessionEvictionsPerSec", float64(fetches.Evictions()))
		// Like Kafka 4, gregor never converts records to another format.
		p.Counter(domain, "BrokerTopicMetrics", "FetchMessageConversionsPerSec", 0)
		p.Counter(domain, "BrokerTopicMetrics", "ProduceMessageConversionsPerSec", 0)
	}
}

// ConnectionBeans returns the beans of queues and clients that only the port of the JMX exporter has.
func ConnectionBeans(servers ...*conn.Server) Source {
	return func(p *Page) {
		open := conn.OpenConnections{Waiting: map[apikey.Key]int{}, BySoftware: map[conn.ListenerSoftware]int{}}
		for _, s := range servers {
			s.AddOpenConnections(&open)
			for listener, n := range s.Connections() {
				p.Counter("kafka.server", "socket-server-metrics", "connection-close-total", float64(n.Accepted-n.Open),
					Label{"listener", listener})
			}
		}
		p.Gauge("kafka.network", "RequestChannel", "RequestQueueSize", float64(open.Handling))
		p.Gauge("kafka.network", "RequestChannel", "ResponseQueueSize", float64(open.Unsent))
		for _, key := range []apikey.Key{apikey.Produce, apikey.Fetch, apikey.DeleteRecords, apikey.ShareFetch} {
			waiting, operation := float64(open.Waiting[key]), Label{"delayedOperation", key.String()}
			p.Gauge("kafka.server", "DelayedOperationPurgatory", "PurgatorySize", waiting, operation)
			p.Gauge("kafka.server", "DelayedOperationPurgatory", "NumDelayedOperations", waiting, operation)
		}
		for client, n := range open.BySoftware {
			p.Gauge("kafka.server", "socket-server-metrics", "connections", float64(n),
				Label{"clientSoftwareName", client.Name}, Label{"clientSoftwareVersion", client.Version},
				Label{"listener", client.Listener})
		}
	}
}
