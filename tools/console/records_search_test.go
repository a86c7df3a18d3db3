package console_test

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/produce"
	"github.com/gregorbroker/gregor/tools/console"
	"github.com/gregorbroker/gregor/tools/console/records"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// eventStream is an open search or live tail.
type eventStream struct {
	b    *browser
	resp *http.Response
	in   *bufio.Reader
}

type serverEvent struct {
	HTML, After, Skipped, Note string
	Done                       bool
}

// eventsURL returns the address that the script of a page listens to, or "".
func (p *page) eventsURL() string {
	for _, div := range p.elements("div") {
		if address := attribute(div, "data-events"); address != "" {
			return address
		}
	}
	return ""
}

// listen waits for a free slot.
func (b *browser) listen(path string) *eventStream {
	b.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		resp, err := b.http.Get(b.base + path)
		if err == nil && resp.Header.Get("Content-Type") == "text/event-stream" {
			b.t.Cleanup(func() { resp.Body.Close() })
			return &eventStream{b, resp, bufio.NewReader(resp.Body)}
		}
		if p := b.read(resp, err); p.status != http.StatusTooManyRequests || time.Now().After(deadline) {
			b.t.Fatalf("%s: %d %s", path, p.status, p.text())
		}
	}
}

func (s *eventStream) next() (e serverEvent, _ *page) {
	s.b.t.Helper()
	line, err := s.in.ReadString('\n')
	if err == nil {
		_, err = s.in.Discard(1)
	}
	if err != nil || json.Unmarshal([]byte(strings.TrimPrefix(line, "data: ")), &e) != nil {
		s.b.t.Fatalf("the event %q: %v", line, err)
	}
	return e, s.b.read(&http.Response{StatusCode: http.StatusOK, Request: s.resp.Request, Body: io.NopCloser(strings.NewReader(e.HTML))}, nil)
}

// until returns the first event that satisfies a condition.
func (s *eventStream) until(wanted func(serverEvent, *page) bool) (serverEvent, *page) {
	s.b.t.Helper()
	for deadline := time.Now().Add(10 * patience); time.Now().Before(deadline); {
		if e, p := s.next(); wanted(e, p) {
			return e, p
		}
	}
	s.b.t.Fatal("the event does not come")
	return serverEvent{}, nil
}

func isLastEvent(e serverEvent, _ *page) bool { return e.Done }

// searched returns the result of the search of a page, or the page itself if it has none.
func (b *browser) searched(path string) *page {
	b.t.Helper()
	p := b.records(path)
	if p.eventsURL() != "" {
		_, p = b.listen(p.eventsURL()).until(isLastEvent)
	}
	return p
}

// openProxied starts a console whose connections pass a proxy.
func openProxied(t *testing.T, c *gregortest.Cluster) (*browser, *faultproxy.Proxy) {
	proxy, through := faultproxy.Start(t, c.Addrs()...), connection(t, c, "")
	through.Brokers = proxy.Addrs()
	return openWith(t, console.Options{Connection: through}), proxy
}

func TestRecordStreams(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "search"}, {Name: "tail", Partitions: 2}, {Name: "idle"},
		{Name: "export", Partitions: 2}, {Name: "copy", Partitions: 2}, {Name: "large"}, {Name: "packed"}, {Name: "columns"}, {Name: "escapes"}}}, "")
	for name, test := range map[string]func(*testing.T, *gregortest.Cluster, *kgo.Client){
		"search": testSearch, "columns": testColumns, "escapes": testEscapesOfJSON, "tail": testLiveTail, "slots": testReaderSlots, "export": testExport, "faults": testStreamFaults, "packed": testPackedBatches,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t, c, cl) })
	}
}

func testSearch(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	b := open(t, c, "")
	writeRecords(t, cl, "search",
		kgo.KeyStringRecord("Alpha", `{"id":9007199254740993,"items":[{"n":"a"},{"n":"b]\""}],"a.b":null}`),
		kgo.KeyStringRecord("beta", ` {"id": 9007199254740992, "items": [], "n\u0061me": "Ärger alpha", "total": 1.50e2}`),
		&kgo.Record{Value: []byte(`{"id":1,"id":-0.05,"ok":true}`), Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte("ALPHA")}, {Key: "none"}}},
		kgo.StringRecord(`{"id":1, broken `+markup),
		kgo.StringRecord(strings.Repeat("[", 64<<10-3)+"Needle"),
		kgo.StringRecord(`{"id":"1","by":"M\u00fcller \ud83d\ude00 a\/b","x":"a AND b"}`))
	for _, test := range []struct{ q, by, in, offsets string }{
		{"alpha", "", "", "2 1 0"}, {"alpha", "", "key", "0"}, {"alpha", "", "value", "1"}, {"alpha", "", "headers", "2"}, {"trace=al", "", "", "2"},
		{"äRGER", "", "", "1"}, {"needle", "", "", "4"}, {markup, "", "", "3"}, {"absent", "", "", ""}, {"993", "", "", "0"},
		{"müller 😀 a/b", "", "", "5"}, {`M\u00fcller`, "", "", "5"}, {"M[äü]ller", "regex", "", "5"}, {"alpha AND items", "", "", "1 0"}, {"alpha AND absent", "", "", ""},
		{"items AND total > 1", "json", "", "1"}, {`x == "a AND b" AND id`, "json", "", "5"},
		{"^(Alpha|beta)$", "regex", "key", "1 0"}, {"N.edle$", "regex", "", "4"},
		{"$.id == 9007199254740993", "json", "", "0"}, {"id>9007199254740992", "json", "", "0"}, {"id >= 9007199254740992.0", "json", "", "1 0"},
		{"id == 1", "json", "", "5 2"}, {`id == "1"`, "json", "", "5 2"}, {"id < -0.049", "json", "", "2"}, {"id < -5e-2", "json", "", ""}, {"id < 1e999999999999", "json", "", "5 2 1 0"},
		{"total = 150", "json", "", "1"}, {"id != 9007199254740992", "json", "", "5 2 0"}, {"ok == true", "json", "", "2"}, {`$["a.b"] == null`, "json", "", "0"},
		{`$.items[*].n == "b]\""`, "json", "", "0"}, {"items[0].n == a", "json", "", "0"}, {"items[1].n == 'a'", "json", "", ""}, {"items", "json", "", "1 0"},
		{"name > 'Z'", "json", "", "1"}, {"$[0][0]", "json", "", ""}, {"$.*[1]", "json", "", "0"},
	} {
		p := b.searched(web.URL("/topics/search/records", "q", test.q, "by", test.by, "in", test.in)).has("in 6 records", "(100 %)").lacks("Continue")
		if got := strings.Join(p.recordRows(2), " "); got != test.offsets {
			t.Errorf("%+v finds %q", test, got)
		}
	}
	for _, wrong := range []string{"by=regex&q=(", "by=regex&q=a{1000}b{1000}c{1000}", "by=json&q=a..b", "by=json&q=a==", "by=json&q=a" + strings.Repeat(".a", 16), "by=js&q=1", "in=x&q=1", "q=%ff",
		"q=a" + strings.Repeat("+AND+a", 8), "until=soon", "from=1h&until=2h"} {
		b.get("/topics/search/records?" + wrong).is(http.StatusBadRequest)
	}
	b.searched("/topics/search/records?q=needle&max-time=1ns").has("Stopped at the time limit", "Continue").lacks("100 %")
}

func testLiveTail(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	b := open(t, c, "")
	writeRecords(t, cl, "tail", kgo.StringRecord("earlier 1"))
	address := b.records("/topics/tail/records?live=on").has("--from end --follow").eventsURL()
	all, filtered := b.listen(address), b.listen(b.records("/topics/tail/records?live=on&q=markup").eventsURL())
	isPlaced := func(e serverEvent, p *page) bool { p.hasValues(); return e.After == "1.0" }
	hasRows := func(_ serverEvent, p *page) bool { return p.recordRows(5) != nil }
	all.until(isPlaced)
	filtered.until(isPlaced)
	writeRecords(t, cl, "tail", kgo.StringRecord("other"))
	_, p := all.until(hasRows)
	p.hasValues("other")
	writeRecords(t, cl, "tail", &kgo.Record{Partition: 1, Value: []byte(markup)})
	paused, p := all.until(hasRows)
	p.hasValues(markup)
	if e, p := filtered.until(hasRows); p.hasValues(markup) != nil && e.Note != "" {
		t.Errorf("the note is %q", e.Note)
	}
	all.resp.Body.Close()

	writeRecords(t, cl, "tail", numberedRecords(3000, 2)...)
	resumed := b.listen(address + "?skipped=1000&after=" + paused.After)
	_, p = resumed.until(hasRows)
	p.hasValues(counting(49, 0)...)
	e, p := resumed.until(hasRows)
	if p.hasValues(counting(2999, 2950)...); !strings.Contains(e.Note, "about 3,900 records") {
		t.Errorf("the note is %q", e.Note)
	}
	if _, err := (&kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("tail")}}}).RequestWith(t.Context(), cl); err != nil {
		t.Fatal(err)
	}
	_, p = filtered.until(isLastEvent)
	p.has("does not exist")
}

func testReaderSlots(t *testing.T, c *gregortest.Cluster, _ *kgo.Client) {
	site := web.NewSite(web.Settings{})
	records.Add(site)
	var users []*browser
	for range 4 {
		user := web.NewUser("", connection(t, c, ""))
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { site.Serve(w, r, user) }))
		t.Cleanup(func() { server.CloseClientConnections(); server.Close(); user.Close() })
		users = append(users, &browser{t: t, base: server.URL, http: server.Client()})
	}
	var tail *eventStream
	for _, b := range users[:3] {
		for range 4 {
			tail = b.listen("/topics/idle/records/tail")
		}
		for _, path := range []string{"tail", "search?q=a", "export"} {
			b.get("/topics/idle/records/" + path).is(http.StatusTooManyRequests).has("stop one of them")
		}
	}
	users[3].get("/topics/idle/records/tail").is(http.StatusTooManyRequests).has("this console is reading 12")
	users[0].records("/topics/idle/records").is(http.StatusOK)
	tail.resp.Body.Close()
	users[3].searched("/topics/idle/records?q=a").has("Nothing matches")
}

func testExport(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	b, records := open(t, c, ""), numberedRecords(70, 2)
	for i, value := range [][]byte{[]byte(markup), nil, {}, {0xf8, 0}, []byte(" \ufeff@SUM(1)"), []byte("a,\"b\"\n;c")} {
		records[i].Key, records[i].Value = value, value
	}
	records[0].Headers = []kgo.RecordHeader{{Key: "=h", Value: []byte{0xff}}, {Key: "=h"}}
	writeRecords(t, cl, "export", records...)
	p := b.records("/topics/export/records")
	lines := func(path string) []string {
		_, body := b.download(path)
		return slices.Sorted(strings.Lines(body))
	}
	if page, matches := lines(p.link("JSON lines")), lines(b.searched("/topics/export/records?q=^6.$&by=regex").link("All as JSON lines")); len(page) != 50 || len(matches) != 10 {
		t.Errorf("the page has %d lines, and the search %d", len(page), len(matches))
	}

	_, all := b.download(p.link("All as JSON lines"))
	importer := produce.Command()
	importer.SetArgs([]string{"copy", "--input", "json", "--keep-partitions"})
	importer.SetIn(strings.NewReader(all))
	importer.SetOut(io.Discard)
	if err := importer.ExecuteContext(cli.WithConnection(t.Context(), connection(t, c, ""))); err != nil {
		t.Fatal(err)
	}
	if copied := lines("/topics/copy/records/export"); len(copied) != 70 || !slices.Equal(copied, slices.Sorted(strings.Lines(strings.ReplaceAll(all, `"export"`, `"copy"`)))) {
		t.Errorf("the copy is %q", copied)
	}

	_, body := b.download(p.link("All as CSV"))
	rows, err := csv.NewReader(strings.NewReader(body)).ReadAll()
	if err != nil || len(rows) != 71 {
		t.Fatal(err, body)
	}
	for _, want := range [][]string{
		{"0", "0", "2020-01-01T00:00:00.000Z", "'" + markup, "apostrophe", "'" + markup, "apostrophe", `[{"key":"=h","value":{"base64":"/w=="}},{"key":"=h","value":null}]`},
		{"1", "0", "2020-01-01T00:00:01.000Z", "", "null", "", "null", ""},
		{"0", "1", "2020-01-01T00:00:02.000Z", "", "text", "", "text", ""},
		{"1", "1", "2020-01-01T00:00:03.000Z", "base64:+AA=", "base64", "base64:+AA=", "base64", ""},
		{"0", "2", "2020-01-01T00:00:04.000Z", "' \ufeff@SUM(1)", "apostrophe", "' \ufeff@SUM(1)", "apostrophe", ""},
		{"1", "2", "2020-01-01T00:00:05.000Z", "a,\"b\"\n;c", "text", "a,\"b\"\n;c", "text", ""},
	} {
		if !slices.ContainsFunc(rows, func(row []string) bool { return slices.Equal(row, append(want, "")) }) {
			t.Errorf("the CSV lacks %q", want)
		}
	}
}

// noise returns bytes that cannot be compressed.
func noise(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func testStreamFaults(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	b, proxy := openProxied(t, c)
	for range 4 {
		writeRecords(t, cl, "large", kgo.SliceRecord(noise(200_000)))
	}
	// An export that fails after its first bytes must not end like a whole one.
	proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Skip: 1, Error: kerr.CorruptMessage, Name: "large", Partitions: []int32{0}})
	resp, err := b.http.Get(b.base + "/topics/large/records/export")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err == nil || len(body) == 0 {
		t.Errorf("the export has ended after %d bytes with %v", len(body), err)
	}
	proxy.Reset()
	proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Error: kerr.CorruptMessage})
	b.get("/topics/large/records/export").is(http.StatusBadGateway).has("CORRUPT_MESSAGE")

	proxy.Reset()
	dropped := proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Skip: 1, Times: 1, Drop: true})
	if _, body := b.download("/topics/large/records/export"); strings.Count(body, "\n") != 4 || dropped.Hits() != 1 {
		t.Errorf("%d lines after %d dropped connections", strings.Count(body, "\n"), dropped.Hits())
	}

	// With a pause after each refusal, this change of the leader takes longer than a search would wait.
	proxy.Reset()
	proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Skip: 1, Times: 35, Error: kerr.NotLeaderForPartition, Name: "large",
		Partitions: []int32{0}})
	if _, body := b.download("/topics/large/records/export"); strings.Count(body, "\n") != 4 {
		t.Errorf("%d lines after a slow failover", strings.Count(body, "\n"))
	}

	// The broker is throttled for good, so only the browser can end these searches. Each then frees its slot.
	proxy.Reset()
	proxy.Inject(faultproxy.Fault{Key: kmsg.Fetch, Change: func(req kmsg.Request, resp kmsg.Response) {
		if req.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset > 0 {
			resp.(*kmsg.FetchResponse).Topics, resp.(*kmsg.FetchResponse).ThrottleMillis = nil, 20
		}
	}})
	for range 5 {
		search := b.listen("/topics/large/records/search?q=absent&from=start&max-time=10m")
		_, p := search.next()
		p.has("0 matches in 1 record, 200 KB (25 %)")
		if onward, _ := url.Parse(p.link("Continue")); onward.Query().Get("after") != "1" {
			t.Errorf("a stopped search continues at %v", onward)
		}
		search.resp.Body.Close()
	}
}

// writePacked writes batches that have `size` bytes each, and next to none after compression.
func writePacked(t *testing.T, c *gregortest.Cluster, topic string, partitions, batches, size int) {
	cl := kafkaClient(t, c, "", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.ProducerBatchMaxBytes(100<<20), kgo.BrokerMaxWriteBytes(200<<20), kgo.ProducerLinger(0))
	value := append(bytes.Repeat([]byte("a"), size), "last word"...)
	for i := range batches {
		writeRecords(t, cl, topic, &kgo.Record{Partition: int32(i % partitions), Value: value})
	}
}

func testPackedBatches(t *testing.T, c *gregortest.Cluster, cl *kgo.Client) {
	writePacked(t, c, "packed", 1, 2, 4_300_000)
	// One response has both batches, and the limit applies between them.
	open(t, c, "").searched("/topics/packed/records?q=last+word&from=start&max-bytes=1MB").has("1 match in 1 record, 4.3 MB (50 %)", "Stopped at the limit of 1 MB")

	writeRecords(t, cl, "packed", &kgo.Record{Key: []byte("k"), Headers: make([]kgo.RecordHeader, 100_001)})
	open(t, c, "").await("/topics/packed/records?from=2", "offset 2: a record has more than 100,000 headers")
}

// peakHeap returns by how much the heap, with its garbage, has grown at most while `work` ran.
func peakHeap(work func()) int64 {
	defer debug.SetGCPercent(debug.SetGCPercent(25))
	heap := func() int64 {
		sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(sample)
		return int64(sample[0].Value.Uint64())
	}
	runtime.GC()
	runtime.GC() // empties the pools
	before, done, peak := heap(), make(chan struct{}), make(chan int64)
	go func() {
		for most := before; ; most = max(most, heap()) {
			select {
			case <-done:
				peak <- most
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	func() { defer close(done); work() }()
	return <-peak - before
}

func TestScaleRecords(t *testing.T) {
	slow.Scale(t)
	topics := []gregortest.Topic{{Name: "big", Partitions: 12, Replicas: 1}, {Name: "packed", Partitions: 12, Replicas: 1}, {Name: "wide", Partitions: 1000, Replicas: 1}, {Name: "huge", Replicas: 1}}
	c, err := gregortest.StartCluster(t.Context(), gregortest.ClusterOptions{Nodes: 6, Controllers: 1, Topics: topics, Properties: map[string]string{"log.retention.ms": "-1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	cl := kafkaClient(t, c, "", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for round := range 100 {
		records := numberedRecords(10_000, 12)
		for i, r := range records {
			r.Value = fmt.Appendf(nil, `{"text":"%s","id":%d}`, strings.Repeat("Lorem ipsum ", 81), round*10_000+i)
		}
		writeRecords(t, cl, "big", records...)
	}
	writePacked(t, c, "packed", 12, 34, 30_000_000)
	writePacked(t, c, "huge", 1, 1, 65_000_000)
	writeRecords(t, cl, "wide", numberedRecords(100_000, 1000)...)
	b, progress := open(t, c, ""), regexp.MustCompile(`\d+ match.*?%\)`)
	for _, search := range []string{"big/records?q=:123456}", "big/records?q=:123456}&from=start", "big/records?q=ID%22:123456}", "big/records?by=regex&q=:12345[6]}",
		"big/records?by=json&q=id==123456", "packed/records?q=123456", "wide/records?q=12345"} {
		var p *page
		began := time.Now()
		peak := peakHeap(func() { p = b.searched("/topics/" + search).has("(100 %)").lacks("could not read") })
		t.Logf("%s: %s in %v; the heap grew by %s", search, progress.FindString(p.text()), time.Since(began).Round(time.Millisecond), web.Bytes(peak))
		if strings.HasPrefix(search, "big") {
			p.has("1 match in 1,000,000 records")
			t.Logf("%.0f MB/s", 1004/time.Since(began).Seconds())
		}
		if peak > 256<<20 {
			t.Errorf("%s needs too much memory", search)
		}
	}
	b.get("/topics/huge/records").has("more than 64 MB without compression")
	b.get("/topics/packed/records/export").is(http.StatusBadRequest).has("more than 10 MB")
	began := time.Now()
	newest := b.get("/topics/wide/records").hasValues(counting(99_999, 99_950)...)
	t.Logf("the newest records of 1,000 partitions: %v; the next address has %d bytes", time.Since(began), len(newest.link("Older")))
	newest.click("Older").hasValues(counting(99_949, 99_900)...)
	began = time.Now()
	b.get("/topics/big/records").has("Older")
	t.Logf("the newest records of 1 GB: %v", time.Since(began))
}
