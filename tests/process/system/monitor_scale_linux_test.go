package system

import (
	"bufio"
	"bytes"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// peakMemory returns the largest resident size of a process since the last call, in MiB.
func peakMemory(t *testing.T, pid int) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	if err != nil || rest == "" || os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0) != nil {
		t.Skip("the peak memory of a process cannot be measured here")
	}
	kib, _ := strconv.Atoi(strings.Fields(rest)[0])
	return kib >> 10
}

// A page with a million series needs little memory beside that of the groups themselves.
func TestScaleMetricsOfManyGroups(t *testing.T) {
	slow.Scale(t)
	const partitions = 10
	srv := rig.StartNode(t, map[string]string{"gregor.http.listener": "127.0.0.1:0", "offsets.topic.num.partitions": "50", "gregor.metrics.groups.max": "50000"})
	adm, groups := rig.AdminOf(t, srv), 0
	if err := rig.TopicCreated(adm.CreateTopic(rig.Context(t), partitions, 1, nil, "t")); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	for p := range int32(partitions) {
		offsets.AddOffset("t", p, 0, -1)
	}
	for _, want := range []int{20_000, 50_000} {
		commits, ctx := errgroup.WithContext(t.Context())
		for commits.SetLimit(100); groups < want; groups++ {
			name := fmt.Sprint("group-", groups)
			commits.Go(func() error { return adm.CommitAllOffsets(ctx, name, offsets) })
		}
		if err := commits.Wait(); err != nil {
			t.Fatal(err)
		}
		peakMemory(t, srv.PID())
		before := peakMemory(t, srv.PID())
		resp, err := http.Get(rig.HTTPAddress(t, srv) + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		lags := 0
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
			if bytes.HasPrefix(lines.Bytes(), []byte("kafka_consumergroup_lag{")) {
				lags++
			}
		}
		resp.Body.Close()
		peak := peakMemory(t, srv.PID())
		cpu := func() float64 {
			s, _ := strconv.ParseFloat(rig.Metric(t, srv, "process_cpu_seconds_total"), 64)
			return s
		}
		began := cpu()
		took := cpu() - began
		t.Logf("%d groups: %.2f s of CPU per scrape; %d MiB before it, at most %d MiB during it", groups, took, before, peak)
		if lags != groups*partitions || peak > 2*before+32 { // the garbage collector lets the heap double
			t.Errorf("%d series of lag, and %d MiB", lags, peak)
		}
	}
}
