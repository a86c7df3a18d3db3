package monitor

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// parsePage returns the number of series of each metric. It fails unless Prometheus accepts the text, and the
// series of each metric follow each other.
func parsePage(t *testing.T, text string) map[string]int {
	t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	current, seen := "", map[string]bool{}
	for line := range strings.Lines(text) {
		series := line[:strings.LastIndexByte(line, ' ')]
		if name, ok := strings.CutPrefix(series, "# TYPE "); ok {
			current = name
		} else if line[0] != '#' && (!strings.HasPrefix(line, current) || seen[series]) {
			t.Fatalf("repeated, or among the series of %s: %s", current, line)
		}
		seen[series] = true
	}
	out := map[string]int{}
	for name, f := range families {
		out[name] = len(f.Metric)
	}
	return out
}

// manyGroups returns the lag of groups with long names and three partitions each. It counts the calls of Ends.
func manyGroups(groups int, asked *atomic.Int32) Source {
	prefix := strings.Repeat("g", 1000)
	return Lag(1<<30, func(f func(groupcoord.GroupInfo)) {
		for i := range groups {
			f(groupcoord.GroupInfo{Group: prefix + strconv.Itoa(i), Offsets: []groupcoord.GroupOffset{{Topic: "t"}, {Topic: "t", Partition: 1}, {Topic: "u"}}})
		}
	}, noStarts, func(list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
		asked.Add(1)
		return map[ids.TopicPartition]ids.Offset{list[0]: 1, list[1]: 2, list[2]: 3}
	}, noAges)
}

// A page that does not fit into the buffer has every series once, also of a metric that two sources add to.
func TestLargePageIsComplete(t *testing.T) {
	const groups = 1500
	var asked atomic.Int32
	other := func(p *Page) { p.Own("kafka_consumergroup_lag", "", 1, Label{"consumergroup", "other"}) }
	got := parsePage(t, page(t, other, manyGroups(groups, &asked), Build("1")))
	for name, want := range map[string]int{"kafka_consumergroup_members": groups, "kafka_consumergroup_current_offset": 3 * groups,
		"kafka_consumergroup_lag": 3*groups + 1, "kafka_consumergroup_lag_sum": 2 * groups, "gregor_build_info": 1, "go_goroutines": 1} {
		if got[name] != want {
			t.Errorf("%s has %d series, want %d", name, got[name], want)
		}
	}
	if asked.Load() != 1 {
		t.Errorf("the other brokers were asked %d times", asked.Load())
	}
}

// heapWatcher discards text, and measures the live heap after every 8 MiB.
type heapWatcher struct{ written, peak uint64 }

func (h *heapWatcher) Write(b []byte) (int, error) {
	before := h.written
	if h.written += uint64(len(b)); before == 0 || before>>23 != h.written>>23 {
		h.peak = max(h.peak, liveHeap())
	}
	return len(b), nil
}

func liveHeap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func TestMemoryOfAPageIsBounded(t *testing.T) {
	var h heapWatcher
	before := liveHeap()
	if err := writePage(t.Context(), &h, []Source{manyGroups(10_000, new(atomic.Int32))}); err != nil {
		t.Fatal(err)
	}
	if h.written < 20*maxBuffered || h.peak > before+4*maxBuffered {
		t.Errorf("the heap grew from %d to %d bytes for a page of %d bytes", before, h.peak, h.written)
	}
}

func serve(t *testing.T, sources ...Source) *httptest.Server {
	s := httptest.NewServer(New(Options{Sources: sources, Logger: zap.NewNop()}).http.Handler)
	t.Cleanup(s.Close)
	return s
}

func download(ctx context.Context, s *httptest.Server) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+"/metrics", nil)
	if err != nil {
		return err
	}
	resp, err := s.Client().Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

func TestScrapesRunOneAtATime(t *testing.T) {
	var running atomic.Int32
	var s *httptest.Server
	s = serve(t, func(*Page) {
		if running.Add(1) > 1 {
			t.Error("two scrapes run at once")
		}
		defer running.Add(-1)
		if resp, err := s.Client().Get(s.URL + "/livez"); err != nil || resp.Body.Close() != nil {
			t.Errorf("/livez during a scrape: %v", err)
		}
	})
	var all sync.WaitGroup
	for range 10 {
		all.Go(func() {
			if err := download(t.Context(), s); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

func TestScrapeEndsWhenTheClientLeaves(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	s := serve(t, func(p *Page) { leave(); <-p.ctx.Done() }, func(*Page) { t.Error("a source is called after the client has left") })
	if download(ctx, s) == nil {
		t.Error("the request has succeeded")
	}
}

func TestClientThatDoesNotReadDelaysNoOther(t *testing.T) {
	t.Parallel()
	started := make(chan struct{})
	start := sync.OnceFunc(func() { close(started) })
	s := serve(t, func(*Page) { start() }, manyGroups(5000, new(atomic.Int32)))
	c, err := net.Dial("tcp", s.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fmt.Fprint(c, "GET /metrics HTTP/1.1\r\nHost: node\r\n\r\n")
	<-started
	if err := download(t.Context(), s); err != nil {
		t.Error(err)
	}
}
