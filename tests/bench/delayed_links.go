package main

import (
	"fmt"
	"net"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// ofDelayedLinks returns the stage whose brokers reach each other through a proxy that delays their bytes.
func ofDelayedLinks() stage {
	const regions = 40 * time.Millisecond
	// The rate must be below five records per round trip: a producer has five requests in flight, and further records
	// would wait in the client.
	paced := onDelayedCluster(regions, replicatedLatency(80))
	// Apache Kafka answers the requests of a connection one after the other, and each request takes at least a round trip.
	slow := onDelayedCluster(regions, replicatedLatency(5))
	flooded := onDelayedCluster(regions, produceToOnePartition)
	return stage{measurements: []measurement{
		{name: "delayed-produce", subject: replicated, run: flooded, kafka: afterWarmUp, rows: []row{
			shows("MBps", "40 ms between brokers, one partition, acks=all", "MB/s", atLeast(5).times(kafka).withoutFsync()),
		}},
		{name: "delayed-latency-40ms", subject: latency, run: paced, kafka: afterWarmUps, rows: []row{
			shows("ack_p50_ms", "40 ms between brokers, 80 records/s: acknowledged, p50", "ms"),
			shows("ack_p99_ms", "… p99", "ms"),
			shows("cpu_pct", "… CPU of all nodes, of one core", "%"),
		}},
		{name: "delayed-latency-40ms-slow", subject: latency, run: slow, kafka: afterWarmUp, rows: []row{
			shows("ack_p50_ms", "40 ms between brokers, 5 records/s: acknowledged, p50", "ms"),
		}},
	}}
}

// produceToOnePartition has two producers, because each has only five requests in flight.
func produceToOnePartition(c *cluster) (figures, error) {
	topic, err := c.topic("-partitions", "1")
	if err != nil {
		return nil, err
	}
	return c.kb("flood", append(largeBatchFlags(), "-t", topic, "-partitions", "1", "-clients", "2")...)
}

// links describes the connections of a cluster, also those to its disks.
type links struct {
	roundTrip    time.Duration // that proxies add between brokers
	certificates string        // the folder of securedSettings; "" for plaintext
	logins       bool          // see addLoginListener; it excludes the other fields
	disks        disks
}

// disks says where the nodes of a cluster store their data.
type disks int

const (
	sharedDisk disks = iota // in the temporary folder
	ownVolumes              // each on a simulated cloud volume
)

// delayLinks starts a proxy for a node, and returns the properties that make the other brokers use it.
func (c *cluster) delayLinks(s *node.Server) ([]string, error) {
	if c.roundTrip == 0 {
		return nil, nil
	}
	ports, err := node.FreePorts(2)
	if err != nil {
		return nil, err
	}
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	behind := fmt.Sprint("127.0.0.1:", ports[0])
	c.proxies = append(c.proxies, loopback.StartRelay(proxy, behind, c.roundTrip/2))
	listeners := fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s", s.Addr(), s.Controller())
	overrides := []string{"inter.broker.listener.name=BROKERS"}
	if c.certificates == "" {
		overrides = append(overrides, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,BROKERS:PLAINTEXT")
	} else {
		clients := fmt.Sprint("127.0.0.1:", ports[1])
		c.secured, listeners = append(c.secured, clients), listeners+",CLIENTS://"+clients
	}
	listeners += ",BROKERS://"
	return append(overrides, listeners+behind, "advertised."+listeners+proxy.Addr().String()), nil
}
