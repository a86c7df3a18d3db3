package node

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func noEnvironment(string) (string, bool) { return "", false }

// load returns the configuration of a combined node. extra has properties of the form key=value.
func load(t *testing.T, env configs.Environment, extra ...string) *config.Node {
	t.Helper()
	props := map[string]string{"process.roles": "broker,controller", "node.id": "1", "log.dirs": "/data", "controller.listener.names": "CONTROLLER",
		"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "controller.quorum.bootstrap.servers": "127.0.0.1:0", "gregor.http.listener": "127.0.0.1:0"}
	if err := properties.Override(props, extra); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.LoadIn(props, env)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func formatted(t *testing.T) *vfs.Mem {
	t.Helper()
	disk, cfg := vfs.NewMem(), load(t, noEnvironment)
	levels, err := format.NewLevels(nil, "", true)
	voters, failed := format.Standalone(cfg, rand.Reader)
	if err := errors.Join(err, failed, format.Run(format.Options{FS: disk, NodeID: 1, ClusterID: "5L6g3nShT-eMCtK--X86sw", Dirs: cfg.AllDirs(),
		MetadataDir: cfg.MetadataDir, Levels: levels, Voters: voters, Controller: true, Rand: rand.Reader, Now: time.Now()}, io.Discard)); err != nil {
		t.Fatal(err)
	}
	return disk
}

func mustStart(t *testing.T, o Options) (*Node, *kgo.Client) {
	t.Helper()
	n, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr(o.Config.Advertised[0])), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.ConsumeTopics("t"), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return n.(*Node), cl
}

func awaitGoroutines(t *testing.T, most int) {
	t.Helper()
	for limit := time.Now().Add(time.Minute); runtime.NumGoroutine() > most; time.Sleep(time.Millisecond) {
		if time.Now().After(limit) {
			var stacks strings.Builder
			_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
			t.Fatalf("more than %d goroutines are left:\n%s", most, &stacks)
		}
	}
}

// countedPorts counts the ports that are reserved or open. The step with the number failAt fails; a step is a
// call of reserve or Listen.
type countedPorts struct {
	open          atomic.Int32
	steps, failAt int
}

type countedPort struct {
	conn.Port
	of *countedPorts
}

type countedListener struct {
	net.Listener
	of *countedPorts
}

func (c *countedPorts) reserve(address string, oneFamily bool) (conn.Port, error) {
	if c.steps++; c.steps == c.failAt {
		return nil, syscall.EADDRINUSE
	}
	p, err := conn.ReservePort(address, oneFamily)
	c.open.Add(1)
	return countedPort{p, c}, err
}

func (p countedPort) Listen(backlog int) (net.Listener, error) {
	if p.of.steps++; p.of.steps == p.of.failAt {
		return nil, errors.Join(syscall.EADDRINUSE, p.Close())
	}
	l, err := p.Port.Listen(backlog)
	return countedListener{l, p.of}, err
}

func (p countedPort) Close() error {
	p.of.open.Add(-1)
	return p.Port.Close()
}

func (l countedListener) Close() error {
	err := l.Listener.Close()
	if err == nil {
		l.of.open.Add(-1)
	}
	return err
}

// Each operation of a start fails in turn. Afterwards no goroutine and no port is left, and the directories can be used again.
func TestFailedStartLeavesNothing(t *testing.T) {
	before := runtime.NumGoroutine()
	fails := func(ports *countedPorts, faults ...vfs.Fault) bool {
		disk := vfs.NewFaulty(formatted(t))
		disk.Set(faults...)
		n, err := Start(t.Context(), Options{Config: load(t, noEnvironment), FS: disk, Reserve: ports.reserve})
		if disk.Set(); err == nil {
			n.Kill()
		}
		if open := ports.open.Load(); open != 0 {
			t.Fatalf("%d ports are left after: %v", open, err)
		}
		awaitGoroutines(t, before)
		again, failed := Start(t.Context(), Options{Config: load(t, noEnvironment), FS: disk})
		if failed != nil {
			t.Fatalf("no start after %q: %v", err, failed)
		}
		if err := again.Stop(); err != nil {
			t.Fatal(err)
		}
		return err != nil
	}
	for step := 1; step <= 6; step++ {
		if !fails(&countedPorts{failAt: step}) {
			t.Errorf("the node starts although step %d of its three ports fails", step)
		}
	}
	for _, op := range []vfs.Op{vfs.OpOpen, vfs.OpWrite, vfs.OpSync, vfs.OpReadDir} {
		skip := 0
		for fails(&countedPorts{}, vfs.Fault{Op: op, Skip: skip, Err: syscall.EIO}) {
			skip++
		}
		if skip == 0 {
			t.Errorf("the node starts although every operation of the kind %d fails", op)
		}
	}
}

// buggyFS breaks an invariant in each write to a log of the topic t.
type buggyFS struct{ vfs.FS }

type buggyFile struct{ vfs.File }

func (b buggyFS) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := b.FS.OpenFile(name, flag)
	if err == nil && strings.Contains(name, "/t-0/") && strings.HasSuffix(name, ".log") {
		f = buggyFile{f}
	}
	return f, err
}

func (buggyFile) WriteAt([]byte, int64) (int, error) { panic(invariant.Violation("of the test")) }

func TestBrokenInvariantEndsOnlyTheNode(t *testing.T) {
	t.Parallel()
	disk := formatted(t)
	n, cl := mustStart(t, Options{Config: load(t, noEnvironment), FS: buggyFS{disk}})
	cl.Produce(t.Context(), kgo.StringRecord("v"), nil)
	<-n.Failed()
	if _, ok := errors.AsType[invariant.Violation](n.Err()); !ok {
		t.Errorf("the node has failed with %v", n.Err())
	}
	_ = n.Stop() // it may report a lock that the panic has left held
	if _, err := disk.Stat("/data/.kafka_cleanshutdown"); err == nil {
		t.Error("the logs are marked as clean")
	}
}

// The clock sets timestamps. A jump does not end the session of the broker.
func TestClock(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	n, cl := mustStart(t, Options{Config: load(t, noEnvironment, "log.message.timestamp.type=LogAppendTime"), FS: formatted(t),
		Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }})
	ahead.Store(int64(48 * time.Hour))
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if got := cl.PollRecords(t.Context(), 1).Records(); len(got) != 1 || time.Until(got[0].Timestamp) < 47*time.Hour {
		t.Errorf("records: %v", got)
	}
	if epoch := n.Image().Topics.ByName("t").Partitions[0].LeaderEpoch; epoch != 0 || n.InSync(t.Context()) != nil {
		t.Errorf("the leader epoch is %d; %v", epoch, n.InSync(t.Context()))
	}
}

// A node reads neither providers nor Java's options from the environment of the process.
func TestEnvironment(t *testing.T) {
	t.Setenv("RACK", "of the process")
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config=/of/the/process")
	env := func(name string) (string, bool) {
		value, set := map[string]string{"RACK": "own", "KAFKA_OPTS": "-Djava.security.auth.login.config=/own/jaas"}[name]
		return value, set
	}
	cfg := load(t, env, "config.providers=env", "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider", "broker.rack=${env:RACK}",
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN")
	if lowered, err := cfg.FitInto(256 << 20); err != nil || len(lowered) == 0 {
		t.Fatal(lowered, err)
	}
	if rack, _ := cfg.Values.Raw("broker.rack"); rack != "own" {
		t.Errorf("the rack is %q", rack)
	}
	if _, err := Start(t.Context(), Options{Config: cfg, FS: formatted(t)}); err == nil || !strings.Contains(err.Error(), "/own/jaas") {
		t.Errorf("the start ends with: %v", err)
	}
}

func TestStartEndsWithItsContext(t *testing.T) {
	before := runtime.NumGoroutine()
	ctx, cancel := context.WithCancel(t.Context())
	noController := func(context.Context, string) (net.Conn, error) {
		cancel()
		return nil, syscall.ECONNREFUSED
	}
	disk, cfg := vfs.NewMem(), load(t, noEnvironment, "process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0")
	levels, err := format.NewLevels(nil, "", true)
	if err := errors.Join(err, format.Run(format.Options{FS: disk, NodeID: 1, ClusterID: "5L6g3nShT-eMCtK--X86sw", Dirs: cfg.AllDirs(),
		MetadataDir: cfg.MetadataDir, Levels: levels, Rand: rand.Reader, Now: time.Now()}, io.Discard)); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(ctx, Options{Config: cfg, FS: disk, Dial: noController}); !errors.Is(err, context.Canceled) {
		t.Errorf("the start ends with: %v", err)
	}
	awaitGoroutines(t, before)
}

// A member of a cluster that is formatted with a new id founds a second cluster.
func TestAnUnformattedNodeIsToldToUseTheIDOfItsCluster(t *testing.T) {
	_, err := Start(t.Context(), Options{Config: load(t, noEnvironment), FS: vfs.NewMem()})
	if err == nil || !strings.Contains(err.Error(), "with the id of its cluster") || strings.Contains(err.Error(), "--standalone") {
		t.Errorf("got the error %v", err)
	}
}

func TestRequestsAreNotAwaitedLongWhenNobodyCanFinishThem(t *testing.T) {
	n, _ := mustStart(t, Options{Config: load(t, noEnvironment), FS: formatted(t)})
	ctx, cancel := n.drainContext(stoppedWithCluster)
	defer cancel()
	if end, _ := ctx.Deadline(); time.Until(end) > time.Second {
		t.Errorf("a node that stops with its cluster waits until %v", end)
	}
	ctx, cancel = n.drainContext(stopped)
	defer cancel()
	if n.Kill(); !errors.Is(ctx.Err(), context.Canceled) {
		t.Errorf("after Kill, the wait of a clean stop has the error %v", ctx.Err())
	}
}
