package main

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

var productionRate = flag.Int("production-rate", 50, "batches per second in the measurement production; Apache Kafka must carry them")

const (
	productionTopic, productionPartitions = "events", "1000"
	productionUser                        = "shop"
	productionGroups                      = 3
)

func ofProduction() stage {
	return stage{apart: true, measurements: []measurement{
		{name: "production", subject: production, run: onSecuredCluster(sharedDisk, withFranzGo), kafka: afterWarmUps, rate: float64(*productionRate), rows: []row{
			shows("cpu_pct", "three nodes with TLS, SCRAM, ACLs and 1,000 partitions: CPU, of one core", "%", partOfKafka(3).withoutFsync()),
			shows("ack_p99_ms", "… acknowledged, p99", "ms", partOfKafka(3).withoutFsync()),
			shows("rss_mib", "… memory", "MiB", partOfKafka(5).withoutFsync()),
			shows("ack_p50_ms", "… acknowledged, p50", "ms"),
			shows("e2e_p99_ms", "… consumed, p99", "ms"),
		}},
		{name: "production-tools", subject: production, run: onSecuredCluster(sharedDisk, withKafkasTools), kafka: afterWarmUp, byName: true, rows: []row{
			shows("cpu_pct", "the same cluster with Kafka's performance tools: CPU, of one core", "%"),
			shows("ack_p99_ms", "… acknowledged, p99", "ms"),
			shows("rss_mib", "… memory", "MiB"),
		}},
	}}
}

// onSecuredCluster returns a measurement on three nodes with 2 ms between them. Nodes show each other certificates, and the measured
// clients log in with SCRAM over TLS. The plaintext listener only serves the preparation.
func onSecuredCluster(on disks, measure func(*cluster) (figures, error)) func(*bench, node.Software) (figures, error) {
	return func(b *bench, sw node.Software) (figures, error) {
		if c := b.shared.clusters[sw.Name]; c != nil {
			return measure(c)
		}
		dir := filepath.Join(b.root, ".cache", "bench-certificates")
		settings, err := securedSettings(dir)
		if err != nil {
			return nil, err
		}
		c, err := b.sharedCluster(sw, settings, links{roundTrip: 2 * time.Millisecond, certificates: dir, disks: on})
		if err == nil {
			c.filled = true
			err = c.prepareProduction()
		}
		if err != nil {
			return nil, err
		}
		return measure(c)
	}
}

// securedSettings writes the certificates, and the properties of Java clients, to dir. It returns the properties of the nodes.
func securedSettings(dir string) (map[string]string, error) {
	ca, err := certs.NewCA("bench")
	if err != nil {
		return nil, err
	}
	id, err := ca.Issue("node", nil)
	if err = errors.Join(err, os.MkdirAll(dir, 0o700)); err != nil {
		return nil, err
	}
	settings, err := id.Properties(dir, "PKCS12")
	if err != nil {
		return nil, err
	}
	const module = "org.apache.kafka.common.security.scram.ScramLoginModule required"
	maps.Copy(settings, map[string]string{
		"listener.security.protocol.map":                       "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL,BROKERS:SSL,CLIENTS:SASL_SSL",
		"ssl.client.auth":                                      "required",
		"listener.name.clients.sasl.enabled.mechanisms":        "SCRAM-SHA-256",
		"listener.name.clients.scram-sha-256.sasl.jaas.config": module + ";",
		"authorizer.class.name":                                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                                          "User:ANONYMOUS;User:" + id.Cert.Subject.String(),
		"offsets.topic.replication.factor":                     "3",
	})
	authority := filepath.Join(dir, "ca.pem")
	java := fmt.Sprintf("security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=%s\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=%s username=%q password=%q;\n",
		authority, module, productionUser, certs.Password)
	return settings, errors.Join(os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw}), 0o600),
		os.WriteFile(filepath.Join(dir, "client.properties"), []byte(java), 0o600))
}

// prepareProduction creates the user, the ACLs and the topic, and writes a record to each partition.
func (c *cluster) prepareProduction() error {
	ctx, cancel := context.WithTimeout(context.Background(), clusterLimit)
	defer cancel()
	admin := kadm.NewClient(c.cl)
	users, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: productionUser, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: certs.Password}})
	if err = errors.Join(err, users.Error()); err != nil {
		return err
	}
	acls := kadm.NewACLs().Allow("User:"+productionUser).AllowHosts().Topics(productionTopic).Groups(productionTopic).
		ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead, kadm.OpWrite)
	if _, err := admin.CreateACLs(ctx, acls); err != nil { // a refused entry fails the clients
		return err
	}
	if _, err := c.kb("create", "-t", productionTopic, "-partitions", productionPartitions); err != nil {
		return err
	}
	if err := c.await(productionTopic, c.nodes); err != nil {
		return err
	}
	_, err = c.kb("touch", "-t", productionTopic)
	return err
}

// newGroups returns the beginning of the names of groups without offsets.
func (c *cluster) newGroups() string {
	c.run++
	return fmt.Sprint(productionTopic, "-", c.run)
}

func withFranzGo(c *cluster) (figures, error) { return c.productionLoad(15 * time.Second) }

// productionLoad has batches of 10 to 42 KB of JSON, which lz4 compresses to between 4 and 16 KiB.
func (c *cluster) productionLoad(d time.Duration) (figures, error) {
	return c.kb("batches", "-b", strings.Join(c.secured, ","), "-ca", filepath.Join(c.certificates, "ca.pem"), "-login", productionUser+":"+certs.Password,
		"-t", productionTopic, "-partitions", productionPartitions, "-clients", "50", "-n", fmt.Sprint(productionGroups), "-group", c.newGroups(),
		"-compression", "lz4", "-size", "200", "-least-batch", "10000", "-batch", "42000", "-rate", fmt.Sprint(*productionRate), "-warm", "8s", "-d", d.String())
}

// steadyP99 finds the percentile in the last summary of kafka-producer-perf-test.sh, which leaves out the warm-up.
var steadyP99 = regexp.MustCompile(`steady state.* (\d+) ms 99th`)

// withKafkasTools runs one producer, and a consumer for each group. The CPU time is that of the producer's steady state.
func withKafkasTools(c *cluster) (figures, error) {
	const perSecond, warmSeconds, seconds = 5000, 30, 20
	if c.home == "" {
		return nil, errors.New("the tools are Apache Kafka's: add apache to -servers")
	}
	payloads := filepath.Join(c.certificates, "payloads.txt")
	if err := os.WriteFile(payloads, toolPayloads(), 0o600); err != nil {
		return nil, err
	}
	common := []string{"--bootstrap-server", strings.Join(c.secured, ","), "--command-config", filepath.Join(c.certificates, "client.properties"),
		"--topic", productionTopic, "--num-records", fmt.Sprint(perSecond * (warmSeconds + seconds))}
	for range productionGroups {
		consumer := c.tool("kafka-consumer-perf-test.sh", common, "--group", c.newGroups(), "--from-latest", "--timeout", "60000")
		if err := consumer.Start(); err != nil {
			return nil, err
		}
		defer func() { _, _ = consumer.Process.Kill(), consumer.Wait() }() // it has missed the first records, and would wait for them
	}
	var out bytes.Buffer
	producer := c.tool("kafka-producer-perf-test.sh", common, "--payload-file", payloads, "--throughput", fmt.Sprint(perSecond),
		"--warmup-records", fmt.Sprint(perSecond*warmSeconds), "--command-property", "compression.type=lz4", "linger.ms=20")
	producer.Stdout, producer.Stderr = &out, &out
	if err := producer.Start(); err != nil {
		return nil, err
	}
	ended := make(chan error)
	go func() { ended <- producer.Wait() }()
	var used []float64 // by all nodes, after each second
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
			used = append(used, c.sum(cpuSeconds))
		case err := <-ended:
			p99 := steadyP99.FindSubmatch(out.Bytes())
			if err != nil || p99 == nil || len(used) < seconds {
				return nil, errors.Join(err, fmt.Errorf("kafka-producer-perf-test.sh: %s", &out))
			}
			used = used[len(used)-seconds : len(used)-1] // the last second may be after the last record
			ms, err := strconv.ParseFloat(string(p99[1]), 64)
			return figures{"ack_p99_ms": ms, "cpu_pct": 100 * (used[len(used)-1] - used[0]) / float64(len(used)-1), "rss_mib": c.sum(rss)}, err
		}
	}
}

func (c *cluster) tool(name string, common []string, more ...string) *exec.Cmd {
	return c.home.Tool(name, slices.Concat(common, more)...)
}

func (c *cluster) sum(of func(pid int) float64) (total float64) {
	for _, s := range c.nodes {
		total += of(s.PID())
	}
	return total
}

// toolPayloads returns lines of 200 bytes, of which a third is random.
func toolPayloads() (text []byte) {
	rnd := rand.New(rand.NewPCG(1, 5))
	for range 4096 {
		text = fmt.Appendf(text, "%016x%016x%016x%016x%s\n", rnd.Uint64(), rnd.Uint64(), rnd.Uint64(), rnd.Uint64(), strings.Repeat("event of a shop. ", 8))
	}
	return text
}
