package commands

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// awaitCluster waits until `gregor --nodes` is ready, and returns its bootstrap servers.
func awaitCluster(p *rig.Program) []string {
	p.T.Helper()
	line := regexp.MustCompile(`bootstrap.servers=(.*)\n`)
	p.AwaitIn(&p.Stderr, "bootstrap.servers=")
	return strings.Split(line.FindStringSubmatch(p.Stderr.String())[1], ",")
}

func TestDevelopmentClusterKeepsItsData(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	for run := range int64(2) {
		p := rig.Launch(t, "--nodes", "3", "--data", data, "--listen", "127.0.0.1:0", "--override", "num.partitions=2", "--log-format", "json")
		addrs := awaitCluster(p)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cl, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(20*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if r, err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: 1}).First(); err != nil || r.Offset != run {
			t.Fatalf("run %d wrote offset %d: %v", run, r.Offset, err)
		}
		if topics, err := kadm.NewClient(cl).ListTopics(ctx, "orders"); err != nil || len(addrs) != 3 || len(topics["orders"].Partitions[1].Replicas) != 3 {
			t.Errorf("%v have %+v: %v", addrs, topics, err)
		}
		resp, err := http.Get(regexp.MustCompile(`http://\S+`).FindString(p.Stderr.String()))
		if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
			t.Errorf("the metrics answer %v: %v", resp, err)
		}
		p.Send(syscall.SIGINT)
		p.AwaitExit(0)
		for line := range strings.Lines(p.Stdout.String()) {
			if !json.Valid([]byte(line)) || strings.Count(line, `"node":`) > 1 || strings.Contains(line, `"level":"error"`) {
				t.Errorf("the log has %s", line)
			}
		}
		if marks, _ := filepath.Glob(filepath.Join(data, "node-*", "log-1", ".kafka_cleanshutdown")); len(marks) != 3 {
			t.Errorf("only %v have stopped cleanly", marks)
		}
	}
	for _, nodes := range []string{"1", "2"} {
		if out := rig.Launch(t, "--nodes", nodes, "--data", data, "--listen", "127.0.0.1:0").AwaitExit(1); !strings.Contains(out, "has the data of 3 nodes: run gregor --nodes 3") {
			t.Errorf("--nodes %s says: %s", nodes, out)
		}
	}
}

func TestDevelopmentClusterRefusesTheFolderOfOneNode(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	p := rig.Launch(t, "--data", data, "--listen", "127.0.0.1:0")
	p.AwaitOutput("Kafka Server started")
	p.Send(syscall.SIGINT)
	p.AwaitExit(0)
	if out := rig.Launch(t, "--nodes", "3", "--data", data, "--listen", "127.0.0.1:0").AwaitExit(1); !strings.Contains(out, "run gregor without --nodes") {
		t.Errorf("it says: %s", out)
	}
}

func TestCommaInDataGetsAWarning(t *testing.T) {
	t.Parallel()
	data := t.TempDir() + "," + t.TempDir()
	p := rig.Launch(t, "--data", data, "--listen", "127.0.0.1:0")
	p.AwaitOutput("Kafka Server started")
	p.AwaitOutput("The comma in " + data + " separates directories")
}

func TestClusterStartsAlthoughItsRegistryPortWasTakenMeanwhile(t *testing.T) {
	other, err := conn.ReservePort("localhost:0", false)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	c := rig.StartOnSockets(t, rig.Options{Nodes: 1, SchemaRegistry: true, RegistryPort: other.Addr().Port})
	c.Stop(1)
	l, err := other.Listen(0)
	c.Must(err)
	defer l.Close()
	c.Restart(1)
	resp, err := http.Get(c.Addresses(1).Registry + "/subjects")
	if c.Must(err); resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp.Status)
	}
}

func TestLocalhostMeansBothLoopbackAddresses(t *testing.T) {
	t.Parallel()
	ports, err := node.FreePorts(2) // the controller takes the next port
	rig.Must(t, err)
	six, err := net.Listen("tcp", net.JoinHostPort("::1", strconv.Itoa(ports[0])))
	if err != nil {
		t.Skip("this machine has no IPv6")
	}
	defer six.Close()
	_, taken, _ := net.SplitHostPort(six.Addr().String())
	for _, flags := range [][]string{
		{"--listen", "localhost:" + taken},
		{"--listen", "localhost:0", "--override", "gregor.http.listener=localhost:" + taken},
	} {
		beside := rig.Launch(t, append(flags, "--data", t.TempDir())...)
		beside.AwaitIn(&beside.Stdout, "another program listens on [::1]:"+taken)
		beside.Kill()
	}
	for nodes, greeting := range map[string]string{"1": "Kafka clients connect to localhost:", "3": "bootstrap.servers=localhost:"} {
		p := rig.Launch(t, "--nodes", nodes, "--data", t.TempDir(), "--listen", "localhost:0")
		p.AwaitIn(&p.Stderr, greeting)
		port := regexp.MustCompile(greeting + `(\d+)`).FindStringSubmatch(p.Stderr.String())[1]
		for _, host := range []string{"127.0.0.1", "::1"} {
			cl, err := kgo.NewClient(kgo.SeedBrokers(net.JoinHostPort(host, port)))
			if err != nil {
				t.Fatal(err)
			}
			if err := cl.Ping(t.Context()); err != nil {
				t.Errorf("%s nodes, at %s: %v", nodes, host, err)
			}
			cl.Close()
		}
		p.Send(syscall.SIGINT)
		p.AwaitExit(0)
	}
}
