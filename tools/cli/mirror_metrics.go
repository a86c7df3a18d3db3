package cli

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/internal/bearer"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

// mirrorTopicGauges have a series for each topic, unless the value is negative.
var mirrorTopicGauges = []struct {
	name, help string
	value      func(mirror.TopicStatus) float64
	combine    func(a, b float64) float64 // for a page without names
}{
	{"gregor_mirror_lag_records", "Offsets that the source has and the copy does not.",
		func(t mirror.TopicStatus) float64 { return float64(t.LagRecords) }, addFloats},
	{"gregor_mirror_lag_seconds", "Time since the source had nothing that the copy does not have. It is missing during the first copy.",
		func(t mirror.TopicStatus) float64 { return t.LagSeconds }, math.Max},
	{"gregor_mirror_stopped_partitions", "Partitions that are not copied until the operator acts.",
		func(t mirror.TopicStatus) float64 { return float64(t.StoppedPartitions) }, addFloats},
	{"gregor_mirror_skipped_offsets", "Offsets that the source deleted before they were copied.",
		func(t mirror.TopicStatus) float64 { return float64(t.SkippedOffsets) }, addFloats},
}

func addFloats(a, b float64) float64 { return a + b }

// metricsTokenVariable has the token that requests for a mirror's metrics must send.
const metricsTokenVariable = "GREGOR_METRICS_TOKEN"

// mirrorMetricsAccess says what a request for the metrics needs, and what it gets.
type mirrorMetricsAccess struct {
	token       string // "" = requests need none
	namesTopics bool
}

// newMirrorMetricsAccess names the topics of clusters with authentication only to requests with a token.
func newMirrorMetricsAccess(token string, clusters ...mirror.Cluster) mirrorMetricsAccess {
	token = strings.TrimSpace(token)
	return mirrorMetricsAccess{token, token != "" || !slices.ContainsFunc(clusters, hasCredentials)}
}

// hasCredentials reports whether the mirror logs in to a cluster, or has a client certificate for it.
func hasCredentials(c mirror.Cluster) bool {
	s := c.Dialer.Security
	if s == nil {
		return false
	}
	if s.ClientTLS != nil {
		if config := s.ClientTLS(""); len(config.Certificates) > 0 || config.GetClientCertificate != nil {
			return true
		}
	}
	return s.Login != nil
}

var mirrorStates = []string{mirror.Copying, mirror.Stopped, mirror.Switching, mirror.Orphaned, mirror.Blocked,
	mirror.Behind, mirror.OffsetsBehind, mirror.Moved, mirror.Split}

func serveMirrorMetrics(address string, m *mirror.Mirror, access mirrorMetricsAccess) (listening string, stop func(), _ error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return "", nil, err
	}
	routes := http.NewServeMux()
	routes.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if access.token != "" && !bearer.IsIn(r, access.token) {
			bearer.Reject(w, metricsTokenVariable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		writeMirrorMetrics(w, m, access.namesTopics)
	})
	server := &http.Server{Handler: routes, ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 5 * time.Minute}
	go server.Serve(listener) // it ends only with Close
	return listener.Addr().String(), func() { server.Close() }, nil
}

func writeMirrorMetrics(to io.Writer, m *mirror.Mirror, namesTopics bool) {
	w := bufio.NewWriter(to)
	defer w.Flush()
	begin := func(name, kind, help string) { fmt.Fprintf(w, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", name, help, kind) }
	list, counts, escape := m.Status(), map[string]int{}, strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)
	for _, g := range mirrorTopicGauges {
		begin(g.name, "gauge", g.help)
		combined := -1.0
		for _, t := range list {
			if value := g.value(t); value >= 0 && namesTopics {
				fmt.Fprintf(w, "%s{topic=\"%s\"} %v\n", g.name, escape.Replace(t.Topic), value)
			} else if value >= 0 {
				combined = g.combine(max(combined, 0), value)
			}
		}
		if combined >= 0 {
			fmt.Fprintf(w, "%s %v\n", g.name, combined)
		}
	}
	for _, t := range list {
		counts[t.State]++
	}
	begin("gregor_mirror_topics", "gauge", "Topics that this mirror should copy, by state.")
	for _, state := range mirrorStates {
		fmt.Fprintf(w, "gregor_mirror_topics{state=%q} %d\n", state, counts[state])
	}
	begin("gregor_mirror_offsets_age_seconds", "gauge", "Age of the copied offsets of groups and queues, or of this process until it has copied some.")
	if age, copies := m.OffsetsAge(); copies {
		fmt.Fprintf(w, "gregor_mirror_offsets_age_seconds %.3f\n", age.Seconds())
	}
	begin("gregor_mirror_copied_bytes_total", "counter", "Bytes of the batches that this process has written.")
	fmt.Fprintf(w, "gregor_mirror_copied_bytes_total %d\n", m.CopiedBytes())
}
