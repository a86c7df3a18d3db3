//go:build synctests

package integration

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/chaos"
	"github.com/gregorbroker/gregor/tools/chaos/judge"
)

// chaosApp is an application under gregor chaos. Its context ends when it is stopped.
type chaosApp struct {
	*testing.T
	ctx     context.Context
	connect func(...kgo.Opt) *kgo.Client
	run     *chaos.Run
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// underChaos runs an application under faults, for 30 s by default.
func underChaos(t *testing.T, o chaos.Options, app func(chaosApp)) judge.Report {
	return underChaosUntil(t, o, app, func(running context.Context, run *chaos.Run) chaos.Ending {
		run.AwaitClients(running)
		return chaos.Ending{IsOwn: running.Err() != nil}
	})
}

// underChaosUntil calls `afterFaults` before it stops the application.
func underChaosUntil(t *testing.T, o chaos.Options, app func(chaosApp),
	afterFaults func(context.Context, *chaos.Run) chaos.Ending) judge.Report {
	network := faultnet.NewInMemory()
	defer network.Close()
	host := network.NewHost(1)
	defer host.Close()
	listen := func(_, address string) (net.Listener, error) {
		port, err := host.Reserve(address, true)
		if err != nil {
			return nil, err
		}
		return port.Listen(50)
	}
	o.Address, o.Listen, o.Duration = "127.0.0.1:9092", listen, cmp.Or(o.Duration, 30*time.Second)
	o.ReceiptsPath = filepath.Join(t.TempDir(), "receipts")
	o.Event = func(at judge.Seconds, text string) { t.Log(at, text) }
	run, err := chaos.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer run.Close()
	running, stop := context.WithCancel(t.Context())
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) }
	connect := func(opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.WithContext(running), kgo.SeedBrokers(run.Addrs()...), kgo.Dialer(dial),
			kgo.DefaultProduceTopic("orders"), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(100*time.Millisecond))...)
		if err != nil {
			t.Error(err)
		}
		context.AfterFunc(running, cl.Close) // without Close, ProduceSync may wait indefinitely for a buffered record
		return cl
	}
	var exited sync.WaitGroup
	exited.Go(func() {
		defer stop()
		app(chaosApp{t, running, connect, run, dial})
	})
	run.Inject(running)
	end := afterFaults(running, run)
	stop()
	exited.Wait()
	return run.Finish(t.Context(), end)
}

func (a chaosApp) write(cl *kgo.Client, count int, value func(n int) string) {
	for n := 0; n < count && sleep.For(a.ctx, 100*time.Millisecond); n++ {
		cl.Produce(a.ctx, kgo.KeyStringRecord("key", value(n)), nil)
	}
	_ = cl.Flush(a.ctx) // it fails if the application is stopped
}

func (a chaosApp) writeUntilError() {
	a.write(a.connect(), 1, strconv.Itoa)
	cl := a.connect(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	for sleep.For(a.ctx, 100*time.Millisecond) {
		if cl.ProduceSync(a.ctx, kgo.StringRecord("x")).FirstErr() != nil {
			return
		}
	}
}

func writingWith(opts ...kgo.Opt) func(chaosApp) {
	return func(a chaosApp) { a.write(a.connect(opts...), math.MaxInt, strconv.Itoa) }
}

// wantReport matches a line with the result, the kinds of findings, the notes, the reason, and what was not checked.
func wantReport(t *testing.T, report judge.Report, want string) {
	var kinds []string
	for _, f := range report.Findings {
		kinds = append(kinds, f.Kind)
	}
	got := fmt.Sprintln(report.Result, kinds, report.Notes, report.Reason, report.NotChecked)
	if !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("want %s, got %s%+v", want, got, report.Findings)
	}
}

func TestChaosVerdicts(t *testing.T) {
	plain := kgo.DisableIdempotentWrite()
	inTransaction := func(a chaosApp) *kgo.Client {
		cl := a.connect(kgo.TransactionalID("shop"), kgo.TransactionTimeout(10*time.Minute))
		if err := cl.BeginTransaction(); err != nil {
			a.Error(err)
		}
		a.write(cl, 20, strconv.Itoa)
		return cl
	}
	for name, c := range map[string]struct {
		app  func(chaosApp)
		want string
	}{
		"defaults":       {writingWith(), `^passed \[\] \[\] .*none has fetched a record`},
		"no idempotence": {writingWith(plain), `^failed \[duplicate\]`},
		"in flight":      {writingWith(plain, kgo.MaxProduceRequestsInflightPerBroker(5)), `^failed .*out-of-order`},
		"acks=1":         {writingWith(plain, kgo.RequiredAcks(kgo.LeaderAck())), `^failed \[lost`},
		"acks=0":         {writingWith(plain, kgo.RequiredAcks(kgo.NoAck())), `^failed \[lost\]`},
		"silent":         {func(a chaosApp) { <-a.ctx.Done() }, `^inconclusive \[\]`},
		"too short":      {func(a chaosApp) { a.write(a.connect(), 1, strconv.Itoa) }, `^inconclusive \[\]`},
		"exits open":     {func(a chaosApp) { inTransaction(a) }, `^failed \[open-transaction\] .*ended before these faults`},
		"stopped in a transaction": {func(a chaosApp) {
			a.write(inTransaction(a), math.MaxInt, func(n int) string { return fmt.Sprint("later ", n) })
		}, `^passed \[\] .*was open when the application was stopped`},
		"producer falls silent": {func(a chaosApp) {
			a.write(a.connect(), 10, strconv.Itoa)
			<-a.ctx.Done()
		}, `^inconclusive \[\] .*wrote nothing after`},
		"consumer closes": {func(a chaosApp) {
			cl := a.connect()
			a.write(cl, 1, strconv.Itoa)
			consumer := a.connect(kgo.ClientID("reader"), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("orders"))
			consumer.PollFetches(a.ctx)
			consumer.Close()
			a.write(cl, math.MaxInt, strconv.Itoa)
		}, `^inconclusive \[\] .*reader has stopped reading orders`},
		"a client logs in": {func(a chaosApp) {
			if a.connect(kgo.SASL(rig.Scram256("ann", "secret"))).Ping(a.ctx) != nil {
				a.write(a.connect(), 10, strconv.Itoa)
			}
		}, `^inconclusive \[\] .*turn its SASL off`},
		"goes on in another topic": {func(a chaosApp) {
			a.writeUntilError()
			for cl := a.connect(); sleep.For(a.ctx, 100*time.Millisecond); {
				cl.Produce(a.ctx, &kgo.Record{Topic: "parked"}, nil)
			}
		}, `^passed`},
		"few retries with long pauses": {func(a chaosApp) {
			cl := a.connect(kgo.RetryBackoffFn(func(int) time.Duration { return 3 * time.Second }))
			for n := 0; sleep.For(a.ctx, 100*time.Millisecond); n++ {
				began := time.Now()
				cl.ProduceSync(a.ctx, kgo.StringRecord(strconv.Itoa(n)))
				if took := time.Since(began); took > 12*time.Second {
					a.Errorf("write %d took %v, so it has met several faults", n, took)
				}
			}
		}, `^passed`},
		"equal records without retries": {func(a chaosApp) {
			a.write(a.connect(plain, kgo.RecordRetries(0)), math.MaxInt, func(int) string { return "tick" })
		}, `^passed \[\] .*can store a record twice`},
		"deletes its topic": {func(a chaosApp) {
			cl := a.connect(plain)
			a.write(cl, 150, strconv.Itoa)
			if _, err := kadm.NewClient(cl).DeleteTopics(a.ctx, "orders"); err != nil {
				a.Error(err)
			}
		}, `^failed \[duplicate\]`},
		"producer gives up": {func(a chaosApp) {
			a.writeUntilError()
			<-a.ctx.Done()
		}, `^failed \[never-came-back\]`},
	} {
		runAs(t, name, func(t *testing.T) {
			wantReport(t, underChaos(t, chaos.Options{Seed: uint64(len(name))}, c.app), c.want)
		})
	}
}

func TestChaosDoesNotPassIfTheWaitForClientsIsInterrupted(t *testing.T) {
	givesUp := func(a chaosApp) {
		a.writeUntilError()
		<-a.ctx.Done()
	}
	for name, end := range map[string]chaos.Ending{
		"runs elsewhere":     {},
		"handles the signal": {IsOwn: true, WasAskedToExit: true},
	} {
		runAs(t, name, func(t *testing.T) {
			report := underChaosUntil(t, chaos.Options{Seed: 17}, givesUp,
				func(running context.Context, run *chaos.Run) chaos.Ending {
					interrupted, cancel := context.WithTimeout(running, chaos.ReturnTime/10)
					defer cancel()
					run.AwaitClients(interrupted)
					return end
				})
			if report.Result != judge.Inconclusive || !strings.Contains(report.Reason, "interrupted") {
				t.Errorf("want an inconclusive run, got %s: %s", report.Result, report.Reason)
			}
		})
	}
}
