//go:build synctests

package integration

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/gregorbroker/gregor/tools/chaos"
	"github.com/gregorbroker/gregor/tools/chaos/judge"
)

func fedFor(duration time.Duration, seed int) chaos.Options {
	feeds := map[string][]*kgo.Record{"orders": {kgo.StringRecord("order {{n}}")}}
	return chaos.Options{Seed: uint64(seed), Duration: duration, Feeds: feeds}
}

func (a chaosApp) writeReceipt(mode int, fields ...any) {
	file, err := os.OpenFile(a.run.ReceiptsPath, os.O_WRONLY|os.O_CREATE|mode, 0o600)
	if err == nil {
		_, err = fmt.Fprintln(file, fields...)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		a.Error(err)
	}
}

// chaosHandler processes one record.
type chaosHandler func(chaosApp, *kgo.Client, *kgo.Record)

func withReceipt(a chaosApp, _ *kgo.Client, r *kgo.Record) {
	a.writeReceipt(os.O_APPEND, r.Topic, r.Partition, r.Offset)
}

func withoutReceipt(chaosApp, *kgo.Client, *kgo.Record) {}

func skippingOne(a chaosApp, cl *kgo.Client, r *kgo.Record) {
	if string(r.Value) != "order 300" {
		withReceipt(a, cl, r)
	}
}

func hangingAt(offset int64) chaosHandler {
	return func(a chaosApp, _ *kgo.Client, r *kgo.Record) {
		if r.Offset >= offset {
			<-a.ctx.Done()
		}
	}
}

func consumingWith(handle chaosHandler, opts ...kgo.Opt) func(chaosApp) {
	return func(a chaosApp) {
		for cl := a.connect(append(opts, kgo.ConsumeTopics("orders"))...); a.ctx.Err() == nil; {
			fetches := cl.PollRecords(a.ctx, 10)
			fetches.EachRecord(func(r *kgo.Record) { handle(a, cl, r) })
		}
	}
}

// copyingInTransactions writes its receipts after each commit.
func copyingInTransactions(handle chaosHandler) func(chaosApp) {
	return func(a chaosApp) {
		session, err := kgo.NewGroupTransactSession(kgo.WithContext(a.ctx), kgo.SeedBrokers(a.run.Addrs()...),
			kgo.Dialer(a.dial), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.TransactionalID("copy"),
			kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(100*time.Millisecond))
		if err != nil {
			a.Error(err)
			return
		}
		defer session.Close()
		for sleep.For(a.ctx, time.Second) {
			fetches := session.PollFetches(a.ctx)
			if session.Begin() != nil {
				return
			}
			session.Produce(a.ctx, &kgo.Record{Topic: "invoices", Value: []byte(time.Now().String())}, nil)
			if isCommitted, _ := session.End(a.ctx, kgo.TryCommit); isCommitted {
				fetches.EachRecord(func(r *kgo.Record) { handle(a, nil, r) })
			}
		}
	}
}

func TestChaosJudgesConsumers(t *testing.T) {
	slow.Test(t, "each case runs a cluster through a minute of faults")
	const (
		// checked means that receipts were compared, and that all faults of groups have struck.
		checked     = `^passed .* \[the reaction to outage:`
		stalled     = `^failed \[stalled\]`
		unprocessed = `^failed \[unprocessed\]`
	)
	group, queue, byHand := kgo.ConsumerGroup("billing"), kgo.ShareGroup("jobs"), kgo.DisableAutoCommit()
	atEnd := kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())
	besideAudit := func(handle chaosHandler) func(chaosApp) {
		return func(a chaosApp) {
			go consumingWith(withoutReceipt, kgo.ConsumerGroup("audit"))(a)
			consumingWith(handle, group)(a)
		}
	}
	for name, c := range map[string]struct {
		app  func(chaosApp)
		want string
	}{
		"receipts":         {consumingWith(withReceipt, group), checked},
		"new protocol":     {consumingWith(withReceipt, group, kgo.ServerSideBalancer()), checked},
		"static member":    {consumingWith(withReceipt, group, kgo.InstanceID("one")), checked},
		"queue":            {consumingWith(withReceipt, queue), checked},
		"transactions":     {copyingInTransactions(withReceipt), `^passed .* \[the reaction to`},
		"no receipts":      {consumingWith(withoutReceipt, group), `^passed .*write receipts to`},
		"no group":         {consumingWith(withoutReceipt), `^passed .*not committed them`},
		"never commits":    {consumingWith(withoutReceipt, group, byHand), `^passed .*not committed them`},
		"commits rarely":   {consumingWith(withoutReceipt, group, kgo.AutoCommitInterval(time.Hour)), `^passed`},
		"ambiguous groups": {besideAudit(withReceipt), `^passed .*add the group to each receipt`},
		"starts at the end once": {func(a chaosApp) {
			sleep.For(a.ctx, 5*time.Second)
			consumingWith(withReceipt, group, atEnd)(a)
		}, checked},
		"slow": {consumingWith(func(a chaosApp, _ *kgo.Client, _ *kgo.Record) {
			sleep.For(a.ctx, time.Second)
		}, group), `^passed .*still working`},
		"slow with a large batch": {func(a chaosApp) {
			sleep.For(a.ctx, 10*time.Second)
			for cl := a.connect(group, byHand, kgo.ConsumeTopics("orders")); a.ctx.Err() == nil; {
				sleep.For(a.ctx, time.Duration(cl.PollRecords(a.ctx, 60).NumRecords())*3*time.Second)
				_ = cl.CommitUncommittedOffsets(a.ctx) // a later commit replaces a failed one
			}
		}, `^passed .*still working`},

		"skips a record":         {consumingWith(skippingOne, group), unprocessed},
		"skips a job":            {consumingWith(skippingOne, queue), unprocessed},
		"skips in a transaction": {copyingInTransactions(skippingOne), unprocessed},
		"skips in a named group": {besideAudit(func(a chaosApp, _ *kgo.Client, r *kgo.Record) {
			if r.Offset != 20 {
				a.writeReceipt(os.O_APPEND, r.Topic, r.Partition, r.Offset, "billing")
			}
		}), unprocessed},
		"starts at the end twice": {func(a chaosApp) {
			first := a.connect(group, atEnd, byHand, kgo.ConsumeTopics("orders"))
			first.PollFetches(a.ctx)
			first.Close()
			sleep.For(a.ctx, time.Second)
			consumingWith(withReceipt, group, atEnd)(a)
		}, unprocessed},
		"commits first": {consumingWith(func(a chaosApp, cl *kgo.Client, r *kgo.Record) {
			_ = cl.CommitRecords(a.ctx, r) // a later commit replaces a failed one
			withReceipt(a, cl, r)
		}, group, byHand), unprocessed},
		"hangs at once":         {consumingWith(hangingAt(1), group), stalled},
		"hangs in a queue":      {consumingWith(hangingAt(100), queue), stalled},
		"hangs without a group": {consumingWith(hangingAt(100)), stalled},
		"hangs beside another":  {besideAudit(hangingAt(200)), stalled},
		"pauses a partition": {consumingWith(func(_ chaosApp, cl *kgo.Client, r *kgo.Record) {
			if r.Offset == 100 {
				cl.PauseFetchPartitions(map[string][]int32{"orders": {1}})
			}
		}, group), stalled},
		"ends at a refused commit": {consumingWith(func(a chaosApp, cl *kgo.Client, r *kgo.Record) {
			if err := cl.CommitRecords(a.ctx, r); err != nil && strings.Contains(err.Error(), "UNKNOWN_MEMBER_ID") {
				if !a.run.ExcuseExit(1) || a.run.ExcuseExit(1) {
					a.Error("a refused commit must excuse exactly one exit")
				}
				cl.LeaveGroup()
				<-a.ctx.Done()
			}
		}, group, byHand), stalled},

		"exits":         {func(a chaosApp) { a.connect(kgo.ConsumeTopics("orders")).PollFetches(a.ctx) }, `^inconclusive`},
		"reads nothing": {writingWith(), `^inconclusive .*fetched no record of orders`},
		"overwrites its receipts": {consumingWith(func(a chaosApp, _ *kgo.Client, r *kgo.Record) {
			a.writeReceipt(os.O_TRUNC, r.Topic, r.Partition, r.Offset)
		}, group), `^inconclusive .*open it for appending`},
		"malformed receipts": {consumingWith(func(a chaosApp, _ *kgo.Client, r *kgo.Record) {
			a.writeReceipt(os.O_APPEND, r.Offset)
		}, group), `^inconclusive .*write topic, partition and offset`},
	} {
		runAs(t, name, func(t *testing.T) { wantReport(t, underChaos(t, fedFor(time.Minute, len(name)), c.app), c.want) })
	}
}

func TestChaosWaitsForSlowPrograms(t *testing.T) {
	slow.Test(t, "each case runs a cluster for minutes")
	group := kgo.ConsumerGroup("billing")
	runAs(t, "late consumer", func(t *testing.T) {
		report := underChaos(t, fedFor(20*time.Second, 1), func(a chaosApp) {
			sleep.For(a.ctx, 2*time.Minute)
			consumingWith(skippingOne, group)(a)
		})
		wantReport(t, report, `^failed \[unprocessed\]`)
		if report.RecordsFed > 2*60*20 {
			t.Errorf("%d records were fed, so the feed did not wait for the consumer", report.RecordsFed)
		}
	})
	runAs(t, "late producer", func(t *testing.T) {
		wantReport(t, underChaos(t, fedFor(14*time.Second, 1), func(a chaosApp) {
			go consumingWith(withoutReceipt)(a)
			sleep.For(a.ctx, 6*time.Second)
			writingWith(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))(a)
		}), `^failed \[lost duplicate`)
	})
	// The short run ends during the restart. The long one must go on to the faults of groups.
	for duration, want := range map[time.Duration]string{
		15 * time.Second: `^passed .*the reaction to rebalance`,
		time.Minute:      `^passed .*the reaction to outage:`,
	} {
		runAs(t, fmt.Sprint("restart in ", duration), func(t *testing.T) {
			o, kills, restarted := fedFor(duration, 1), make(chan struct{}), make(chan struct{})
			o.Restart = func(context.Context) {
				kills <- struct{}{}
				<-restarted
			}
			wantReport(t, underChaos(t, o, func(a chaosApp) {
				for sleep.For(a.ctx, 70*time.Second) {
					cl := a.connect(group, kgo.ConsumeTopics("orders"))
					go func() {
						for a.ctx.Err() == nil && !cl.PollFetches(a.ctx).IsClientClosed() {
						}
					}()
					select {
					case <-kills:
						cl.Close()
						a.run.PrepareRestart(a.ctx)
						restarted <- struct{}{}
					case <-a.ctx.Done():
					}
				}
			}), want)
		})
	}
}

// Without --feed and --restart, the command may be a test suite, or a script whose consumer nobody restarts.
func TestChaosTreatsOnlyServicesAsRestartable(t *testing.T) {
	group, byHand := kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit()
	runAs(t, "no severe fault", func(t *testing.T) {
		wantReport(t, underChaos(t, chaos.Options{Duration: 2 * time.Minute}, func(a chaosApp) {
			go writingWith()(a)
			consumingWith(withReceipt, group)(a)
		}), `^passed .*the reaction to rebalance, refused-commit, outage: .*--restart`)
	})
	runAs(t, "no excuse after a probe", func(t *testing.T) {
		wantReport(t, underChaos(t, chaos.Options{Duration: 10 * time.Second}, func(a chaosApp) {
			go writingWith()(a)
			fails := kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) {
				if a.run.ExcuseExit(1) {
					a.Error("the command's failure was excused")
				}
			})
			consumingWith(withoutReceipt, group, byHand, fails)(a)
		}), `exited after the fault expired-sessions`)
	})
}

func TestChaosOutageOutlastsTimeouts(t *testing.T) {
	runAs(t, "patient", func(t *testing.T) {
		app := consumingWith(func(a chaosApp, cl *kgo.Client, r *kgo.Record) {
			if cl.ProduceSync(a.ctx, &kgo.Record{Topic: "invoices", Value: r.Value}).FirstErr() == nil {
				withReceipt(a, cl, r)
			}
		}, kgo.ConsumerGroup("billing"))
		o := fedFor(2*time.Minute, 1)
		o.Required = []string{chaos.RequireFaults, chaos.RequireReceipts}
		wantReport(t, underChaos(t, o, app), `^passed .* \[a crash of the program`)
	})
	runAs(t, "gives up after a minute", func(t *testing.T) {
		wantReport(t, underChaos(t, fedFor(2*time.Minute, 1), func(a chaosApp) {
			cl := a.connect(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
			for err := error(nil); err == nil; {
				poll, cancel := context.WithTimeout(a.ctx, time.Minute)
				for poll.Err() == nil && cl.PollFetches(poll).NumRecords() == 0 {
				}
				err = poll.Err()
				cancel()
			}
			<-a.ctx.Done()
		}), `^failed \[stalled\]`)
	})
}

func TestChaosKeepsAFaultPendingForARareRequest(t *testing.T) {
	slow.Test(t, "each case runs a cluster for minutes")
	for want, timeout := range map[string]time.Duration{`^passed`: time.Hour, `^failed \[never-came-back`: time.Minute} {
		runAs(t, want, func(t *testing.T) {
			o := chaos.Options{Duration: 2 * time.Minute, Restart: func(context.Context) {}}
			o.Required = []string{chaos.RequireFaults}
			wantReport(t, underChaos(t, o, func(a chaosApp) {
				cl := a.connect()
				for n := 0; sleep.For(a.ctx, 25*time.Second); n++ {
					givesUp := time.AfterFunc(timeout, cl.Close)
					cl.ProduceSync(a.ctx, kgo.StringRecord(strconv.Itoa(n)))
					if !givesUp.Stop() {
						<-a.ctx.Done()
					}
				}
			}), want)
		})
	}
}

func TestChaosDemandsTheRequiredChecks(t *testing.T) {
	for check, want := range map[string]string{
		chaos.RequireFaults:   `^inconclusive .*have not struck`,
		chaos.RequireReceipts: `^inconclusive .*group billing has no receipt`,
	} {
		runAs(t, check, func(t *testing.T) {
			o := fedFor(2*time.Second, 1)
			o.Required = []string{check}
			wantReport(t, underChaos(t, o, consumingWith(withoutReceipt, kgo.ConsumerGroup("billing"))), want)
		})
	}
}

func TestChaosJudgesSequences(t *testing.T) {
	for want, sequenceOf := range map[string]func(n int32) int32{
		`^failed \[refused\]`:         func(n int32) int32 { return 2 * n },
		`^failed .*reused-sequence\]`: func(int32) int32 { return 0 },
	} {
		runAs(t, want, func(t *testing.T) {
			wantReport(t, underChaos(t, chaos.Options{}, func(a chaosApp) {
				cl := a.connect(kgo.ClientID("by hand"))
				created, err := kadm.NewClient(cl).CreateTopic(a.ctx, 1, 3, nil, "t")
				if err != nil {
					a.Error(err)
				}
				go a.write(cl, math.MaxInt, strconv.Itoa)
				for n := int32(0); sleep.For(a.ctx, time.Second); n++ {
					producer := &batch.Producer{ID: 7000, Sequence: sequenceOf(n)}
					req := produceOf(t, batch.Options{Producer: producer}, time.Now().UnixMilli(), fmt.Sprint(n))
					req.Topics[0].TopicID = created.ID
					if found, err := kadm.NewClient(cl).ListTopics(a.ctx, "t"); err == nil {
						_, _ = cl.Broker(int(found["t"].Partitions[0].Leader)).Request(a.ctx, req) // the bug
					}
				}
			}), want)
		})
	}
}

func TestChaosAllowsOnlyTheNamedFindings(t *testing.T) {
	runAs(t, "acks=1", func(t *testing.T) {
		app := writingWith(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
		report := underChaos(t, chaos.Options{Allowed: []string{judge.Duplicate}}, app)
		wantReport(t, report, `^failed \[lost\] .*Allowed duplicate`)
	})
}

func TestChaosServesTheRegistry(t *testing.T) {
	runAs(t, "during all faults", func(t *testing.T) {
		wantReport(t, underChaos(t, chaos.Options{}, func(a chaosApp) {
			go writingWith()(a)
			web := http.Client{Transport: &http.Transport{DialContext: a.dial, DisableKeepAlives: true}}
			for n := 0; sleep.For(a.ctx, time.Second/2); n++ {
				url := fmt.Sprintf("%s/subjects/s%d/versions", a.run.RegistryURL, n)
				resp, err := web.Post(url, "application/json", strings.NewReader(`{"schema": "\"string\""}`))
				if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
					a.Errorf("schema %d: %v, %v", n, resp, err)
				}
			}
		}), `^passed`)
	})
}
