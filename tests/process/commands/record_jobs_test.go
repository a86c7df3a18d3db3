package commands

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

func TestConsumePrintsOnlyCommittedRecordsUnlessAsked(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t"}}})
	txn := p.direct(toNamedPartition, kgo.TransactionalID("w"), kgo.TransactionTimeout(10*time.Minute))
	for hour, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		rig.Must(t, txn.BeginTransaction())
		writeAt(t, txn, "t", 0, hour)
		rig.Must(t, txn.EndTransaction(t.Context(), end))
	}
	rig.Until(t, "the marker", func() bool { return p.run("consume t").stdout == "1\n" })
	p.run("consume t").want(0, `^1\n$`, `^$`)
	rig.Must(t, txn.BeginTransaction())
	writeAt(t, txn, "t", 0, 2)
	writeAt(t, p.direct(toNamedPartition), "t", 0, 3)

	p.run("consume t").want(0, `^1\n$`, `partition 0: an open transaction holds back the records from offset 4 on`)
	p.run("consume t --until 3").want(0, `^1\n$`, `^$`)
	p.run("consume t --committed=false").want(0, `^0\n1\n2\n3\n$`, `2 printed records are not committed`)
	const marked = `^.*"0","transaction":"aborted"\}\n.*"1"\}\n.*"2","transaction":"undecided"\}\n.*"3"\}\n$`
	all := p.run("consume t --committed=false -o json").want(0, marked, `^$`).stdout
	p.run("consume t --committed=false -o json --follow -n 4").want(0, marked, `^$`)
	p.runWithInput(all, "produce t --input json --dry-run").want(1, `2 records`, `line 1: the transaction of the record is "aborted"`)
}

func TestConsumeFindsKeysAndTheirLatestValues(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 3}, {Name: "large", Partitions: 20}}})
	p.runWithInput("ann:1\nanna:2\nAnn:3\nbob:4\nann:5\nbob:NULL\n:6\ncy:NULL\ncy:7\n", "produce t -k : --null NULL")
	p.runWithInput("keyless", "produce t")
	p.run("consume t --key ann").want(0, `^1\n5\n$`, `^$`)
	p.run("consume t --key=").want(0, `^6\n$`, `^$`)
	p.run("consume t --latest").want(0, ``, `leaves out 1 record without a key`).wantWords("2 3 5 6 7")
	p.run("consume t --latest --key bob").want(0, `^$`, `^$`)
	p.run("consume t --latest --filter 1 --filter-in value").want(0, `^$`, ``) // an overwritten value does not match
	p.run("consume t --latest --key ann --format", `%t %k=%v %V\n`).want(0, `^t ann=5 1\n$`, `^$`)
	for _, wrong := range []string{"--latest --follow", "--latest --group g", "--key a --share q", "--format json", "--format %z", "--format %v -o json"} {
		p.run("consume t "+wrong).want(2, `^$`, `^gregor: --`)
	}

	var input strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&input, "%d:%d\n", i%30_000, i)
	}
	p.runWithInput(input.String(), "produce large -k :").want(0, `100000 records`, `^$`)
	latest := strings.Fields(p.run("consume large --latest").want(0, ``, `^$`).stdout)
	for _, value := range latest {
		if len(latest) != 30_000 || len(value) != 5 || value < "70000" {
			t.Fatalf("%d values, among them %s", len(latest), value)
		}
	}
}

func TestLatestAnswersForAKeyThatHasMovedAsTopicCopyDoes(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 2}}})
	cl := p.direct(toNamedPartition)
	began := time.Now()
	for _, r := range []struct {
		partition  int32
		second     time.Duration
		key, value string
	}{
		{0, 1, "changed", "old"}, {1, 2, "changed", "a"},
		{1, 3, "deleted", "old"}, {0, 4, "deleted", ""},
		{1, 5, "returned", ""}, {0, 6, "returned", "b"},
		{1, 7, "replayed", "old"}, {0, 8, "other", "c"}, {0, 0, "replayed", "d"}, // it follows the record at 8
		{0, 9, "tied", "old"}, {1, 9, "tied", "e"},
	} {
		record := &kgo.Record{Topic: "t", Partition: r.partition, Timestamp: began.Add(r.second * time.Second), Key: []byte(r.key)}
		if r.value != "" {
			record.Value = []byte(r.value)
		}
		rig.Must(t, cl.ProduceSync(t.Context(), record).FirstErr())
	}
	p.run("topic copy t merged --partitions 1 --partitioner murmur2 --no-schemas").want(0, ``, ``)
	for _, topic := range []string{"t", "merged"} {
		p.run("consume --latest "+topic).want(0, ``, `^$`).wantWords("a b c d e")
		p.run("consume --latest --key replayed "+topic).want(0, `^d\n$`, `^$`)
	}
	p.run("consume --latest --key changed t merged").want(0, `^a\na\n$`, `^$`)
}

func TestTimesMayBeEpochMilliseconds(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 2}}})
	cl := p.direct(toNamedPartition)
	writeAt(t, cl, "t", 0, 1, 2, 3)
	writeAt(t, cl, "t", 1, 0)
	second := p.run("consume t --partition 0 --from 1 -n 1 --format %d").want(0, `^\d{13}$`, `^$`).stdout
	p.run("consume t --from "+second).want(0, `^2\n3\n$`, `^$`)
	p.run("consume t --partition 0 --from +"+second).want(1, `^$`, `is after its end`)
	p.run("consume t --until "+second[:10]).want(2, `^$`, `if it is a time in seconds, write `+second)
	p.run("topic empty t --before 1,2020-01-01").want(2, `^$`, `write one time`)
	p.run("topic empty t --execute --before "+second).want(0, `t +0 +1 +1 +deleted\nt +1 +1 +1 +deleted`, ``)
	p.run("consume t").want(0, `^2\n3\n$`, `^$`)
}

func TestProduceTakesKeysFromFields(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t"}}})
	p.runWithInput(savedByPowerShell("id;name\n007;\"a\nb\"\n;c\n"), "produce t --input csv --key-field id").want(1, `1 record`, `line 4: the column id is empty`)
	p.runWithInput(`{"user":{"id":8}}`+"\n\n"+`{"id":9}`, "produce t --key-field user.id").want(1, `1 record`, `line 3: the field user.id is missing`)
	p.runWithInput(`{"value": {"id": "x", "n": [1]}, "headers": {"b":"1","a":null}}`, "produce t --input json --key-field id").want(0, `1 record`, `^$`)
	p.run("consume t --format", `%k %v %h\n`).want(0, `^007 \{"id":"007","name":"a\\r\\nb"\} \n8 \{"user":\{"id":8\}\} \nx \{"id":"x","n":\[1\]\} b=1,a=NULL\n$`, `^$`)
}

func TestATombstoneReachesItsKey(t *testing.T) {
	t.Parallel()
	compact := map[string]string{"cleanup.policy": "compact"}
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "crc32", Partitions: 7, Configs: compact}, {Name: "mixed", Partitions: 7, Configs: compact}}})
	withValue := func(value string) (lines string) {
		for key := range 12 {
			lines += fmt.Sprintf("key%d:%s\n", key, value)
		}
		return lines
	}
	const keyed = " -k : --null NULL"
	p.runWithInput(withValue("old"), "produce crc32 --partitioner crc32"+keyed).want(0, `12 records`, `^$`)
	p.runWithInput(withValue("new"), "produce crc32"+keyed).want(0, `12 records`, `^$`)
	p.run("consume crc32 --latest").want(0, `^(new\n){12}$`, `^$`)
	p.runWithInput(withValue("NULL"), "produce crc32"+keyed).want(0, `^crc32: 12 records written\n$`, `^$`)
	p.run("consume crc32 --latest").want(0, `^$`, `^$`)

	for _, partitioner := range []string{"crc32", "murmur2"} {
		p.runWithInput(withValue("old"), "produce mixed --partitioner "+partitioner+keyed).want(0, `12 records`, `^$`)
	}
	p.runWithInput("key1:new\n", "produce mixed"+keyed).want(1, `0 records`, `stopped before line 1: no single partitioner.*--partitioner`)
	p.runWithInput(withValue("NULL"), "produce mixed --partitioner crc32"+keyed).want(0, `12 records`, `^[^\n]*a tombstone may miss its key[^\n]*\n$`)

	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Error: kerr.TopicAuthorizationFailed})
	p.runWithInput("key1:NULL\n", "produce crc32"+keyed).want(1, `0 records`, `stopped before line 1.*needs READ.*--partitioner`)
	p.runWithInput("key1:NULL\n", "produce crc32 --partitioner crc32"+keyed).want(0, `1 record`, `not checked whether crc32 has placed the keys`)
}

// The scripts have worked for months, until somebody has added partitions.
func TestProduceRefusesKeysAfterAddedPartitionsAndItsAdviceWorks(t *testing.T) {
	t.Parallel()
	compact := map[string]string{"cleanup.policy": "compact"}
	p := startProxied(t, rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 3, Configs: compact}}})
	const keyed = "produce t -k : --null NULL"
	p.runWithInput(twelveKeys("old"), keyed).want(0, `12 records`, `^$`)
	_, err := kadm.NewClient(p.direct()).UpdatePartitions(t.Context(), 7, "t")
	rig.Must(t, err)
	rig.Until(t, "the new partitions", func() bool { return p.run("consume t --partition 6").stderr == "" })

	p.runWithInput(twelveKeys("new"), keyed).want(1, `0 records`, `^[^\n]*line 1: [^\n]*added partitions[^\n]*--partitioner[^\n]*\n$`)
	p.runWithInput(twelveKeys("new"), keyed+" --partitioner murmur2").want(0, `12 records`, `^$`)

	p.runWithInput(twelveKeys("NULL"), keyed).want(1, `0 records`, `line 1: .*--partition to each.*gregor consume t --key KEY --format '%p\\n'`)
	for key := range 12 {
		for partition := range strings.FieldsSeq(p.run(fmt.Sprintf("consume t --key key%d --format", key), `%p\n`).stdout) {
			p.runWithInput(fmt.Sprintf("key%d:NULL", key), keyed+" --partition "+partition).want(0, `1 record`, `^$`)
		}
	}
	for partition := range 7 {
		p.run(fmt.Sprint("consume t --latest --partition ", partition)).want(0, `^$`, `^$`)
	}
}

// The proxy replaces the answers of requests that the broker has executed.
func TestProduceWritesEachLineOnceThroughFaults(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "t", Partitions: 5}}})
	var input strings.Builder
	const lines = 60_000
	for i := range lines {
		fmt.Fprintf(&input, "%d:%060d\n", i%7, i)
	}
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Produce, Skip: 2, Times: 5, Error: kerr.RequestTimedOut})
	p.runWithInput(input.String(), "produce t -k : --compression lz4").want(0, `60000 records`, ``)
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Produce, Times: 2, Drop: true})
	p.runWithInput(fmt.Sprintf("0:%060d\n", lines), "produce t -k :").want(0, `1 record`, ``)
	last, printed := map[string]string{}, strings.Fields(p.run("consume t -k :").want(0, ``, `^$`).stdout)
	for _, line := range printed {
		key, value, _ := strings.Cut(line, ":")
		if value <= last[key] || len(printed) != lines+1 {
			t.Fatalf("%s follows %s, among %d records", line, last[key], len(printed))
		}
		last[key] = value
	}

	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Produce, Times: 1, Error: kerr.UnknownProducerID})
	p.runWithInput("x", "produce t").want(0, `1 record written`, `^$`)
	var answers atomic.Int32
	p.proxy.Inject(faultproxy.Fault{Key: kmsg.Produce, Change: func(_ kmsg.Request, resp kmsg.Response) {
		code := map[bool]int16{true: kerr.RequestTimedOut.Code, false: kerr.UnknownProducerID.Code}[answers.Add(1) == 1]
		resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode = code
	}})
	p.runWithInput("x", "produce t").want(1, `0 records written`, `may be missing: line 1\n.*forgotten this producer`)
}
