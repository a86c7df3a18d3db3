package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

const (
	brokers     = 3 // the first nodes
	controllers = 3 // the last nodes
	diskMB      = 1024
	healing     = load.Healing
	secret      = load.Secret
)

// properties are settings with which nodes notice failures within seconds and segments are rolled
// often.
var properties = map[string]string{
	"default.replication.factor":               "3",
	"min.insync.replicas":                      "2",
	"offsets.topic.replication.factor":         "3",
	"broker.session.timeout.ms":                "4000",
	"transaction.state.log.replication.factor": "3",
	"transaction.state.log.min.isr":            "2",
	"broker.heartbeat.interval.ms":             "500",
	"replica.lag.time.max.ms":                  "4000",
	"log.segment.bytes":                        "1048576",
	"log.cleaner.backoff.ms":                   "1000",
	"log.cleaner.dedupe.buffer.size":           "2097152", // the default is half of the heap of Apache Kafka
}

// cluster is three brokers and three controllers, in six nodes or in three. Each node is in a network namespace and on a
// disk of its own if the machine allows it. The node with the index i has the id i+1.
type cluster struct {
	servers node.Cluster
	// software has the programs that each node can run, one or two. A node starts with the first program.
	software [][]node.Software
	network  *node.Network     // nil if there are no namespaces
	relays   []*loopback.Relay // by broker
	tls      *tls.Config
	client   *kgo.Client // of the super user
	admin    *kadm.Client
	// metrics has the addresses of the nodes' metrics; nil unless all nodes run gregor.
	metrics []string
	idle    history.Usage // the highest usage of a node before the load
	dir     string        // has the certificates, and the histories and logs of the clients
	failed  bool          // if set, the folders are kept after the run
}

// newCluster starts a cluster. The caller must call close, also after an error.
func newCluster(software []node.Software, nodes int) (c *cluster, err error) {
	c = &cluster{}
	if c.dir, err = os.MkdirTemp("", "gregor-chaos-"); err != nil {
		return c, err
	}
	hosts, err := c.makeNetwork(nodes)
	if err != nil {
		return c, err
	}
	extra, err := c.secure(hosts)
	if err != nil {
		return c, err
	}
	maps.Copy(extra, properties)
	if _, err := c.servers.Format(c.places(hosts), extra, software[0]); err != nil {
		return c, err
	}
	for i := range c.servers {
		if err := c.equip(i, hosts[i], software); err != nil {
			return c, err
		}
	}
	if err := c.servers.Start(); err != nil {
		return c, err
	}
	return c, c.prepare()
}

// makeNetwork returns the hosts of the nodes.
func (c *cluster) makeNetwork(nodes int) (hosts []string, err error) {
	_ = clients.AptInstall("iproute2", "nftables") // the error is ignored, because MissingForNetwork reports missing programs
	if why := node.MissingForNetwork(); why != "" {
		return slices.Repeat([]string{"127.0.0.1"}, nodes), skip("faults of disks and between nodes", errors.New(why))
	}
	if c.network, err = node.NewNetwork(nodes); err != nil {
		return nil, err
	}
	for i := range nodes {
		hosts = append(hosts, c.network.Host(i))
	}
	return hosts, nil
}

// places returns the roles of the nodes on the hosts.
func (c *cluster) places(hosts []string) []node.Place {
	places := node.Combined(brokers)
	if len(hosts) > brokers {
		places = append(node.Brokers(brokers), node.Places(controllers, node.Place{ID: brokers + 1, Roles: "controller"})...)
	}
	for i, host := range hosts {
		places[i].Host, places[i].TLS = host, c.tls
	}
	return places
}

// equip gives the node i its programs, its disk, a port for metrics, and a listener behind a relay.
func (c *cluster) equip(i int, host string, software []node.Software) error {
	s := c.servers[i]
	ports, err := node.FreePorts(3)
	if err != nil {
		return err
	}
	address := func(host string, port int) string { return net.JoinHostPort(host, fmt.Sprint(ports[port])) }
	if len(software) == 1 && software[0].Name == "gregor" {
		c.metrics = append(c.metrics, address(host, 0))
		s.Override("gregor.http.listener="+c.metrics[i], "gregor.http.allow.anonymous=true")
	}
	if i < brokers {
		listener, err := net.Listen("tcp", address("127.0.0.1", 1))
		if err != nil {
			return err
		}
		r := loopback.StartRelay(listener, address(host, 2), 0)
		c.relays = append(c.relays, r)
		forNodes := "PLAINTEXT://" + s.Addr()
		if i >= c.firstController() {
			forNodes += ",CONTROLLER://" + s.Controller()
		}
		s.Override("listeners="+forNodes+",CLIENT://"+r.Target, "advertised.listeners="+forNodes+",CLIENT://"+r.Addr())
	}
	var programs []node.Software
	for _, sw := range software {
		sw.Ready = healing // a node is ready only when there is a quorum, whose other nodes may start slowly
		if c.network != nil {
			sw = c.network.Inside(i, sw)
		}
		programs = append(programs, sw)
	}
	c.software = append(c.software, programs)
	s.Become(programs[0])
	if c.network == nil {
		return nil
	}
	return s.OwnDisk(diskMB)
}

func (c *cluster) firstController() int { return len(c.servers) - controllers }

// prepare creates the ACLs and the topics.
func (c *cluster) prepare() (err error) {
	c.client, err = kgo.NewClient(append(c.login(superUser), kgo.SeedBrokers(c.seeds()...), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		return err
	}
	c.admin = kadm.NewClient(c.client)
	if err := c.grant(); err != nil {
		return err
	}
	for _, t := range []struct {
		name       string
		partitions int32
		config     map[string]*string
	}{{topic, partitions, nil}, {txnTopic, partitions, nil}, {keysTopic, 1, keysConfig}, {deletedTopic, 1, nil}, {load.GrowingTopic, 1, nil}, {recreatedTopic, 1, nil}} {
		if err := c.createTopic(t.name, t.partitions, t.config); err != nil {
			return err
		}
	}
	if err := errors.Join(c.inSync(), c.allKnow(recreatedTopic)); err != nil {
		return err
	}
	return c.measureIdle()
}

func (c *cluster) createTopic(name string, partitions int32, config map[string]*string) error {
	return load.Await(healing, "create "+name, func(ctx context.Context) error {
		_, err := c.admin.CreateTopic(ctx, partitions, brokers, config, name)
		if errors.Is(err, kerr.TopicAlreadyExists) { // the response to an earlier attempt was lost
			return nil
		}
		return err
	})
}

// allKnow waits until every broker knows a topic, and so also the metadata before it.
func (c *cluster) allKnow(topic string) error {
	req, t := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	req.Topics = append(req.Topics, t)
	return load.Await(healing, "all brokers to know "+topic, func(ctx context.Context) error {
		for _, broker := range c.client.SeedBrokers() {
			resp, err := req.RequestWith(ctx, broker)
			if err == nil {
				err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// seeds returns the addresses at which clients reach the brokers without a relay.
func (c *cluster) seeds() []string { return c.servers.Addrs() }

// relayed returns the addresses of the relays.
func (c *cluster) relayed() (addrs []string) {
	for _, r := range c.relays {
		addrs = append(addrs, r.Addr())
	}
	return addrs
}

// inSync waits until every partition has a leader and all its replicas in the ISR.
func (c *cluster) inSync() error {
	return load.Await(healing, "all replicas to be in the ISR", func(ctx context.Context) error {
		topics, err := c.admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		if !topics.Has(topic) {
			return errors.New("the topic is not in the metadata")
		}
		for _, t := range topics {
			for _, p := range t.Partitions {
				if p.Leader < 0 || len(p.ISR) < len(p.Replicas) || len(p.Replicas) < brokers {
					return fmt.Errorf("%s-%d: leader %d, replicas %v, ISR %v", t.Topic, p.Partition, p.Leader, p.Replicas, p.ISR)
				}
			}
		}
		return nil
	})
}

// leader returns the index of the broker that leads a partition of `topic`.
func (c *cluster) leader(partition int32) (i int, err error) {
	err = load.Await(healing, "a leader", func(ctx context.Context) error {
		topics, err := c.admin.ListTopics(ctx, topic)
		if i = int(topics[topic].Partitions[partition].Leader) - 1; err == nil && i < 0 {
			return kerr.LeaderNotAvailable
		}
		return err
	})
	return i, err
}

// activeController returns the index of the node that leads the quorum.
func (c *cluster) activeController() (i int, err error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	err = load.Await(healing, "an active controller", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.client.SeedBrokers()[0])
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			if i = int(t.Partitions[0].LeaderID) - 1; i >= 0 {
				return kerr.ErrorForCode(t.Partitions[0].ErrorCode)
			}
		}
		return fmt.Errorf("DescribeQuorum names no leader: %+v", resp)
	})
	return i, err
}

func (c *cluster) close() {
	if c.admin != nil {
		c.admin.Close()
	}
	for _, r := range c.relays {
		r.Close()
	}
	if c.failed {
		fmt.Println(c.servers.Keep())
	}
	c.servers.Close()
	if c.network != nil {
		c.network.Close()
	}
	if c.failed {
		fmt.Println("kept: the histories and logs of the clients:", c.dir)
	} else {
		_ = os.RemoveAll(c.dir)
	}
}
