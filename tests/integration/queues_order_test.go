package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

const orderSetting, perKeySetting = "gregor.share.order", "gregor.share.order.max.records"

func TestOrderByKey(t *testing.T) {
	t.Parallel()
	for name, codec := range map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOrder(t, rig.Options{}, orderSetting, "key", perKeySetting, "10")
				records := orderRecords("a-_hab-_hba")
				records[3].Key, records[8].Key = make([]byte, 300<<10), make([]byte, 300<<10)
				c.Must(c.client(kgo.ProducerBatchCompression(codec)).ProduceSync(c.Ctx, records...).FirstErr())
				c.take("x", 0, 1, 2, 3)
				c.take("y", 5, 6, 9)
				c.nothing("y")
				c.awaitStats(func(s extensions.ShareStats) bool { return s.Blocked == 4 && s.Available == 0 && s.Acquired == 7 })
				c.ack("x", kgo.AckAccept, 2)
				c.ack("x", kgo.AckReject, 3)
				c.take("y", 7, 8)
				c.leave("x")
				c.take("y", 0, 1)
				c.ack("y", kgo.AckAccept, 0)
				c.take("y", 4, 10)
			})
		})
	}
}

// A key is the same in a record that is cut, because it is large, and in one that is not.
func TestOrderComparesTheFirst64KiBOfAKey(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, orderSetting, "key", perKeySetting, "1")
		records := orderRecords("aaa")
		for i, end := range []string{"ax", "ay", "bx"} {
			records[i].Key = append(make([]byte, 64<<10-1), end...)
		}
		records[0].Value = make([]byte, 5<<20)
		c.Must(c.client(kgo.ProducerBatchMaxBytes(6<<20)).ProduceSync(c.Ctx, records...).FirstErr())
		c.take("x", 0, 2)
		c.nothing("y")
		c.ack("x", kgo.AckAccept, 0)
		c.take("x", 1)
	})
}

// A released record waits while its member has later records of the key, and is then the next one.
func TestOrderAfterARelease(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, order := range []string{"key", "partition"} {
			c := startOrder(t, rig.Options{}, orderSetting, order, perKeySetting, "10")
			c.produce("aaaa")
			c.take("x", 0, 1, 2)
			c.nothing("x")
			c.ack("x", kgo.AckRelease, 0)
			c.nothing("y")
			c.ack("x", kgo.AckAccept, 1)
			c.ack("x", kgo.AckRelease, 2)
			c.take("y", 0)
			c.nothing("x")
			c.ack("y", kgo.AckAccept, 0)
			c.take("x", 2)
			c.nothing("x")
			c.ack("x", kgo.AckAccept, 2)
			c.take("x", 3)
		}
	})
}

func TestOrderSurvivesExpiryAndFailover(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3}, orderSetting, "key", perKeySetting, "10", "share.record.lock.duration.ms", "1000")
		c.produce("abab")
		c.take("x", 0)
		c.ConfigureGroup(c.group, "share.record.lock.duration.ms", "60000")
		c.awaitStats(func(s extensions.ShareStats) bool { return s.Acquired == 0 })
		time.Sleep(100 * time.Millisecond) // until the expiry is stored, the other key comes first
		c.take("y", 0)
		c.take("x", 1, 3)
		c.ack("x", kgo.AckAccept, 1)
		c.killLeader()
		c.take("x", 0)
		c.take("y", 3)
		c.nothing("y")
		c.ack("x", kgo.AckAccept, 0)
		c.take("y", 2)
	})
}

func TestOrderIsTurnedOnAndOff(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.produce("aabab")
		c.take("x", 0)
		c.take("y", 1)
		c.ConfigureGroup(c.group, orderSetting, "key")
		c.ack("x", kgo.AckRelease, 0)
		c.take("z", 2)
		c.nothing("z")
		c.ConfigureGroup(c.group, orderSetting, "none")
		c.take("z", 0, 3, 4)
	})
}

// The records of an aborted transaction and its marker block nothing, and neither does a record whose dead letter cannot
// be written.
func TestOrderWithTransactionsAndDeadLetters(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, orderSetting, "key", perKeySetting, "10", "share.isolation.level", "read_committed", "errors.deadletterqueue.topic.name", "dlq.missing")
		cl := c.client(kgo.TransactionalID("t"))
		for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
			c.Must(cl.BeginTransaction())
			c.Must(cl.ProduceSync(c.Ctx, orderRecords("ab")...).FirstErr())
			c.Must(cl.EndTransaction(c.Ctx, end))
		}
		c.Await(func() error { // the last marker is written after the answer, and a member gets 1 and 7 only in one fetch
			stable, err := kadm.NewClient(cl).ListCommittedOffsets(c.Ctx, "jobs")
			if at := stable["jobs"][0].Offset; err == nil && at != 9 {
				err = fmt.Errorf("the last stable offset is %d", at)
			}
			return err
		})
		c.take("x", 0)
		c.take("y", 1, 7) // 2, 5 and 8 are markers
		c.nothing("y")
		c.ack("x", kgo.AckReject, 0)
		c.take("y", 6)
	})
}

func TestOrderOnACompactedTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "20"}, Topics: []rig.Topic{{Name: "jobs", Partitions: 1,
			Configs: map[string]string{"cleanup.policy": "compact", "internal.segment.bytes": "100", "min.cleanable.dirty.ratio": "0"}}}}, orderSetting, "key")
		for _, keys := range []string{"a", "b", "a", "b", "a"} {
			c.produce(keys) // each record has its own segment, and the last one is not compacted
		}
		c.Await(func() error {
			cl := c.client(kgo.ConsumeTopics("jobs"))
			defer cl.Close()
			if first := cl.PollRecords(c.Ctx, 1).Records()[0]; first.Offset != 2 {
				return fmt.Errorf("the first record is %d", first.Offset)
			}
			return nil
		})
		c.take("x", 2)
		c.take("y", 3)
		c.nothing("y")
		c.ack("x", kgo.AckAccept, 2)
		c.take("y", 4)
	})
}

// The records of a slow key are many times the limit of locks. They stop other keys only at the bound.
func TestSlowKeyDoesNotStopOthers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, orderSetting, "key")
		c.produce(strings.Repeat("a", 19_000) + "b" + strings.Repeat("a", 1000) + "c")
		c.take("slow", 0)
		c.mode = 0
		c.take("x", 19_000)
		c.ack("x", kgo.AckAccept, 19_000)
		c.nothing("x")
		c.mode = 1
		c.ack("slow", kgo.AckAccept, 0)
		c.take("slow", 1)
		c.take("x", 20_001)
	})
}

func TestFewKeysAreSpreadOverMembers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, orderSetting, "key", perKeySetting, "10")
		c.nothing("x")
		c.nothing("y")
		c.produce("abcdabcd")
		var got []int64
		c.Await(func() (err error) {
			if got, err = c.exchange("x", 500, time.Second, 0); len(got) == 0 {
				return errors.Join(err, errors.New("no records"))
			}
			return nil
		})
		if !slices.Equal(got, []int64{0, 1, 4, 5}) {
			t.Fatalf("the first member got %v", got)
		}
		c.take("y", 2, 3, 6, 7)
	})
}

// franz-go's members get whole batches, of which they have acquired a part.
func TestClientsProcessEachKeyInOrder(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const total = 5000
		c := startOrder(t, rig.Options{}, orderSetting, "key", perKeySetting, "10", "share.record.lock.duration.ms", "60000")
		rnd, sent := rand.New(rand.NewPCG(1, 1)), map[int]int{}
		var records []*kgo.Record
		for range total {
			k := rnd.IntN(200)
			records = append(records, kgo.KeyStringRecord(strconv.Itoa(k), strconv.Itoa(sent[k])))
			sent[k]++
		}
		c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
		ctx, stop := context.WithCancel(c.Ctx)
		defer stop()
		var mu sync.Mutex
		var members sync.WaitGroup
		next, done := map[string]int{}, 0
		for i := range 4 {
			opts := []kgo.Opt{kgo.ShareGroup(c.group), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(50), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(200 * time.Millisecond)}
			cl := c.client(opts[:len(opts)-i%2]...)
			members.Go(func() {
				for ctx.Err() == nil {
					failed := map[string]bool{}
					cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
						mu.Lock()
						defer mu.Unlock()
						k := string(r.Key)
						if failed[k] = failed[k] || r.DeliveryCount() == 1 && rnd.IntN(20) == 0; failed[k] {
							r.Ack(kgo.AckRelease)
							return
						}
						if string(r.Value) != strconv.Itoa(next[k]) {
							t.Errorf("key %s: got record %s, want %d", k, r.Value, next[k])
							stop()
						}
						next[k]++
						if done++; done == total {
							stop()
						}
					})
				}
			})
		}
		if members.Wait(); done != total {
			t.Fatalf("%d records were processed", done)
		}
	})
}

func TestQueueSettingsInAMixedCluster(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, orderSetting, "key")
		for _, bad := range [][2]string{{orderSetting, "keys"}, {"gregor.share.retry.backoff.ms", "-1"}, {"gregor.share.retry.backoff.ms", "900001"}, {"gregor.share.transactions.enable", "1"}} {
			if err := c.AlterGroup(c.group, bad[0], bad[1]); !errors.Is(err, kerr.InvalidConfig) {
				t.Errorf("%v: %v", bad, err)
			}
		}
		versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(c.Ctx, c.Client)
		c.Must(err)
		cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(c.Ctx, c.Client)
		c.Must(err)
		register := kmsg.NewPtrBrokerRegistrationRequest()
		register.BrokerID, register.ClusterID, register.IncarnationID, register.LogDirs = 7, cluster.ClusterID, [16]byte{1, 6: 0x40}, [][16]byte{{7}}
		for _, f := range versions.SupportedFeatures {
			register.Features = append(register.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.MinVersion, MaxSupportedVersion: f.MaxVersion})
		}
		controller := c.client(kgo.SeedBrokers(c.Addresses(1).Controller)).SeedBrokers()[0]
		registered, err := register.RequestWith(c.Ctx, controller)
		c.Must(err)
		c.Must(kerr.ErrorForCode(registered.ErrorCode))
		if !strings.Contains(c.LogText(), "Broker 7 is Apache Kafka") {
			t.Error("no warning")
		}
		if err := c.AlterGroup(c.group, orderSetting, "partition"); !errors.Is(err, kerr.InvalidConfig) || !strings.Contains(err.Error(), "broker 7") {
			t.Errorf("a setting beside a broker of Kafka: %v", err)
		}
		c.Must(c.AlterGroup(c.group, "share.delivery.count.limit", "3"))
		c.Must(c.AlterGroup(c.group, orderSetting, ""))
		_, err = (&kmsg.UnregisterBrokerRequest{BrokerID: 7}).RequestWith(c.Ctx, controller)
		c.Must(err)
		c.Must(c.AlterGroup(c.group, orderSetting, "partition"))
	})
}

// A claimed record blocks its key until the commit. The member's ACCEPT succeeds at the next leader, as its first request
// for the partition.
func TestOrderWithClaims(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3}, orderSetting, "key", "gregor.share.transactions.enable", "true")
		c.produce("aab")
		c.take("x", 0)
		once := &onceCluster{Rig: c.Rig, jobs: c.topic, version: 5}
		once.CreateTopic("results", map[string]string{"cleanup.policy": "delete"}, []int32{1, 2, 3})
		txn := once.begin("0")
		c.Must(txn.claim())
		c.leave("x")
		c.take("y", 2)
		c.nothing("y")
		txn.end(true)
		c.take("y", 1)
		c.killLeader()
		c.Await(func() error {
			open := kmsg.NewPtrShareFetchRequest()
			open.GroupID, open.MemberID = &c.group, new("x")
			_, err := open.RequestWith(c.Ctx, c.Client.Broker(c.LeaderOf("jobs", 0)))
			if c.epochs["x"] = 1; err == nil {
				_, err = c.exchange("x", 0, 0, kgo.AckAccept, 0)
			}
			return err
		})
		c.take("y", 1, 2)
	})
}

// A response with few of its batches' records has batches of its own, which have all fields of these records.
func TestScatteredRecordsArriveWhole(t *testing.T) {
	t.Parallel() // in real time, because franz-go cannot read zstd in a bubble
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.ZstdCompression()} {
		c := startOrder(t, rig.Options{Properties: map[string]string{"log.retention.ms": "-1"}}, orderSetting, "key", perKeySetting, "10") // the records are from 2001
		records, random := orderRecords("ab"+strings.Repeat("a", 20)+"b"), rand.NewChaCha8([32]byte{})
		for i, r := range records {
			r.Value, r.Timestamp, r.Headers = make([]byte, 1000), time.UnixMilli(int64(1e12-i)), []kgo.RecordHeader{{Key: "h", Value: []byte{byte(i)}}}
			_, _ = random.Read(r.Value[:500]) // it never fails
		}
		c.Must(c.client(kgo.ProducerBatchCompression(codec)).ProduceSync(c.Ctx, records...).FirstErr())
		c.take("x", 0)
		size := &orderBytes{}
		got := c.client(kgo.ShareGroup(c.group), kgo.ConsumeTopics("jobs"), kgo.WithHooks(size)).PollFetches(c.Ctx).Records()
		if len(got) != 2 || size.most.Load() > 3000 {
			t.Fatalf("%d records in %d bytes", len(got), size.most.Load())
		}
		for i, r := range got {
			want := records[1+21*i]
			if r.Offset != want.Offset || !bytes.Equal(r.Value, want.Value) || !r.Timestamp.Equal(want.Timestamp) || r.Headers[0].Value[0] != want.Headers[0].Value[0] {
				t.Errorf("got %+v, want %+v", r, want)
			}
		}
	}
}

// orderBytes has the size of the largest ShareFetch response from one broker.
type orderBytes struct{ most atomic.Int64 }

func (b *orderBytes) OnBrokerRead(_ kgo.BrokerMetadata, key int16, n int, _, _ time.Duration, _ error) {
	if key == kmsg.ShareFetch.Int16() {
		b.most.Store(max(b.most.Load(), int64(n)))
	}
}
