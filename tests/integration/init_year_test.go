package integration

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/year"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
)

// No record is lost, no application sees an error, and doctor finds nothing between the steps.
func TestTheFirstYearOfACluster(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		w := &simulatedYear{T: t, nodes: map[string]*rig.Program{}, stopApp: func() {}}
		w.history = load.NewHistory(year.Topic, year.Partitions)
		defer func() { w.stopApp() }()
		adminFile := year.Live(w, t.TempDir(), rig.Connect)
		w.stopApp()

		w.app = rig.ConnectionOf(t, adminFile)
		reader := w.open(kgo.ConsumeTopics(year.Topic))
		defer reader.Close()
		logs := make([]history.Log, year.Partitions)
		for read := 0; read < int(w.written.Load()); {
			fetches := reader.PollFetches(rig.Context(t))
			rig.Must(t, fetches.Err())
			for r := range fetches.RecordsAll() {
				logs[r.Partition].Records = append(logs[r.Partition].Records, load.Seen(r))
				logs[r.Partition].End = r.Offset + 1
				read++
			}
		}
		for _, violation := range w.history.Check(logs) {
			t.Error(violation)
		}
	})
}

// simulatedYear implements year.World. Its application is a producer and a member of a group.
type simulatedYear struct {
	*testing.T
	nodes         map[string]*rig.Program
	history       *load.History
	producers     int32
	app           dial.Connection
	stopApp       func()
	written, read atomic.Int64
}

func (w *simulatedYear) NewHost() string   { return rig.Hosts(w.T, 1)[0] }
func (w *simulatedYear) Start(file string) { w.nodes[file] = rig.Launch(w.T, "server", file) }

func (w *simulatedYear) Stop(file string, signal os.Signal) {
	if signal == os.Kill {
		w.nodes[file].Kill()
		return
	}
	w.nodes[file].Send(signal.(syscall.Signal))
	w.nodes[file].AwaitExit(0)
}

func (w *simulatedYear) Gregor(clientFile string, args ...string) (string, error) {
	root := &cobra.Command{Use: "gregor"}
	root.AddCommand(cli.TopicCommand(), cli.UserCommand(), cli.ACLCommand(), cli.ClusterCommand(), cli.QuorumCommand(),
		cli.DoctorCommand())
	return rig.CommandWith(w.T, rig.ConnectionOf(w.T, clientFile), root, args...)
}

// open returns a client that fails the test at a refused certificate or login, which franz-go would retry silently.
func (w *simulatedYear) open(options ...kgo.Opt) *kgo.Client {
	dialer := w.app.Dialer
	connect := func(ctx context.Context, _, address string) (net.Conn, error) {
		nc, err := dialer.Dial(ctx, address)
		if err != nil && failure.IsRefusal(err) {
			w.Errorf("the application is refused at %s: %v", address, err)
		}
		return nc, err
	}
	cl, err := w.app.Open(append(options, kgo.Dialer(connect), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	rig.Must(w.T, err)
	return cl
}

func (w *simulatedYear) newProducer() *load.Producer {
	w.producers++
	return w.history.NewProducer(w.producers, 20)
}

func (w *simulatedYear) writeToEachPartition(cl *kgo.Client, p *load.Producer) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for partition := range int32(year.Partitions) {
		record, finish := p.Next(partition)
		err := cl.ProduceSync(ctx, record).FirstErr()
		if err != nil {
			w.Errorf("a write has failed: %v", err)
		}
		finish(record.Offset, err)
		w.written.Add(1)
	}
}

func (w *simulatedYear) Deploy(folder, javaFile, _ string) {
	w.stopApp()
	w.app = rig.ConnectionOf(w.T, filepath.Join(folder, javaFile))
	cl, producer := w.open(kgo.ConsumerGroup("app"), kgo.ConsumeTopics(year.Topic)), w.newProducer()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			w.writeToEachPartition(cl, producer)
		}
	})
	running.Go(func() {
		for ctx.Err() == nil {
			fetches := cl.PollFetches(ctx)
			if err := fetches.Err(); err != nil && !errors.Is(err, context.Canceled) {
				w.Errorf("a read has failed: %v", err)
			}
			w.read.Add(int64(fetches.NumRecords()))
		}
	})
	w.stopApp = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		defer cl.Close()
		rig.Must(w.T, cl.CommitUncommittedOffsets(rig.Context(w.T)))
	})
}

func (w *simulatedYear) AwaitWork() {
	cl := w.open()
	defer cl.Close()
	w.writeToEachPartition(cl, w.newProducer())
	written := w.written.Load()
	rig.Until(w.T, "the application has read all records", func() bool { return w.read.Load() >= written })
}
