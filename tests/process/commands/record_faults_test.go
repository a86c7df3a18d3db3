package commands

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tools/admin/keyhash"
)

func startCompacted(t *testing.T) *proxied {
	t.Helper()
	return startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 7, Configs: map[string]string{"cleanup.policy": "compact"}}}})
}

func twelveKeys(value string) (lines string) {
	for key := range 12 {
		lines += fmt.Sprintf("key%d:%s\n", key, value)
	}
	return lines
}

// Without acknowledgements, only the metadata shows the change, as it does for a new leader.
func TestProduceStopsIfItsTopicIsCreatedAgain(t *testing.T) {
	t.Parallel()
	for _, acks := range []string{"all", "0"} {
		p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t"}}})
		r := p.startCommand("produce t --acks " + acks)
		fmt.Fprintln(r.stdin, "first")
		rig.Until(t, "the first line", func() bool { return p.run("consume t").stdout == "first\n" })
		p.run("topic delete t --execute").want(0, ``, ``)
		p.run("topic create t").want(0, ``, ``)
		rig.Until(t, "the end of the command", func() bool {
			fmt.Fprintln(r.stdin, "later")
			return r.HasEnded()
		})
		outcomeOf(r.Program).want(1, ``, `deleted and created again`)
		p.run("consume t").want(0, `^$`, `^$`)
	}
}

func TestATombstoneReachesAKeyBehindAnOpenTransaction(t *testing.T) {
	t.Parallel()
	p := startCompacted(t)
	txn := p.direct(toNamedPartition, kgo.TransactionalID("w"), kgo.TransactionTimeout(10*time.Minute))
	rig.Must(t, txn.BeginTransaction())
	for i := range 50 {
		key := fmt.Append(nil, "open", i)
		rig.Must(t, txn.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: keyhash.CRC32.Partition(key, 7), Key: key, Value: []byte("v")}).FirstErr())
	}
	p.runWithInput(twelveKeys("old"), "produce t -k : --partitioner crc32").want(0, `12 records`, `^$`)
	p.runWithInput(twelveKeys("NULL"), "produce t -k : --null NULL").want(0, `^t: 12 records written\n$`, `^$`)
	rig.Must(t, txn.EndTransaction(t.Context(), kgo.TryCommit))
	rig.Until(t, "the markers", func() bool { return p.run("consume t").stderr == "" })
	p.run("consume t --latest").want(0, `^(v\n){50}$`, `^$`)
}

func TestATombstoneReachesAKeyThatIsNewerThanTheCommand(t *testing.T) {
	t.Parallel()
	p := startCompacted(t)
	r := p.startCommand("produce t -k : --null NULL")
	fmt.Fprintln(r.stdin, "first:NULL")
	rig.Until(t, "the first tombstone", func() bool { return p.run("consume t").stdout == "\n" })
	p.runWithInput(twelveKeys("old"), "produce t -k : --partitioner crc32").want(0, `12 records`, `^$`)
	rig.Until(t, "the erasure", func() bool {
		fmt.Fprint(r.stdin, twelveKeys("NULL"))
		return p.run("consume t --latest").want(0, ``, ``).stdout == ""
	})
}

func TestATombstoneReachesAValueOfTheSameInput(t *testing.T) {
	t.Parallel()
	p := startCompacted(t)
	p.runWithInput("a:1\ntypo:NULL\na:NULL\n", "produce t -k : --null NULL").want(0, `^t: 3 records written\n$`, `^$`)
	p.run("consume t --latest").want(0, `^$`, `^$`)
}

func TestAKeyDoesNotWaitForTheLeaderOfAnotherPartition(t *testing.T) {
	t.Parallel()
	p := startCompacted(t)
	p.runWithInput(twelveKeys("old"), "produce t -k : --partitioner crc32").want(0, `12 records`, `^$`)
	partition := p.run("consume t --key key1 --format %p").want(0, `^\d$`, `^$`).stdout
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Metadata, Change: func(_ kmsg.Request, resp kmsg.Response) {
		for _, topic := range resp.(*kmsg.MetadataResponse).Topics {
			for i := range topic.Partitions {
				if part := &topic.Partitions[i]; int(part.Partition) == (int(partition[0]-'0')+1)%7 {
					part.Leader, part.ErrorCode = -1, kerr.LeaderNotAvailable.Code
				}
			}
		}
	}})
	p.runWithInput("key1:new\n", "produce t -k :").want(0, `1 record written`, `^$`)
	p.proxy.Reset()
	p.run("consume t --latest --key key1").want(0, `^new\n$`, `^$`)
}

func TestThePauseOfAQuotaDoesNotCountForTheTimeoutOfConsume(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t"}}})
	p.runWithInput(strings.Repeat("x\n", 3), "produce t").want(0, `3 records`, `^$`)
	var fetches atomic.Int32
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Change: func(_ kmsg.Request, resp kmsg.Response) {
		if fetches.Add(1) == 1 {
			fetched := resp.(*kmsg.FetchResponse)
			fetched.ThrottleMillis, fetched.Topics = 4000, nil
		}
	}})
	p.run("consume t --timeout 3s").want(0, `^x\nx\nx\n$`, `^$`)
}
