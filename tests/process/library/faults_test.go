package library

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor"
	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/tests/rig"
)

func TestProducingGoesOnWhileEachNodeIsKilledOrStopped(t *testing.T) {
	t.Parallel()
	// Only the detection of an ended process can fence a broker in time.
	c := start(t, gregor.ClusterOptions{Nodes: 3, Topics: orders, Properties: map[string]string{"min.insync.replicas": "2", "broker.session.timeout.ms": "600000"}})
	cl, n := connect(t, c.Addrs()), 0
	for _, end := range []func(...int) error{c.Kill, c.Stop} {
		for _, id := range c.IDs() {
			done := c.Done(id)
			must(t, end(id))
			<-done
			if !errors.Is(c.Err(id), gregor.ErrStopped) {
				t.Errorf("node %d has ended with %v", id, c.Err(id))
			}
			if _, err := net.Dial("tcp", c.Addr(id)); !neterr.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("a connection to node %d, which is down, gives %v", id, err)
			}
			produce(t, cl, n, n+10)
			n += 10
			must(t, c.Restart(id))
			must(t, c.WaitInSync(within(t, patience)))
		}
	}
	wantRecords(t, c.Addrs(), n)
}

func TestOnlyStopIsACleanShutdown(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := start(t, gregor.ClusterOptions{Dir: dir, Topics: orders})
	mark := filepath.Join(dir, "node-1", "log-1", ".kafka_cleanshutdown")
	produce(t, connect(t, c.Addrs()), 0, 5)
	must(t, c.Kill(1))
	if _, err := os.Stat(mark); err == nil {
		t.Error("Kill has marked the shutdown as clean")
	}
	must(t, c.Restart(1))
	wantRecords(t, c.Addrs(), 5)
	must(t, c.Stop(1))
	_, err := os.Stat(mark)
	must(t, err)
}

func TestNodesRestartOneByOneAfterAllWereDown(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 3, Topics: orders, Properties: quickTimeouts})
	produce(t, connect(t, c.Addrs()), 0, 5)
	must(t, c.Kill(c.IDs()...))
	must(t, c.Restart(1))
	wantError(t, c.WaitInSync(within(t, 50*time.Millisecond)), "node 1 is starting")
	must(t, c.Restart(2))
	for _, id := range []int{1, 2} {
		must(t, answer(t, c.Addr(id), patience))
	}
	must(t, c.Restart(3))
	wantRecords(t, c.Addrs(), 5)
}

func TestPowerOffLosesOnlyWhatIsNotSynced(t *testing.T) {
	t.Parallel()
	for setting, want := range map[[2]string]int64{
		{"gregor.fsync.enable", "true"}: 5, {"gregor.fsync.enable", "false"}: 0, {"flush.messages", "1"}: 5, {"flush.messages", "1000"}: 0,
	} {
		t.Run(fmt.Sprint(setting), func(t *testing.T) {
			t.Parallel()
			c := start(t, gregor.ClusterOptions{Nodes: 3, InMemory: true, Properties: quickTimeouts,
				Topics: []gregor.Topic{{Name: "orders", Configs: map[string]string{setting[0]: setting[1]}}}})
			produce(t, connect(t, c.Addrs()), 0, 5)
			must(t, c.PowerOff(c.IDs()...))
			must(t, c.Restart(c.IDs()...))
			must(t, c.WaitInSync(within(t, patience)))
			if got := endOffset(t, c.Addrs()); got != want {
				t.Errorf("%d records are left, want %d", got, want)
			}
		})
	}
}

func TestAnIsolatedLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 3, Topics: orders, Properties: quickTimeouts})
	old := leader(t, c)
	must(t, c.Isolate(old))
	rig.Await(t, func() error {
		if leader(t, c) == old {
			return errors.New("the isolated node is still the leader")
		}
		return nil
	})
	must(t, answer(t, c.Addr(old), patience))
	if err := c.WaitInSync(within(t, 100*time.Millisecond)); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("WaitInSync during a cut returned %v", err)
	}
	produce(t, connect(t, []string{c.Addr(leader(t, c))}), 0, 5)
	must(t, c.Heal())
	must(t, c.WaitInSync(within(t, patience)))
	wantRecords(t, c.Addrs(), 5)
}

func TestACutFromClientsIsSilent(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Topics: orders})
	cl := connect(t, c.Addrs())
	produce(t, cl, 0, 1)
	must(t, c.Cut(gregor.Clients, 1))
	produced := make(chan error, 1)
	cl.Produce(t.Context(), kgo.StringRecord("1"), func(_ *kgo.Record, err error) { produced <- err })
	if err := answer(t, c.Addr(1), 200*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) || len(produced) > 0 {
		t.Errorf("a new connection gives %v, and %d records were answered", err, len(produced))
	}
	must(t, c.Heal())
	must(t, <-produced)
	wantRecords(t, c.Addrs(), 2)
}

func TestSlowHangingAndFullDisks(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Topics: orders})
	cl, disk := connect(t, c.Addrs()), gregor.Disk{Node: 1, LogDir: 1}
	produce(t, cl, 0, 1)
	for i, fault := range []func(gregor.Disk) error{c.HangDisk, c.FillDisk, func(d gregor.Disk) error { return c.SlowDisk(d, time.Hour) }} {
		must(t, fault(disk))
		produced := make(chan error, 1)
		cl.Produce(t.Context(), kgo.StringRecord(fmt.Sprint(i+1)), func(_ *kgo.Record, err error) { produced <- err })
		select {
		case err := <-produced:
			t.Fatalf("a record was answered with %v during fault %d", err, i)
		case <-time.After(200 * time.Millisecond):
		}
		must(t, c.RepairDisk(disk))
		must(t, <-produced)
	}
	wantRecords(t, c.Addrs(), 4)
}

func TestStopEndsAStartThatWaitsForADisk(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{})
	must(t, errors.Join(c.Kill(1), c.HangDisk(gregor.Disk{Node: 1})))
	restarted := make(chan error)
	go func() { restarted <- c.Restart(1) }()
	rig.Await(t, func() error { return c.Err(1) })
	must(t, c.Stop(1))
	if err := <-restarted; !errors.Is(err, gregor.ErrStopped) {
		t.Errorf("Restart returned %v", err)
	}
}

func TestANodeEndsWithItsLastDisk(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{LogDirs: 2, Topics: []gregor.Topic{{Name: "orders"}, {Name: "load", Partitions: 2}}})
	cl := connect(t, c.Addrs(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce(t, cl, 0, 5)
	write := func() {
		for p := range int32(2) {
			cl.Produce(t.Context(), &kgo.Record{Topic: "load", Partition: p}, nil)
		}
	}
	must(t, c.FailDisk(gregor.Disk{Node: 1, LogDir: 2}))
	rig.Await(t, func() error {
		write()
		dirs, err := kadm.NewClient(cl).DescribeBrokerLogDirs(t.Context(), 1, nil)
		if err == nil && errors.Is(dirs.Error(), kerr.KafkaStorageError) {
			return nil
		}
		return fmt.Errorf("no directory is offline: %v, %v", dirs, err)
	})
	must(t, c.Err(1))
	must(t, c.FailDisk(gregor.Disk{Node: 1, LogDir: 1}))
	rig.Await(t, func() error {
		if write(); c.Err(1) == nil {
			return errors.New("the node still runs")
		}
		return nil
	})
	<-c.Done(1)
	wantError(t, c.Err(1), "all log directories have failed")
	wantError(t, c.Kill(1), "ended by itself")
	wantError(t, c.Restart(1), "node 1")
	cl.Close()
	must(t, c.RepairDisk(gregor.Disk{Node: 1}))
	must(t, c.Restart(1))
	wantRecords(t, c.Addrs(), 5)
}

func TestAWipedVoterRejoins(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 3, Topics: orders, Properties: quickTimeouts})
	produce(t, connect(t, c.Addrs()), 0, 5)
	before := voters(t, c)
	must(t, c.Kill(2))
	must(t, c.WipeDisk(gregor.Disk{Node: 2}))
	must(t, c.Kill(3))
	wantError(t, c.WipeDisk(gregor.Disk{Node: 3, LogDir: gregor.MetadataDir}), "node 2 has not rejoined")
	must(t, c.Restart(2, 3))
	must(t, c.WaitInSync(within(t, patience)))
	if after := voters(t, c); len(after) != 3 || after[2] == before[2] || after[1] != before[1] {
		t.Errorf("the voters were %v, and are %v", before, after)
	}
	must(t, c.Kill(1)) // the new voter is now needed
	must(t, c.WaitInSync(within(t, patience)))
	wantRecords(t, c.Addrs(), 5)
}

// voters returns the directory id of each voter.
func voters(t *testing.T, c *gregor.Cluster) map[int32][16]byte {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	resp, err := req.RequestWith(within(t, patience), connect(t, c.Addrs()))
	must(t, err)
	out := map[int32][16]byte{}
	for _, v := range resp.Topics[0].Partitions[0].CurrentVoters {
		out[v.ReplicaID] = v.ReplicaDirectoryID
	}
	return out
}

func TestBadCertificatesAndTheirRenewal(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 2, TLS: true})
	handshake := func(id int) error {
		nc, err := tls.Dial("tcp", c.Addr(id), c.TLSConfig())
		if err == nil {
			nc.Close()
		}
		return err
	}
	for kind, want := range map[gregor.Certificate]any{gregor.ExpiredCertificate: new(x509.CertificateInvalidError),
		gregor.UntrustedCertificate: new(x509.UnknownAuthorityError), gregor.WrongHostCertificate: new(x509.HostnameError)} {
		must(t, c.SetCertificate(2, kind))
		if err := handshake(2); !errors.As(err, want) {
			t.Errorf("certificate %d gives %v, want %T", kind, err, want)
		}
		must(t, handshake(1))
		must(t, c.SetCertificate(2, gregor.ValidCertificate))
		must(t, handshake(2))
	}
}

func TestAdvanceClockAppliesRetention(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{InMemory: true, Topics: orders})
	cl := connect(t, c.Addrs())
	produce(t, cl, 0, 5)
	must(t, c.AdvanceClock(8*24*time.Hour))
	rig.Await(t, func() error {
		starts, err := kadm.NewClient(cl).ListStartOffsets(t.Context(), "orders")
		if got := starts["orders"][0].Offset; err != nil || got != 5 {
			return fmt.Errorf("the log starts at %d (%v)", got, err)
		}
		return nil
	})
	must(t, c.WaitInSync(within(t, patience)))
}

func TestOldTimestampsAreKeptUnlessATestCountsFromThem(t *testing.T) {
	t.Parallel()
	byTimestamps := map[string]string{"gregor.retention.from.arrival": "false"}
	c := start(t, gregor.ClusterOptions{InMemory: true, Topics: []gregor.Topic{{Name: "kept"}, {Name: "set", Configs: byTimestamps}}})
	cl := connect(t, c.Addrs())
	admin := kadm.NewClient(cl)
	write := func(topic string) {
		must(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Timestamp: time.Unix(1000, 0)}).FirstErr())
	}
	startOf := func(topic string) int64 {
		starts, err := admin.ListStartOffsets(t.Context(), topic)
		must(t, err)
		return starts[topic][0].Offset
	}
	write("kept")
	for pass := range int64(2) { // the second pass proves that the first has seen all logs
		write("set")
		rig.Until(t, "the topic's retention", func() bool { return startOf("set") > pass })
	}
	if startOf("kept") != 0 {
		t.Fatal("the retention has deleted a record that has just arrived")
	}
	_, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "gregor.retention.from.arrival", Value: new("false")}})
	must(t, err)
	rig.Until(t, "the brokers' retention", func() bool { return startOf("kept") == 1 })
}

// lineWatcher closes `seen` when the log has a line with the text.
type lineWatcher struct {
	text string
	seen chan struct{}
	once sync.Once
}

func (w *lineWatcher) Write(line []byte) (int, error) {
	if strings.Contains(string(line), w.text) {
		w.once.Do(func() { close(w.seen) })
	}
	return len(line), nil
}

func TestKillEndsAStopThatWaitsForTheController(t *testing.T) {
	t.Parallel()
	stopping := &lineWatcher{text: "to PENDING_CONTROLLED_SHUTDOWN", seen: make(chan struct{})}
	c := start(t, gregor.ClusterOptions{Controllers: 1, InMemory: true, Logger: slog.New(slog.NewTextHandler(stopping, nil))})
	must(t, c.Isolate(1))
	stopped := make(chan error, 1)
	go func() { stopped <- c.Stop(1) }()
	select {
	case <-stopping.seen:
	case err := <-stopped:
		t.Fatalf("Stop has not asked the controller: %v", err)
	}
	began := time.Now()
	must(t, c.Kill(1))
	if took := time.Since(began); took > 8*time.Second {
		t.Errorf("Kill took %v: it has waited for the ten seconds of the hand-over", took)
	}
	<-stopped
}

func TestABrokerStartsWithoutADiskThatHangs(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{LogDirs: 2, InMemory: true, Properties: map[string]string{"log.dir.failure.timeout.ms": "2000"}})
	must(t, errors.Join(c.Stop(1), c.HangDisk(gregor.Disk{Node: 1, LogDir: 2})))
	must(t, c.Restart(1))
	must(t, answer(t, c.Addr(1), time.Minute))
}

// A leader whose metadata stands still goes on sending heartbeats. It must give its partitions up, and refuse clients for them.
func TestLeaderWithoutNewMetadataGivesUp(t *testing.T) {
	t.Parallel()
	c := start(t, gregor.ClusterOptions{Nodes: 2, Controllers: 1, InMemory: true, Topics: orders, Properties: map[string]string{
		"broker.session.timeout.ms": "2000", "broker.heartbeat.interval.ms": "200", "log.dir.failure.timeout.ms": "600000", "min.insync.replicas": "1"}})
	old := leader(t, c)
	disk := gregor.Disk{Node: old, LogDir: gregor.MetadataDir}
	must(t, c.HangDisk(disk))
	rig.Await(t, func() error {
		if leader(t, c) == old {
			return errors.New("it still leads")
		}
		return nil
	})
	cl := connect(t, []string{c.Addr(old)})
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}
	resp, err := req.RequestWith(t.Context(), cl.SeedBrokers()[0])
	must(t, err)
	wantError(t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode), "NOT_LEADER")
	must(t, c.RepairDisk(disk))
	must(t, c.WaitInSync(within(t, patience)))
}
