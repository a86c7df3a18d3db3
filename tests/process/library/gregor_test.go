package library

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

func startNode(t *testing.T, o gregor.Options) *gregor.Node {
	t.Helper()
	n, err := gregor.Start(within(t, patience), o)
	must(t, err)
	t.Cleanup(func() { n.Close() })
	return n
}

func TestANodeWithoutOptionsWorksAndLeavesNothing(t *testing.T) {
	before := takeInventory()
	n := startNode(t, gregor.Options{})
	cl := connect(t, []string{n.Addr()}, kgo.AllowAutoTopicCreation())
	produce(t, cl, 0, 5)
	wantRecords(t, []string{n.Addr()}, 5, kgo.ConsumerGroup("g"))
	if addr := n.HTTPAddr(); addr != "" {
		t.Errorf("an HTTP port is open at %s", addr)
	}
	must(t, n.Err())
	must(t, n.Close())
	must(t, n.Close())
	n.Reload()
	if <-n.Done(); !errors.Is(n.Err(), gregor.ErrStopped) {
		t.Errorf("the node has ended with %v", n.Err())
	}
	cl.Close()
	must(t, before.awaitNoMore())
}

func TestANodeServesSchemas(t *testing.T) {
	t.Parallel()
	n := startNode(t, gregor.Options{Properties: map[string]string{"gregor.registry.listener": "127.0.0.1:0"}})
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Post(n.SchemaRegistryURL()+"/subjects/t-value/versions", "application/json", strings.NewReader(`{"schema": "\"string\""}`))
	must(t, err)
	if resp.Body.Close(); resp.StatusCode != http.StatusOK {
		t.Errorf("the registration is answered with %s", resp.Status)
	}
}

func TestANodeFormatsOnlyEmptyFolders(t *testing.T) {
	t.Parallel()
	first, second := t.TempDir(), t.TempDir()
	in := func(dirs ...string) gregor.Options {
		return gregor.Options{Properties: map[string]string{"log.dirs": strings.Join(dirs, ",")}}
	}
	n := startNode(t, in(first))
	produce(t, connect(t, []string{n.Addr()}, kgo.AllowAutoTopicCreation()), 0, 5)
	_, err := gregor.Start(t.Context(), in(first))
	wantError(t, err, "is locked")
	must(t, n.Close())

	_, err = gregor.Start(t.Context(), in(second, first))
	wantError(t, err, "has no metadata log")
	other := in(first)
	other.ClusterID = "another"
	_, err = gregor.Start(t.Context(), other)
	wantError(t, err, "correct ClusterID")
	must(t, os.WriteFile(filepath.Join(second, "letter.txt"), nil, 0o644))
	_, err = gregor.Start(t.Context(), in(second))
	wantError(t, err, "is not empty")
	_, err = gregor.Start(t.Context(), gregor.Options{Properties: map[string]string{"log.dirz": first}})
	wantError(t, err, "did you mean")

	wantRecords(t, []string{startNode(t, in(first, t.TempDir())).Addr()}, 5)
}

func TestANodeJoinsAClusterWithItsOwnNetworkClockAndEnvironment(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{})
	admin := kadm.NewClient(connect(t, c.Addrs()))
	m, err := admin.BrokerMetadata(t.Context())
	must(t, err)
	var listens, dials atomic.Int32
	then := time.Now().Add(30 * time.Minute).Truncate(time.Millisecond)
	o := gregor.Options{
		Properties: map[string]string{"process.roles": "broker", "node.id": "7", "log.dirs": t.TempDir(), "listeners": "CLIENT://127.0.0.1:0,INTERNAL://127.0.0.1:0",
			"inter.broker.listener.name": "INTERNAL", "controller.listener.names": "CONTROLLER", "controller.quorum.bootstrap.servers": c.ControllerAddr(1),
			"listener.security.protocol.map": "CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT", "log.message.timestamp.type": "${env:STAMP}",
			"config.providers": "env", "config.providers.env.class": "org.apache.kafka.common.config.provider.EnvVarConfigProvider"},
		LookupEnv: func(name string) (string, bool) { return "LogAppendTime", name == "STAMP" },
		Listen: func(network, address string) (net.Listener, error) {
			listens.Add(1)
			return net.Listen(network, address)
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, network, address)
		},
		Now: func() time.Time { return then },
	}
	_, err = gregor.Start(t.Context(), o)
	wantError(t, err, "set ClusterID")
	o.ClusterID = m.Cluster
	n := startNode(t, o)
	if listens.Load() != 2 || dials.Load() == 0 {
		t.Errorf("the node has called Listen %d times and Dial %d times", listens.Load(), dials.Load())
	}
	_, err = admin.CreateTopic(t.Context(), 2, 1, nil, "orders")
	must(t, err)
	cl := connect(t, []string{n.Addr()}, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics("orders"))
	must(t, cl.ProduceSync(within(t, patience), &kgo.Record{Partition: 0}, &kgo.Record{Partition: 1}).FirstErr())
	for ctx, stamped := within(t, patience), false; !stamped; {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { stamped = stamped || r.Timestamp.Equal(then) })
		must(t, ctx.Err())
	}
}

func TestANodeTellsItsOwnerThatItHasFailed(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "logs")
	n := startNode(t, gregor.Options{Properties: map[string]string{"log.dirs": dir, "metadata.log.dir": t.TempDir()}})
	must(t, errors.Join(os.Rename(dir, dir+"-gone"), os.WriteFile(dir, nil, 0o644)))
	connect(t, []string{n.Addr()}, kgo.AllowAutoTopicCreation()).Produce(t.Context(), kgo.StringRecord("x"), nil)
	select {
	case <-n.Done():
		wantError(t, n.Err(), "all log directories have failed")
	case <-time.After(patience):
		t.Fatal("the node still runs")
	}
}

func TestANodeThatFindsNoControllerEndsWithItsContext(t *testing.T) {
	c := start(t, gregor.ClusterOptions{})
	must(t, c.Kill(1))
	before := takeInventory()
	_, err := gregor.Start(within(t, 100*time.Millisecond), gregor.Options{ClusterID: "any", Properties: map[string]string{"process.roles": "broker", "node.id": "7",
		"log.dirs": t.TempDir(), "listeners": "PLAINTEXT://127.0.0.1:0", "controller.listener.names": "CONTROLLER", "controller.quorum.bootstrap.servers": c.ControllerAddr(1)}})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	must(t, before.awaitNoMore())
}

// TestAProgramInAnotherModule builds testdata/program with the requirements of this module, so it needs no network.
func TestAProgramInAnotherModule(t *testing.T) {
	slow.Test(t, "it builds another program")
	racetest.Skip(t, "the program would be compiled again, and without it")
	t.Parallel()
	root, err := filepath.Abs("../../..")
	must(t, err)
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata/program")))
	const module = "github.com/gregorbroker/gregor"
	for _, name := range []string{"go.mod", "go.sum"} {
		contents, err := os.ReadFile(filepath.Join(root, name))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, name), contents, 0o644))
	}
	var out []byte
	for _, args := range [][]string{
		{"mod", "edit", "-module=example.com/program", "-dropgodebug=x509negativeserial", "-require=" + module + "@v0.0.0", fmt.Sprintf("-replace=%s=%s", module, root)},
		{"run", "."},
	} {
		cmd := exec.Command("go", args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOPROXY=off", "GOWORK=off")
		if out, err = cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %s: %v\n%s", args[0], err, out)
		}
	}
	if want := "wrote offset 0\nkilled the leader\nwrote offset 1\nall replicas are in sync\n"; string(out) != want {
		t.Errorf("the program has printed:\n%s", out)
	}
}
