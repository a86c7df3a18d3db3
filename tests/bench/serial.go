package main

import (
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// Two cores cannot show a speed-up. They show the serial share of a load: the part of a node's CPU time that its
// busiest goroutine needs. The inverse is an upper bound for the cores that the node can use. Each load has many
// connections, partitions and groups, because each of these is serial by itself.

const (
	serialThreads = 32
	serialSeconds = 8 // of sampling
	serialClients = 64
)

func ofSerialShares() stage {
	share := func(name, what string, l serialLoad, more ...row) measurement {
		return measurement{name: "serial-" + name, subject: serialShares, run: l.measure, kafka: noRound,
			rows: append([]row{shows("cores", what, "cores")}, more...)}
	}
	fetchers := shows("fetchers_pct", "… CPU of all fetchers together", "%")
	shards := shows("shards_pct", "… CPU of all shards together", "%")
	often := map[string]string{
		"group.consumer.heartbeat.interval.ms": "50", "group.consumer.min.heartbeat.interval.ms": "50",
	}
	return stage{measurements: []measurement{
		share("small-batches", "three replicas, batches of 4 KiB", serialLoad{nodes: 3, prepare: floods(200, 4<<10)},
			fetchers),
		share("large-batches", "three replicas, batches of 64 KiB", serialLoad{nodes: 3, prepare: floods(48, 64<<10)},
			fetchers),
		share("fan-out", "2,000 consumers at the end of a partition", serialLoad{nodes: 1, prepare: fansOut}),
		share("commits", "offset commits of 500 groups", serialLoad{nodes: 1, prepare: commitsOffsets},
			shards),
		share("heartbeats", "heartbeats of 64 groups", serialLoad{nodes: 1, settings: often, prepare: sendsHeartbeats},
			shards),
		share("transactions", "64 transactional producers", serialLoad{nodes: 1, prepare: runsTransactions},
			shards),
		share("queues", "64 share groups, 10 records per poll", serialLoad{nodes: 1, prepare: pollsQueues},
			shards),
		{name: "serial-uploads", subject: serialShares, run: withS3(serialUploads), kafka: noRound,
			rows: []row{shows("cores", "uploads of 64 partitions to S3", "cores")}},
		share("metadata", "a topic with 9,999 partitions is created", serialLoad{nodes: 1, prepare: createsPartitions},
			shows("busiest_s", "… CPU of the busiest goroutine", "s")),
	}}
}

// serialLoad is a load on new nodes. Its function `prepare` returns the work that is sampled.
type serialLoad struct {
	nodes    int
	settings map[string]string
	prepare  func(c *cluster) (work func() error, err error)
}

func (l serialLoad) measure(b *bench, sw node.Software) (figures, error) {
	c := &cluster{bench: b}
	defer c.close()
	addrs, err := c.startWithThreads(sw, l.nodes, l.settings)
	if err != nil {
		return nil, err
	}
	work, err := l.prepare(c)
	if err != nil {
		return nil, err
	}
	samples, errs := make([][]cpuSample, len(addrs)), make([]error, len(addrs))
	var sampling sync.WaitGroup
	for i, addr := range addrs {
		sampling.Go(func() { samples[i], errs[i] = sampleCPU(addr, serialSeconds) })
	}
	time.Sleep(200 * time.Millisecond) // short work must not end before the sampling begins
	err = work()
	sampling.Wait()
	return serialFigures(samples), errors.Join(err, errors.Join(errs...))
}

// serialFigures adds up the samples of the nodes. The shards of a coordinator have no goroutines of their own, so each
// counts as an equal part of their time.
func serialFigures(nodes [][]cpuSample) figures {
	const shardsPerNode = 50
	var total, serial, inShards, inFetchers float64
	for _, all := range nodes {
		others := without(all, `groupcoord/runtime\.\(\*workers`)
		shards, busiest := float64(len(all)-len(others)), busiestGoroutine(others)
		total += float64(len(all))
		serial += max(float64(len(busiest)), shards/shardsPerNode, 1)
		inShards += shards
		inFetchers += float64(len(all) - len(without(all, `\(\*fetchLoop\)\.run$`)))
		if len(busiest) > 0 {
			stack := busiest[0].functions
			fmt.Printf("%d of %d samples are in %v\n", len(busiest), len(all), stack[max(len(stack)-2, 0):])
		}
	}
	percent := 100 / max(total, 1)
	return figures{"cores": total / serial, "busiest_s": serial / 100, "shards_pct": inShards * percent,
		"fetchers_pct": inFetchers * percent}
}

// startWithThreads starts nodes that believe that they have serialThreads cores, and returns their HTTP addresses.
func (c *cluster) startWithThreads(sw node.Software, nodes int, settings map[string]string) ([]string, error) {
	server := sw.Server
	sw.Server = func(config string, overrides ...string) *exec.Cmd {
		cmd := server(config, overrides...)
		cmd.Env = append(cmd.Environ(), fmt.Sprint("GOMAXPROCS=", serialThreads))
		return cmd
	}
	software := slices.Repeat([]node.Software{sw}, nodes)
	if _, err := c.nodes.Format(node.Combined(nodes), settings, software...); err != nil {
		return nil, err
	}
	ports, err := node.FreePorts(nodes)
	if err != nil {
		return nil, err
	}
	var addrs []string
	for i, s := range c.nodes {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", ports[i]))
		s.Override("gregor.http.listener=" + addrs[i])
	}
	return addrs, c.nodes.Start()
}

// serialKB runs kbench with the topic "serial", on all nodes and for longer than the sampling.
func (c *cluster) serialKB(mode string, args ...string) error {
	common := []string{"-b", c.addresses(), "-rf", fmt.Sprint(len(c.nodes)), "-t", "serial", "-warm", "0s",
		"-d", fmt.Sprint(serialSeconds, "s")}
	_, err := c.exec(mode, append(common, args...)...)
	return err
}

// eachClient runs serialClients instances of kbench at the same time. The flag gives each its own name.
func (c *cluster) eachClient(mode, flag string, args ...string) error {
	errs := make([]error, serialClients)
	parallel.For(len(errs), len(errs), func(i int) {
		errs[i] = c.serialKB(mode, append([]string{flag, fmt.Sprint("serial-", i)}, args...)...)
	})
	return errors.Join(errs...)
}

func floods(clients, batchBytes int) func(*cluster) (func() error, error) {
	return func(c *cluster) (func() error, error) {
		args := []string{"-partitions", "300", "-clients", fmt.Sprint(clients), "-batch", fmt.Sprint(batchBytes),
			"-size", "250", "-bytes", payload()}
		err := errors.Join(c.serialKB("create", args...), c.serialKB("touch"))
		return func() error { return c.serialKB("flood", args...) }, err
	}
}

func fansOut(c *cluster) (func() error, error) {
	work := func() error { return c.serialKB("fan-out", "-n", "2000", "-rate", "10", "-size", "200") }
	return work, c.serialKB("create", "-partitions", "1")
}

func commitsOffsets(c *cluster) (func() error, error) {
	return func() error { return c.serialKB("commits", "-clients", "500") }, c.serialKB("create")
}

func sendsHeartbeats(c *cluster) (func() error, error) {
	return func() error { return c.eachClient("members", "-group", "-n", "10") }, c.serialKB("create")
}

func runsTransactions(c *cluster) (func() error, error) {
	return func() error { return c.eachClient("txn", "-t") }, c.eachClient("create", "-t")
}

func pollsQueues(c *cluster) (func() error, error) {
	jobs := []string{"-size", "256", "-batch", "4096", "-bytes", "50000000"}
	err := errors.Join(c.serialKB("create"), c.serialKB("produce", jobs...))
	return func() error { return c.eachClient("share-ack", "-group") }, err
}

func createsPartitions(c *cluster) (func() error, error) {
	return func() error { return c.serialKB("topics", "-n", "1", "-partitions", "9999") }, nil
}

func serialUploads(b *bench, sw node.Software, store map[string]string) (figures, error) {
	settings := map[string]string{"log.segment.bytes": fmt.Sprint(4 << 20)}
	maps.Copy(settings, store)
	return serialLoad{nodes: 1, settings: settings, prepare: func(c *cluster) (_ func() error, err error) {
		c.cl, err = kgo.NewClient(kgo.SeedBrokers(c.addresses()))
		args := []string{"-partitions", fmt.Sprint(serialClients), "-batch", "262144", "-bytes", payload()}
		err = errors.Join(err, c.serialKB("create", args...), c.serialKB("flood", args...))
		l := &lab{b, c.nodes[0], c.cl}
		return func() error { return l.set("serial", "remote.storage.enable", "true") }, err
	}}.measure(b, sw)
}
