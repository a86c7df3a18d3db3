package commands

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// writeAt writes a record for each hour of 2020-01-01, with that hour as its value.
func writeAt(t *testing.T, cl *kgo.Client, topic string, partition int32, hours ...int) {
	t.Helper()
	for _, hour := range hours {
		r := &kgo.Record{Topic: topic, Partition: partition, Value: fmt.Append(nil, hour), Timestamp: time.Date(2020, 1, 1, hour, 0, 0, 0, time.UTC)}
		rig.Must(t, cl.ProduceSync(t.Context(), r).FirstErr())
	}
}

func TestConsumeEndsWhereFromWouldBegin(t *testing.T) {
	t.Parallel()
	compact := map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
	p := startProxied(t, rig.Options{Nodes: 3, Properties: map[string]string{"log.retention.ms": "-1", "log.cleaner.backoff.ms": "20"},
		Topics: []rig.Topic{{Name: "t", Partitions: 3}, {Name: "txn"}, {Name: "compact", Configs: compact}}})
	cl := p.direct(toNamedPartition)
	writeAt(t, cl, "t", 0, 1, 2, 6, 3, 7) // 3 is late
	writeAt(t, cl, "t", 1, 0)             // it is idle since, and partition 2 is empty
	for until, want := range map[string]string{
		"start": "", "0": "", "2": "0 1 2", "99": "0 1 2 3 6 7", "-0": "0 1 2 3 6 7", "-2": "1 2 6", "-99": "", "latest": "0 1 2 3 6 7", "15m": "0 1 2 3 6 7",
		"2019-01-01": "", "2020-01-01T02:00": "0 1", "2020-01-01T05:00": "0 1 2", "2200-01-01": "0 1 2 3 6 7",
		"-1 --from -3": "3 6", "2020-01-01T07:00 --from 2020-01-01T02:00": "2 3 6", "1 --from end": "", "4 -n 1 --partition 0": "1",
	} {
		p.run("consume t --until "+until).want(0, ``, `^$`).wantWords(want)
	}
	p.run("consume t --from 2020-01-01T05:00").want(0, ``, `^$`).wantWords("3 6 7")
	p.run("consume t --group g --until 2020-01-01T05:00").want(0, ``, ``).wantWords("0 1 2")
	p.run("consume t --group g --until 1").want(0, `^$`, `^$`)
	p.run("consume t --group g").want(0, ``, `^$`).wantWords("3 6 7")
	for _, wrong := range []string{"soon", "1 --from 2", "2h --from 1h", "-3 --from -2", "1 --follow", "1 --share q"} {
		p.run("consume t --until "+wrong).want(2, `^$`, `--until`)
	}

	txn := p.direct(toNamedPartition, kgo.TransactionalID("w"), kgo.TransactionTimeout(10*time.Minute))
	for hour, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} { // a marker follows each record
		rig.Must(t, txn.BeginTransaction())
		writeAt(t, txn, "txn", 0, hour)
		rig.Must(t, txn.EndTransaction(t.Context(), end))
	}
	rig.Must(t, txn.BeginTransaction())
	writeAt(t, txn, "txn", 0, 3)
	for until, want := range map[string]string{"2": "0", "4 --committed=false": "0 1", "4": "0", "-1 --committed=false": "0 1 2", "-1": "0", "7": "0 2", "2200-01-01": "0 2"} {
		p.run("consume txn --until "+until).want(0, ``, ``).wantWords(want)
	}

	for i, key := range strings.Fields("a b b b b c") {
		r := &kgo.Record{Topic: "compact", Key: []byte(key), Value: fmt.Append(nil, i), Timestamp: time.Now().Add(time.Duration(i-10) * time.Minute)}
		rig.Must(t, cl.ProduceSync(t.Context(), r).FirstErr())
	}
	rig.Until(t, "the compaction", func() bool { return p.run("consume compact").stdout == "0\n4\n5\n" })
	for until, want := range map[string]string{"3": "0", "3 --from 1": "", "5": "0 4", "-2": "0"} {
		p.run("consume compact --until "+until).want(0, ``, `^$`).wantWords(want)
	}
}

func TestConsumeFiltersLikeTheConsole(t *testing.T) {
	t.Parallel()
	const records, partitions = 100_000, 30
	p := startProxied(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "t"}, {Name: "large", Partitions: partitions}},
		Properties: map[string]string{"group.initial.rebalance.delay.ms": "0"}})
	cl := p.direct(toNamedPartition)
	rig.Must(t, cl.ProduceSync(t.Context(),
		&kgo.Record{Topic: "t", Key: []byte("paid"), Value: []byte(`{"n":0}`)},
		&kgo.Record{Topic: "t", Value: []byte(`{"n":1,"city":"K\u00f6ln","state":"PAID"}`)},
		&kgo.Record{Topic: "t", Headers: []kgo.RecordHeader{{Key: "none"}, {Key: "state", Value: []byte("paid")}}},
		&kgo.Record{Topic: "t", Value: []byte(`{"n":3}`)}).FirstErr())
	for _, c := range []struct{ flags, query, want string }{
		{"", "paid", `^\{"n":0\}\n\{"n":1.*\n\n$`},
		{"", "paid AND köln", `^\{"n":1,"city":"K\\u00f6ln".*\n$`},
		{"--filter-in key -k :", "paid", `^paid:\{"n":0\}\n$`},
		{"--filter-in headers -o json", "state=paid", `^\{.*"offset":2,.*\n$`},
		{"--filter-as regex", `:[03]\}$`, `^\{"n":0\}\n\{"n":3\}\n$`},
		{"--filter-as json -n 1", "$.n >= 1", `^\{"n":1.*\n$`},
		{"--filter-as json --follow -n 2", "$.n >= 1", `^\{"n":1.*\n\{"n":3\}\n$`},
		{"", "absent", `^$`},
	} {
		p.run("consume t "+c.flags+" --filter", c.query).want(0, c.want, `^$`)
	}
	for _, wrong := range []string{"--filter=", "--filter-as json", "--filter ( --filter-as regex", "--filter a --filter-as js", "--filter a --filter-in body", "--filter a --share q"} {
		p.run("consume t "+wrong).want(2, `^$`, `^gregor: .*--filter`)
	}
	for group, flags := range map[string]string{"alone": "", "member": "--follow"} { // they commit up to the last match, and no further
		p.run("consume t --filter Köln -n 1 --group "+group+" "+flags).want(0, `^\{"n":1.*\n$`, ``)
		p.run("consume t --group "+group).want(0, `^\n\{"n":3\}\n$`, `^$`)
	}

	var many []*kgo.Record
	for i := range records {
		many = append(many, &kgo.Record{Topic: "large", Partition: int32(i % partitions), Value: fmt.Appendf(nil, `{"n":%d}`, i)})
	}
	rig.Must(t, cl.ProduceSync(t.Context(), many...).FirstErr())
	p.run("consume large --filter-as json --filter n>=99998 --group all").want(0, ``, ``).wantWords(`{"n":99998} {"n":99999}`)
	p.run("group list").want(0, `\nall .* 0\n`, `^$`)
	if got := strings.Count(p.run("consume large --until -1000").want(0, ``, `^$`).stdout, "\n"); got != records-1000*partitions {
		t.Errorf("--until -1000 prints %d records", got)
	}
}

func TestLagCountsPartitionsWithoutAnOffset(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "t", Partitions: 3}}})
	cl := p.direct(toNamedPartition)
	writeValues(t, cl, "t", 0, "a", "b")
	writeValues(t, cl, "t", 1, slices.Repeat([]string{"c"}, 5)...)
	rig.Await(t, func() error {
		return kadm.NewClient(cl).CommitAllOffsets(t.Context(), "g", kadm.Offsets{"t": {0: {At: 1, LeaderEpoch: -1}}})
	})
	p.run("group list").want(0, `Empty +6\n$`, `^$`)
	p.run("group list -o json").want(0, `"lag":6,"uncommitted":5`, `^$`)
	p.run("group describe g").want(0, ` 6\n\nTOPIC.*\nt +0 +1 +2 +1 +-\nt +1 +- +5 +5 +-\n\nLAG IN TIME .*\n\d.* t-\d +`, `^$`)
	p.run("kafka-consumer-groups.sh --describe --group g").want(0, `CLIENT-ID *\ng +t +0 +1 +2 +1 [- ]*\n*$`, ``)
}

func TestJSONFilterNamesTheMissingDecode(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 1, Topics: []rig.Topic{{Name: "avro", Partitions: 1}, {Name: "plain", Partitions: 1}}})
	p.runWithInput("\x00\x00\x00\x00\x01\x02\n\x00\x00\x00\x00\x01\x04\n", "produce avro").want(0, ``, ``)
	p.runWithInput(`{"n":2}`, "produce plain").want(0, ``, ``)
	p.run("consume avro --filter $.n==1 --filter-as json").want(0, `^$`, `^gregor: the record at offset 0 .* add --decode [^\n]*\n$`)
	p.run("consume plain --filter $.n==1 --filter-as json").want(0, `^$`, `^$`)
}
