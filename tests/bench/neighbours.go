package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/careless"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

var neighbourWindow = flag.Duration("neighbour-window", 5*time.Second, "length of each of the three windows in which neighbour-* measure latencies")

// neighbour is a careless application beside the live load.
type neighbour struct {
	mistake, what string
	instances     int
	// These are arguments of gregor quota set. The first quota is set from the start. Doctor cannot see the clients of
	// Apache Kafka, so Kafka gets a quota of the kind that doctor advises for gregor.
	ownQuota, kafkaQuota string
}

const (
	connectionQuota = "--ip 127.0.0.2 connection_creation_rate=10"
	requestQuota    = "--client-id offender request_percentage=0.1"
)

var neighbours = []neighbour{
	{"producers", "a producer per record", 4, "", connectionQuota},
	{"connections", "a connection per record", 4, "", connectionQuota},
	{"commits", "a commit per record", 4, "", requestQuota},
	{"rebalances", "a rebalance loop", 4, "", connectionQuota},
	{"metadata", "a storm of Metadata requests", 4, "", requestQuota},
	{"logins", "a wrong password", 40, "", connectionQuota},
	{"groups", "abandoned groups", 4, "", requestQuota},
	{"throttled", "throttled producers", 40, "--client-id offender producer_byte_rate=50kB", ""},
	{"unread", "unread replies", 40, "", ""},
}

func ofNeighbours() stage {
	s := stage{apart: true}
	for _, n := range neighbours {
		s.measurements = append(s.measurements, measurement{name: "neighbour-" + n.mistake, run: n.run, kafka: oneRound, byName: true, rows: []row{
			shows("ratio", "beside "+n.what+": p99 from producer to consumer ÷ quiet p99", "×", atMost(3)),
			shows("quiet_p99_ms", "… quiet p99", "ms"),
			shows("early_p99_ms", "… p99 before doctor's quota", "ms"),
			shows("p99_ms", "… p99 afterwards", "ms"),
			shows("ack_max_ms", "… slowest acknowledgement since the application began", "ms"),
			shows("named_s", "… doctor names the application", "s", atMost(60)),
		}})
	}
	s.measurements = append(s.measurements, flinkNeighbour())
	return s
}

func (n neighbour) run(b *bench, sw node.Software) (figures, error) {
	return onSmallNodes(b, sw, n.measure)
}

// besideLoad runs an application beside the live load, and adds its figures.
type besideLoad func(context.Context, *cluster, *liveLoad, figures) error

// onSmallNodes gives gregor a new cluster. Kafka keeps its warm one, and its heap of 1 GiB.
func onSmallNodes(b *bench, sw node.Software, application besideLoad) (_ figures, err error) {
	if sw.Name == gregor {
		b.shared.stop()
		if sw, err = sw.Limited(node.Limits{MemoryBytes: 256 << 20}); err != nil {
			return nil, err
		}
	}
	isNew, settings := b.shared.clusters[sw.Name] == nil, sharedSettings()
	settings["offsets.topic.replication.factor"] = "3"
	c, err := b.sharedCluster(sw, settings, links{logins: true})
	if err == nil && isNew {
		err = errors.Join(c.place(careless.Topic, 1, 2, 3), c.await(careless.Topic, c.nodes))
	}
	if err == nil && isNew && sw.Name == kafka {
		err = c.warmUp()
	}
	if err != nil {
		return nil, err
	}
	f, err := withLiveLoad(c, application)
	for _, s := range c.nodes {
		if !s.Alive() {
			return nil, fmt.Errorf("node %d has exited", s.ID())
		}
	}
	return f, errors.Join(err, c.quota("unset", "--ip 127.0.0.2"), c.quota("unset", "--client-id offender"))
}

func withLiveLoad(c *cluster, application besideLoad) (figures, error) {
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	topic, err := c.topic()
	if err != nil {
		return nil, err
	}
	live, err := startLiveLoad(ctx, c.nodes.Addrs(), topic, liveRate)
	if err != nil {
		return nil, err
	}
	defer live.close()
	f := figures{}
	if f["quiet_p99_ms"], err = medianP99(ctx, live); err != nil {
		return nil, err
	}
	return f, application(ctx, c, live, f)
}

func (n neighbour) measure(ctx context.Context, c *cluster, live *liveLoad, f figures) error {
	if err := c.quota("set", n.ownQuota); err != nil {
		return err
	}
	brokers := c.addresses()
	if n.mistake == "logins" {
		brokers = strings.Join(c.secured, ",")
	}
	stop := c.background("careless", "-b", brokers, "-mistake", n.mistake, "-clients", fmt.Sprint(n.instances))
	err := n.measureBeside(ctx, c, live, f)
	done, stopErr := stop()
	f["steps"] = done["steps"]
	return errors.Join(err, stopErr)
}

// measureBeside adds the figures of the time in which the application runs.
func (n neighbour) measureBeside(ctx context.Context, c *cluster, live *liveLoad, f figures) (err error) {
	began, quota := time.Now(), n.kafkaQuota
	if f["early_p99_ms"], err = medianP99(ctx, live); err != nil {
		return err
	}
	if c.name() == gregor {
		if quota, err = c.awaitAdvice(ctx, n.kafkaQuota != ""); err != nil {
			return err
		}
		f["named_s"] = time.Since(began).Seconds()
	}
	if err := c.quota("set", quota); err != nil {
		return err
	}
	if f["p99_ms"], err = medianP99(ctx, live); err != nil {
		return err
	}
	all, err := live.between(ctx, began, time.Now())
	f["ack_max_ms"], f["ratio"] = all["ack_max_ms"], f["p99_ms"]/f["quiet_p99_ms"]
	return err
}

// medianP99 returns the median of three windows, which begin after a second.
func medianP99(ctx context.Context, live *liveLoad) (float64, error) {
	time.Sleep(time.Second)
	var p99s []float64
	for range 3 {
		f, err := live.during(ctx, *neighbourWindow)
		if err != nil {
			return 0, err
		}
		p99s = append(p99s, f["e2e_p99_ms"])
	}
	fmt.Println("p99 of the windows:", p99s)
	return middle(p99s), nil
}

// awaitAdvice waits until doctor names the application, and advises a quota if one is needed. It returns the arguments
// of the advised quota, or "".
func (c *cluster) awaitAdvice(ctx context.Context, needsQuota bool) (quota string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(2 * time.Second) {
		out, _ := exec.CommandContext(ctx, c.gregor, "doctor", "-b", c.addresses()).CombinedOutput() // a finding gives the status 1
		if strings.Contains(string(out), "client id kgo") {
			return "", fmt.Errorf("doctor accuses the live load: %s", out)
		}
		advice := regexp.MustCompile(`'gregor quota set (.*?)'`).FindSubmatch(out)
		if strings.Contains(string(out), "client id offender") && (advice != nil || !needsQuota) {
			fmt.Print(string(out))
			if advice != nil {
				quota = string(advice[1])
			}
			return quota, nil
		}
	}
	return "", errors.New("doctor does not name the application, or advises no quota")
}

// quota runs gregor quota, unless there are no arguments.
func (c *cluster) quota(verb, args string) error {
	if args == "" {
		return nil
	}
	line := fmt.Sprint("quota ", verb, " -b ", c.addresses(), " ", args)
	if out, err := exec.Command(c.gregor, strings.Fields(line)...).CombinedOutput(); err != nil {
		return fmt.Errorf("gregor %s: %w: %s", line, err, out)
	}
	return nil
}

// addLoginListener returns the properties that give a node a further listener with PLAIN.
func (c *cluster) addLoginListener(s *node.Server) ([]string, error) {
	ports, err := node.FreePorts(1)
	if err != nil {
		return nil, err
	}
	address := fmt.Sprint("127.0.0.1:", ports[0])
	c.secured = append(c.secured, address)
	listeners := fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s,CLIENTS://%s", s.Addr(), s.Controller(), address)
	return []string{listeners, "advertised." + listeners,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SASL_PLAINTEXT",
		"listener.name.clients.sasl.enabled.mechanisms=PLAIN",
		`listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_offender="new";`,
	}, nil
}
