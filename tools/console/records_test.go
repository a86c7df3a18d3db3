package console_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/net/html"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/produce"
	"github.com/gregorbroker/gregor/tools/console"
)

// recordsEpoch is the time from which the records of these tests are stamped.
var recordsEpoch = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

// startRecordsCluster returns a cluster that keeps old records, and a client that writes to the partition of a record.
func startRecordsCluster(t *testing.T, o gregortest.ClusterOptions, user string) (*gregortest.Cluster, *kgo.Client) {
	t.Helper()
	if o.Properties == nil {
		o.Properties = map[string]string{}
	}
	o.Properties["log.retention.ms"] = "-1"
	c := startCluster(t, o)
	return c, kafkaClient(t, c, user, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
}

func writeRecords(t *testing.T, cl *kgo.Client, topic string, records ...*kgo.Record) {
	t.Helper()
	for _, r := range records {
		r.Topic = topic
	}
	if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// numberedRecords returns records with the values 0, 1, … and ascending times, spread over the partitions.
func numberedRecords(n, partitions int) (records []*kgo.Record) {
	for i := range n {
		records = append(records, &kgo.Record{Partition: int32(i % partitions), Value: []byte(strconv.Itoa(i)), Timestamp: recordsEpoch.Add(time.Duration(i) * time.Second)})
	}
	return records
}

// recordRows returns the texts of one column of the table of records: 1 is the partition, and 5 the value.
func (p *page) recordRows(column int) (texts []string) {
	for _, row := range p.elements("tr") {
		if attribute(row, "class") == "record" {
			cells := slices.DeleteFunc(slices.Collect(row.ChildNodes()), func(n *html.Node) bool { return n.Type != html.ElementNode })
			texts = append(texts, textOf(cells[column]))
		}
	}
	return texts
}

func (p *page) hasValues(want ...string) *page {
	p.b.t.Helper()
	if got := p.recordRows(5); !slices.Equal(got, want) {
		p.b.t.Fatalf("%s has the values\n%q instead of\n%q:\n%.2000s", p.url, got, want, p.text())
	}
	return p
}

// counting returns the numbers from first to last, also downward.
func counting(first, last int) (numbers []string) {
	for i := min(first, last); i <= max(first, last); i++ {
		numbers = append(numbers, strconv.Itoa(i))
	}
	if first > last {
		slices.Reverse(numbers)
	}
	return numbers
}

// records gets a page again while a busy machine makes it run into a timeout.
func (b *browser) records(path string) *page {
	b.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		p := b.get(path)
		partial := p.status == http.StatusOK && len(p.missing([]string{"could not read", "time limit"})) < 2
		if !partial && p.status != http.StatusBadGateway || time.Now().After(deadline) {
			return p
		}
	}
}

func (p *page) follow(text string) *page { p.b.t.Helper(); return p.b.records(p.link(text)) }

func (p *page) hasLink(text string) bool {
	return slices.ContainsFunc(p.elements("a"), func(a *html.Node) bool { return textOf(a) == text })
}

func (b *browser) download(path string) (*http.Response, string) {
	b.t.Helper()
	resp, err := b.http.Get(b.base + path)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		b.t.Fatalf("%s: %v, %s:\n%s", path, err, resp.Status, body)
	}
	return resp, string(body)
}

func TestRecordPages(t *testing.T) {
	t.Parallel()
	compact := map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Properties: map[string]string{"log.cleaner.backoff.ms": "20"}, Topics: []gregortest.Topic{
		{Name: "plain", Partitions: 3}, {Name: "disorder", Partitions: 4}, {Name: "txn"}, {Name: "compact", Configs: compact},
		{Name: "truncated", Partitions: 2}, {Name: "content"}, {Name: "typed", Partitions: 11}}}, "")
	for name, test := range map[string]func(*testing.T, *gregortest.Cluster, *kgo.Client){
		"positions": testRecordPositions, "disorder": testRecordsInDisorder, "transactions": testRecordsOfTransactions,
		"compacted": testCompactedRecords, "truncated": testTruncatedRecords, "content": testRecordContent, "produce": testProduceRecord, "no audit log": testAuditLogIsOff,
	} {
		t.Run(name, func(t *testing.T) { test(t, c, cl) })
	}
	if groups, err := kadm.NewClient(cl).ListGroups(t.Context()); err != nil || len(groups) > 0 {
		t.Errorf("groups: %v, %v", groups, err)
	}
}

func testRecordPositions(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	b := open(t, c, "")
	b.records("/topics/plain/records").has("No records", "gregor produce plain")
	writeRecords(t, cl, "plain", numberedRecords(120, 3)...)
	first := b.records("/topics/plain/records").hasValues(counting(119, 70)...).has("gregor consume plain --committed=false --from -50").lacks("Newer")
	writeRecords(t, cl, "plain", &kgo.Record{Value: []byte("120")}) // it must not shift the pages
	last := first.follow("Older").hasValues(counting(69, 20)...).has("--from 2020-01-01T00:00:20Z").follow("Older").hasValues(counting(19, 0)...).lacks("Older")
	last.follow("Newer").hasValues(counting(69, 20)...).follow("Newer").hasValues(counting(119, 70)...).follow("Newer").hasValues("120")

	b.records("/topics/plain/records?from=start").hasValues(counting(0, 49)...).follow("Newer").hasValues(counting(50, 99)...).follow("Older").hasValues(counting(0, 49)...)
	b.records("/topics/plain/records?from=2020-01-01+00:01:55").hasValues(counting(115, 120)...).lacks("Older")
	b.records("/topics/plain/records?partition=1&from=38").hasValues("115", "118").has("--partition 1 --committed=false --from 38 --count 2").follow("39").has("Partition 1, offset 39", "118")
	b.records("/topics/plain/records?from=1000").has("No records here").follow("Older").hasValues(counting(71, 120)...)

	b.get("/topics/missing/records").is(http.StatusNotFound)
	b.get("/topics/plain/records?partition=3").is(http.StatusNotFound).has("from 0 to 2")
	b.records("/topics/plain/records/1/40").is(http.StatusNotFound).has("does not exist yet")
	for _, wrong := range []string{"?from=yesterday", "?partition=-1", "?before=1..2", "?after=-2", "?max-bytes=1TB", "?max-time=1h", "/0/x", "/export?format=xls", "/0/0/raw?part=0"} {
		b.records("/topics/plain/records" + wrong).is(http.StatusBadRequest)
	}
}

// Timestamps that repeat and go backward must not cause gaps or repeats, also when limits end the pages.
func testRecordsInDisorder(t *testing.T, c *gregortest.Cluster, _ *kgo.Client) {
	b, random, records := open(t, c, ""), rand.New(rand.NewPCG(1, 2)), numberedRecords(230, 1)
	var sevens []string
	for _, r := range records {
		r.Key = []byte(strings.Repeat("k", 30)) // a producer compresses only if that saves bytes
		r.Partition, r.Timestamp = min(random.Int32N(5), 2), recordsEpoch.Add(time.Duration(random.IntN(30))*time.Second)
		if strings.Contains(string(r.Value), "7") {
			sevens = append(sevens, string(r.Value))
		}
	}
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	for i, codec := range codecs {
		cl := kafkaClient(t, c, "", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(codec))
		for some := range slices.Chunk(records[46*i:][:46], 23) {
			writeRecords(t, cl, "disorder", some...)
		}
	}
	for _, walk := range []struct {
		query, link string
		want        []string
	}{
		{"", "Older", counting(0, 229)}, {"from=start", "Newer", counting(0, 229)},
		{"max-bytes=1500", "Older", counting(0, 229)}, {"from=start&max-bytes=1500", "Newer", counting(0, 229)},
		{"q=7&max-bytes=1500", "Continue", sevens}, {"q=7&from=start&max-bytes=1500", "Continue", sevens}, {"q=.&by=regex", "Continue", counting(0, 229)},
	} {
		var got []string
		pages := 0
		for path := "/topics/disorder/records?" + walk.query; path != "" && pages < 230; pages++ {
			p := b.searched(path)
			if got, path = append(got, p.recordRows(5)...), ""; p.hasLink(walk.link) {
				path = p.link(walk.link)
			}
		}
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(walk.want))) || pages < 2 {
			t.Errorf("%q: %d pages have %q", walk.query, pages, got)
		}
	}
}

func testRecordsOfTransactions(t *testing.T, c *gregortest.Cluster, _ *kgo.Client) {
	b, cl := open(t, c, ""), kafkaClient(t, c, "", kgo.TransactionalID("writer"), kgo.TransactionTimeout(10*time.Minute), kgo.ProducerLinger(0))
	write := func(records ...*kgo.Record) {
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		writeRecords(t, cl, "txn", records...)
	}
	end := func(how kgo.TransactionEndTry) {
		if err := cl.EndTransaction(t.Context(), how); err != nil {
			t.Fatal(err)
		}
	}
	write(kgo.StringRecord("aborted first"))
	end(kgo.TryAbort)
	write(kgo.StringRecord("kept"))
	end(kgo.TryCommit)
	write(numberedRecords(300, 1)...)
	end(kgo.TryAbort)
	b.await("/topics/txn/records/0/304", "marks the end of a transaction")
	var aborted []string
	for _, value := range counting(299, 250) {
		aborted = append(aborted, "aborted "+value)
	}
	b.records("/topics/txn/records").hasValues(aborted...).follow("303").has("Transaction aborted").click("Send again").has("is aborted")
	b.records("/topics/txn/records/0/2").has("kept").lacks("Transaction")
	b.records("/topics/txn/records?committed=on").hasValues("kept").has("gregor consume").lacks("Older", "--committed")
	write(kgo.StringRecord("open"))
	b.records("/topics/txn/records?from=303").hasValues("aborted 299", "undecided open")
	_, table := b.download("/topics/txn/records/export?format=csv")
	_, lines := b.download("/topics/txn/records/export")
	if strings.Count(table, ",aborted\r\n") != 301 || strings.Count(lines, `"transaction":"aborted"}`) != 301 || !strings.Contains(lines, `"open","transaction":"undecided"`) {
		t.Errorf("the exports are\n%s%s", table, lines)
	}
	var output strings.Builder
	importer := produce.Command()
	importer.SetArgs([]string{"txn", "--input", "json"})
	importer.SetIn(strings.NewReader(strings.SplitAfter(lines, "\n")[0]))
	importer.SetOut(&output)
	importer.SetErr(&output)
	if err := importer.ExecuteContext(cli.WithConnection(t.Context(), connection(t, c, ""))); err == nil || !strings.Contains(output.String(), `is "aborted"`) {
		t.Errorf("the import of an aborted record: %v\n%s", err, &output)
	}
	b.records("/topics/txn/records?committed=on&from=start").hasValues("kept").lacks("Newer")
	if _, body := b.download("/topics/txn/records/export?committed=on"); strings.Count(body, "\n") != 1 || !strings.Contains(body, "kept") {
		t.Errorf("the export is %s", body)
	}
}

func testCompactedRecords(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	b, records := open(t, c, ""), numberedRecords(1001, 1)
	for i, r := range records {
		r.Key = fmt.Append(nil, i == 0, i == 1000)
	}
	writeRecords(t, cl, "compact", records[:1000]...)
	records[1000].Timestamp = time.Now()
	writeRecords(t, cl, "compact", records[1000]) // begins a segment, so that the first can be compacted
	b.await("/topics/compact/records/0/998", "Compaction has removed it")
	b.records("/topics/compact/records").hasValues("1000", "999", "0").lacks("Older")
	b.records("/topics/compact/records?from=5").hasValues("999", "1000").follow("Older").hasValues("0")
}

func testTruncatedRecords(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	b := open(t, c, "")
	writeRecords(t, cl, "truncated", numberedRecords(60, 2)...)
	older := b.records("/topics/truncated/records").link("Older")
	var offsets kadm.Offsets
	offsets.AddOffset("truncated", 0, 30, -1)
	offsets.AddOffset("truncated", 1, 28, -1)
	if deleted, err := kadm.NewClient(cl).DeleteRecords(context.Background(), offsets); err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted)
	}
	b.records("/topics/truncated/records").hasValues("59", "57").lacks("Older")
	b.records("/topics/truncated/records?from=3").hasValues("57", "59")
	b.records("/topics/truncated/records?partition=0").has("No records")
	b.records(older).hasValues().follow("Newer").hasValues("59", "57")
	b.records("/topics/truncated/records/1/3").is(http.StatusNotFound).has("now begins at offset 28")
}

// preformatted returns the exact text of the value on the page of a record.
func (p *page) preformatted() (text string) {
	for n := range p.elements("pre")[0].Descendants() {
		if n.Type == html.TextNode {
			text += n.Data
		}
	}
	return text
}

func testRecordContent(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	b, large, deep := open(t, c, ""), strings.Repeat("ä", 40_000)+"the end", strings.Repeat("[", 5000)+strings.Repeat("]", 5000)
	headers := []kgo.RecordHeader{{Key: "z", Value: []byte("1")}, {Key: markup, Value: []byte(markup)}, {Key: "z"}, {Key: "z", Value: []byte{}}, {Key: "b", Value: []byte{0xff}}}
	writeRecords(t, cl, "content", &kgo.Record{Key: []byte(markup), Value: []byte(markup + "\n\tb\r\u202e"), Headers: headers},
		kgo.StringRecord(`{"z":18446744073709551615,"a":[1.10,{},[]],"z":"\u00e4,<b>:"}`), &kgo.Record{}, &kgo.Record{Key: []byte{}, Value: []byte{}},
		kgo.SliceRecord([]byte{0, 0xff, 'A'}), kgo.StringRecord(large), kgo.StringRecord(deep))
	list := b.records("/topics/content/records?from=start").has(markup, "5 headers", "18446744073709551615").lacks("the end")
	if keys, values := list.recordRows(4)[2:4], list.recordRows(5)[2:5]; !slices.Equal(keys, []string{"null", "empty"}) || !slices.Equal(values, []string{"null", "empty", "binary, 3 B 00 ff 41"}) {
		t.Errorf("keys %q, values %q", keys, values)
	}
	for path, want := range map[string]string{
		"0":         markup + "\n\tb\\r\\u202e",
		"1":         "{\n  \"z\": 18446744073709551615,\n  \"a\": [\n    1.10,\n    {},\n    []\n  ],\n  \"z\": \"ä,<b>:\"\n}",
		"1?as=text": `{"z":18446744073709551615,"a":[1.10,{},[]],"z":"\u00e4,<b>:"}`,
		"4":         "00000000  00 ff 41                                          |..A|\n",
		"4?as=text": `\x00\xffA`,
	} {
		if got := b.records("/topics/content/records/0/" + path).preformatted(); got != want {
			t.Errorf("%s: %q instead of %q", path, got, want)
		}
	}
	b.records("/topics/content/records/0/0").has("Key "+markup, "Headers z 1 "+markup+" "+markup+" z null z empty b binary, 1 B ff")
	if p := b.records("/topics/content/records/0/6").has("only the beginning"); len(p.preformatted()) > 70_000 {
		t.Errorf("the deep value has %d bytes", len(p.preformatted()))
	}
	resp, body := b.download(b.records("/topics/content/records/0/5").lacks("the end", `\x`).link("Download the whole value"))
	if body != large || resp.Header.Get("Content-Type") != "application/octet-stream" || !strings.HasPrefix(resp.Header.Get("Content-Disposition"), "attachment") {
		t.Errorf("the download has %d bytes and %v", len(body), resp.Header)
	}
	if _, body := b.download("/topics/content/records/0/0/raw?part=4"); body != "\xff" {
		t.Errorf("the header is %q", body)
	}
	b.records("/topics/content/records/0/2/raw").is(http.StatusNotFound)
}

func testProduceRecord(t *testing.T, c *gregortest.Cluster, _ *kgo.Client) {
	b := open(t, c, "")
	form := b.records("/topics/typed/records").click("Produce a record")
	form.submit("headers", "a=1\r\nb").is(http.StatusBadRequest).has("line 2")
	form.submit("null", "on", "value", "x").is(http.StatusBadRequest)
	form.submit("value", "\xff").is(http.StatusBadRequest)
	form.submit("partition", "11").has("from 0 to 10").lacks("Equivalent command")
	preview := form.submit("key", markup, "value", " a\r\n"+markup, "partition", "010", "headers", "h=1=2\r\n\r\nh=\r\n").has("| gregor produce typed --input json --partition 10")
	b.records("/topics/typed/records").has("No records")
	preview.confirm()
	form.submit("null", "on", "partition", "10").has("deletes the earlier records").confirm()
	form.submit("partition", "10").confirm()
	form.submit("value", strings.Repeat("x", 1100_000)).is(http.StatusBadRequest).has("max.message.bytes")

	consumer := kafkaClient(t, c, "", kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"typed": {10: kgo.NewOffset().AtStart()}}))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var got []string
	for len(got) < 3 && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			got = append(got, fmt.Sprintf("%v %s|%v %s|%s", r.Key == nil, r.Key, r.Value == nil, r.Value, r.Headers))
		})
	}
	if want := []string{"false " + markup + "|false  a\n" + markup + "|[{h 1=2} {h }]", "true |true |[]", "true |false |[]"}; !slices.Equal(got, want) {
		t.Errorf("the topic has %q instead of %q", got, want)
	}

	readOnly := openWith(t, console.Options{Connection: connection(t, c, ""), ReadOnly: true})
	readOnly.records("/topics/typed/records").has(markup).lacks("Produce a record")
	readOnly.post("/topics/typed/produce", "value", "x").is(http.StatusForbidden)
}

func TestRecordsOfDeadBroker(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Nodes: 2, Controllers: 1, Topics: []gregortest.Topic{{Name: "t", Partitions: 2, Replicas: 1}}}, "")
	b := open(t, c, "")
	writeRecords(t, cl, "t", numberedRecords(4, 2)...)
	dead, err := c.Leader("t", 1)
	if err == nil {
		err = c.Stop(dead)
	}
	if err != nil {
		t.Fatal(err)
	}
	p := b.await("/topics/t/records", "could not read partition 1: topic t has no leader", fmt.Sprint("start broker ", dead), "Export").hasValues("2", "0")
	if _, body := b.download(p.link("JSON lines")); strings.Count(body, "\n") != 2 {
		t.Errorf("the export of the page is %s", body)
	}
}
