package library

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor"
	"github.com/gregorbroker/gregor/tests/rig"
)

func BenchmarkThreeNodes(b *testing.B) {
	for _, kind := range []string{"temporary", "memory", "kept", "topic", "secure"} {
		b.Run(kind, func(b *testing.B) {
			var starts, closes []time.Duration
			for b.Loop() {
				o := gregor.ClusterOptions{Nodes: 3, InMemory: kind == "memory"}
				switch kind {
				case "kept":
					o.Dir = b.TempDir()
				case "topic":
					o.Topics = []gregor.Topic{{Name: "orders", Partitions: 12}}
				case "secure":
					o.TLS, o.Users = true, []gregor.User{{Name: "alice", Password: "secret", Super: true}}
				}
				began := time.Now()
				c, err := gregor.StartCluster(b.Context(), o)
				must(b, err)
				ready := time.Now()
				must(b, c.Close())
				starts, closes = append(starts, ready.Sub(began)), append(closes, time.Since(ready))
			}
			for name, times := range map[string][]time.Duration{"start": starts, "close": closes} {
				slices.Sort(times)
				b.ReportMetric(times[len(times)/2].Seconds()*1000, name+"-median-ms")
				b.ReportMetric(times[len(times)-1].Seconds()*1000, name+"-max-ms")
			}
		})
	}
}

func TestEveryBrokerIsReadyOnReturn(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]gregor.ClusterOptions{
		"one node":    {},
		"five nodes":  {Nodes: 5, InMemory: true},
		"split roles": {Nodes: 2, Controllers: 3, LogDirs: 2},
	} {
		t.Run(name, func(t *testing.T) {
			o.Topics = []gregor.Topic{{Name: "orders", Partitions: 7, Configs: map[string]string{"retention.ms": "777777"}}}
			c := start(t, o)
			brokers := max(o.Nodes, 1)
			if len(c.Addrs()) != brokers || len(c.IDs()) != brokers+o.Controllers || (c.ControllerAddr(1) == "") != (o.Controllers > 0) {
				t.Fatalf("the nodes %v have the addresses %v", c.IDs(), c.Addrs())
			}
			for _, addr := range c.Addrs() {
				m, err := kadm.NewClient(connect(t, []string{addr})).Metadata(t.Context(), "orders")
				must(t, err)
				if len(m.Brokers) != brokers || len(m.Topics["orders"].Partitions) != 7 {
					t.Fatalf("%s answers %+v", addr, m)
				}
				for _, p := range m.Topics["orders"].Partitions {
					if p.Leader < 1 || len(p.ISR) != min(brokers, 3) {
						t.Errorf("%s answers %+v", addr, p)
					}
				}
			}
			cl := connect(t, c.Addrs(), kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			configs, err := kadm.NewClient(cl).DescribeTopicConfigs(t.Context(), "orders")
			must(t, err)
			if !slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.MaybeValue() == "777777" }) {
				t.Error("the topic lacks its configuration")
			}
			must(t, cl.BeginTransaction())
			produce(t, cl, 0, 10)
			must(t, cl.EndTransaction(within(t, patience), kgo.TryCommit))
			wantRecords(t, c.Addrs(), 10, kgo.ConsumerGroup("g"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		})
	}
}

func TestImpossibleOptionsNameCauseAndFix(t *testing.T) {
	type options = gregor.ClusterOptions
	type props = map[string]string
	occupied, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer occupied.Close()
	foreign, unused := t.TempDir(), filepath.Join(t.TempDir(), "new")
	must(t, os.WriteFile(filepath.Join(foreign, "letter.txt"), nil, 0o644))
	before := takeInventory()
	for want, o := range map[string]options{
		"Nodes is -1":                     {Nodes: -1},
		"did you mean num.partitions?":    {Properties: props{"num.partition": "3"}},
		"serves no console":               {Properties: props{"gregor.console.listener": "localhost:0"}},
		"node 2: unknown property":        {NodeProperties: map[int]props{2: {"brokr.rack": "a"}}},
		"numbered from 1":                 {NodeProperties: map[int]props{0: {}}},
		"sets log.dirs by itself":         {Properties: props{"log.dirs": "x"}},
		"num.partitions":                  {Nodes: 3, Properties: props{"num.partitions": "many"}},
		"node 2: ":                        {Nodes: 2, Controllers: 1, NodeProperties: map[int]props{2: {"num.partitions": "many"}}},
		"set only one":                    {InMemory: true, Dir: unused},
		"has 2 replicas, but Nodes is 1":  {Topics: []gregor.Topic{{Name: "a", Replicas: 2}}},
		"listed twice":                    {Topics: []gregor.Topic{{Name: "a"}, {Name: "a"}}},
		`cannot create topic "a b"`:       {Nodes: 3, TLS: true, Dir: unused, Topics: []gregor.Topic{{Name: "a b"}}},
		"retention.mss":                   {Topics: []gregor.Topic{{Name: "a", Configs: props{"retention.mss": "1"}}}},
		"is missing a name or a password": {Users: []gregor.User{{Name: "alice"}}},
		"unknown Operation":               {ACLs: []gregor.ACL{{User: "a", Operation: "Reed", Resource: "Topic", Name: "a"}}},
		"unknown Resource":                {ACLs: []gregor.ACL{{User: "a", Operation: "Read", Resource: "Any", Name: "a"}}},
		"write host:port":                 {Listen: "9092"},
		"name one host":                   {Listen: "0.0.0.0:9092"},
		"the port is in use":              {Listen: occupied.Addr().String()},
		"is not empty (it has letter.txt": {Dir: foreign},
	} {
		c, err := gregor.StartCluster(t.Context(), o)
		if wantError(t, err, want); err == nil {
			c.Close()
		}
	}
	must(t, before.awaitNoMore())
	if _, err := os.Stat(unused); err == nil {
		t.Error("a failed start has left its folder")
	}
	if entries, _ := os.ReadDir(foreign); len(entries) != 1 {
		t.Errorf("the foreign folder now has %v", entries)
	}
}

// cancelAt cancels a context at the nth line of the log.
type cancelAt struct {
	n      int
	cancel context.CancelFunc
}

func (c *cancelAt) Write(p []byte) (int, error) {
	if c.n--; c.n == 0 {
		c.cancel()
	}
	return len(p), nil
}

func TestACancelledStartLeavesNothing(t *testing.T) {
	before, cancelled := takeInventory(), 0
	for line := 1; line < 50; line += 4 {
		ctx, cancel := context.WithCancel(t.Context())
		c, err := gregor.StartCluster(ctx, gregor.ClusterOptions{Nodes: 3, Topics: orders, Logger: slog.New(slog.NewTextHandler(&cancelAt{line, cancel}, nil))})
		if cancel(); errors.Is(err, context.Canceled) {
			cancelled++
		} else {
			must(t, err)
			must(t, c.WaitInSync(within(t, patience))) // the context limits only the start
			must(t, c.Close())
		}
		must(t, before.awaitNoMore())
	}
	if cancelled == 0 {
		t.Error("no start was cancelled")
	}
}

func TestCloseDuringFaultsLeavesNothing(t *testing.T) {
	for name, dir := range map[string]string{"temporary": "", "kept": t.TempDir()} {
		t.Run(name, func(t *testing.T) {
			before := takeInventory()
			c := start(t, gregor.ClusterOptions{Nodes: 5, Dir: dir, TLS: true, Topics: orders, Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0"}})
			cl := connect(t, c.Addrs(), kgo.DialTLSConfig(c.TLSConfig()))
			produce(t, cl, 0, 10)
			wantRecords(t, c.Addrs(), 10, kgo.DialTLSConfig(c.TLSConfig()), kgo.ConsumerGroup("g"))
			must(t, errors.Join(c.Kill(5), c.HangDisk(gregor.Disk{Node: 1}), c.SlowDisk(gregor.Disk{Node: 2}, time.Hour), c.Isolate(3), c.Cut(4, gregor.Clients), c.Isolate(5)))
			cl.Produce(t.Context(), kgo.StringRecord("stuck"), nil)
			restarted := make(chan error)
			go func() { restarted <- c.Restart(5) }()
			rig.Await(t, func() error { return c.Err(5) })
			must(t, c.Close())
			if err := <-restarted; !errors.Is(err, gregor.ErrClosed) {
				t.Errorf("Restart during Close returned %v", err)
			}
			cl.Close()
			must(t, before.awaitNoMore())
			_, added := c.AddBroker()
			for _, err := range []error{c.Kill(1), c.Restart(1), c.Heal(), c.WaitInSync(t.Context()), added} {
				if !errors.Is(err, gregor.ErrClosed) {
					t.Errorf("got %v after Close", err)
				}
			}
		})
	}
}

func TestWrongIDsAndStatesAreErrors(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Topics: orders})
	_, noTopic := c.Leader("other", 0)
	_, noPartition := c.Leader("orders", 1)
	for want, errs := range map[string][]error{
		"the nodes are 1 to 1":   {c.Kill(0), c.Kill(1, 2), c.Stop(2), c.Restart(2), c.Cut(1, 2), c.Isolate(0), c.FailDisk(gregor.Disk{}), c.Err(2)},
		"no node is named":       {c.Kill(), c.Stop(), c.Restart()},
		"name two nodes":         {c.Cut(1, 1), c.Cut(gregor.Clients, gregor.Clients)},
		"set InMemory":           {c.PowerOff(1)},
		"set TLS":                {c.SetCertificate(1, gregor.ValidCertificate)},
		"has no log directory 2": {c.HangDisk(gregor.Disk{Node: 1, LogDir: 2})},
		"call Kill or Stop":      {c.WipeDisk(gregor.Disk{Node: 1})},
		"0 or more":              {c.AdvanceClock(-1), c.SlowDisk(gregor.Disk{Node: 1}, -1)},
		"there is no topic":      {noTopic},
		"has no partition 1":     {noPartition},
	} {
		for _, err := range errs {
			wantError(t, err, want)
		}
	}
	must(t, c.Err(1))
	must(t, c.Stop(1))
	wantError(t, c.Kill(1), "not running")
	wantError(t, c.Stop(1), "not running")
	wantError(t, c.WipeDisk(gregor.Disk{Node: 1}), "start three controllers")
}

func TestUsersACLsAndTLS(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 2, Controllers: 1, TLS: true, InMemory: true, Topics: orders,
		Users: []gregor.User{{Name: "admin", Password: "a,b=c", Super: true}, {Name: "writer", Password: "w"}, {Name: "denied", Password: "d"}},
		ACLs: []gregor.ACL{{User: "*", Operation: "write", Resource: "Topic", Name: "ord", Prefixed: true},
			{User: "denied", Operation: "Write", Resource: "Topic", Name: "orders", Deny: true}}})
	as := func(user, password string) []kgo.Opt {
		return []kgo.Opt{kgo.DialTLSConfig(c.TLSConfig()), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism())}
	}
	produce(t, connect(t, c.Addrs(), as("writer", "w")...), 0, 5)
	if err := connect(t, c.Addrs(), as("denied", "d")...).ProduceSync(within(t, patience), kgo.StringRecord("x")).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("the denied user got %v", err)
	}
	if err := answer(t, c.Addr(1), patience, as("writer", "wrong")...); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a wrong password got %v", err)
	}
	pem, err := os.ReadFile(c.CAFile())
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	wantRecords(t, c.Addrs(), 5, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(scram.Auth{User: "admin", Pass: "a,b=c"}.AsSha512Mechanism()))
}

func TestAKeptFolderOpensAgain(t *testing.T) {
	o := gregor.ClusterOptions{Nodes: 3, Dir: filepath.Join(t.TempDir(), "data"), Topics: orders}
	c := start(t, o)
	_, err := c.AddBroker()
	must(t, err)
	produce(t, connect(t, c.Addrs()), 0, 10)
	_, err = gregor.StartCluster(t.Context(), o)
	wantError(t, err, "in use by another cluster")
	must(t, c.Close())

	_, err = gregor.StartCluster(t.Context(), gregor.ClusterOptions{Nodes: 2, Dir: o.Dir})
	wantError(t, err, "Nodes 3", "choose another Dir")
	second := start(t, o)
	if !slices.Equal(second.Addrs(), c.Addrs()) {
		t.Errorf("the addresses were %v, and are %v", c.Addrs(), second.Addrs())
	}
	produce(t, connect(t, second.Addrs()), 10, 20)
	must(t, second.Close())

	for _, addr := range append(c.Addrs(), c.ControllerAddr(1), c.ControllerAddr(2), c.ControllerAddr(3)) {
		if l, err := net.Listen("tcp", addr); err == nil { // otherwise somebody else has the port
			defer l.Close()
		}
	}
	third := start(t, o)
	produce(t, connect(t, third.Addrs()), 20, 30)
	wantRecords(t, third.Addrs(), 30)
}

func TestAddedBrokerGetsItsPropertiesAndReplicas(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Controllers: 1, TLS: true, NodeProperties: map[int]map[string]string{3: {"broker.rack": "east", "gregor.http.listener": "127.0.0.1:0"}}})
	id, err := c.AddBroker()
	if must(t, err); id != 3 || len(c.Addrs()) != 2 {
		t.Fatalf("got the id %d and the addresses %v", id, c.Addrs())
	}
	cl := connect(t, []string{c.Addr(3)}, kgo.DialTLSConfig(c.TLSConfig()))
	brokers, err := kadm.NewClient(cl).ListBrokers(t.Context())
	if must(t, err); len(brokers) != 2 || brokers[1].Rack == nil || *brokers[1].Rack != "east" {
		t.Fatalf("the brokers are %+v", brokers)
	}
	_, err = kadm.NewClient(cl).CreateTopic(t.Context(), 1, 2, map[string]*string{"min.insync.replicas": new("2")}, "orders")
	must(t, err)
	produce(t, cl, 0, 5)
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + c.HTTPAddr(3) + "/readyz")
	must(t, err)
	if resp.Body.Close(); resp.StatusCode != http.StatusOK || c.HTTPAddr(1) != "" {
		t.Errorf("/readyz answers %s, and node 1 has the HTTP port %q", resp.Status, c.HTTPAddr(1))
	}
}

func TestTheLogNamesTheNodeAndKeepsItsLevel(t *testing.T) {
	t.Parallel()
	var info, errs bytes.Buffer
	must(t, start(t, gregor.ClusterOptions{Nodes: 2, Logger: slog.New(slog.NewTextHandler(&info, nil))}).Close())
	must(t, start(t, gregor.ClusterOptions{Logger: slog.New(slog.NewTextHandler(&errs, &slog.HandlerOptions{Level: slog.LevelWarn}))}).Close())
	if !strings.Contains(info.String(), `level=INFO msg="Kafka Server started" node=2`) || strings.Contains(info.String(), "DEBUG") || errs.Len() > 0 {
		t.Errorf("the log at info:\n%s\nthe log at warn:\n%s", &info, &errs)
	}
}

func TestConcurrentCallsLeaveAWorkingCluster(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 3, InMemory: true, Topics: orders, Properties: quickTimeouts})
	produce(t, connect(t, c.Addrs()), 0, 5)
	var wg sync.WaitGroup
	for i, call := range []func(...int) error{c.Kill, c.Stop, c.Restart, c.Restart, c.Kill, c.Restart} {
		wg.Go(func() {
			for round := range 3 {
				if err := call(1 + (i+round)%3); err != nil && !errors.Is(err, gregor.ErrStopped) {
					t.Error(err)
				}
				c.Addrs()
			}
		})
	}
	wg.Wait()
	must(t, c.Restart(c.IDs()...))
	must(t, c.WaitInSync(within(t, patience)))
	wantRecords(t, c.Addrs(), 5)
}
