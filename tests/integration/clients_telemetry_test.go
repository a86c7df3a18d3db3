package integration

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
)

// field encodes a field of a Protocol Buffers message. Its content is the concatenation of parts.
func field(number byte, parts ...[]byte) []byte {
	b := slices.Concat(parts...)
	return append(binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(b))), b...)
}

// clientMetric encodes one metric with one attribute in the format of OpenTelemetry.
func clientMetric(name string, value float64) []byte {
	number := binary.LittleEndian.AppendUint64([]byte{4<<3 | 1}, math.Float64bits(value))
	topic := field(7, field(1, []byte("topic")), field(2, field(1, []byte("t"))))
	return field(1, field(2, field(2, field(1, []byte(name)), field(7, field(1, number, topic)))))
}

// Clients learn which metrics to send, and /metrics shows them.
//
// This test covers the class of Kafka's CVE-2026-111073: compressed client metrics use up the memory.
func TestMetricsOfClients(t *testing.T) {
	t.Parallel()
	rig.Simulate(t) // the web server has a socket
	received := make(chan string, 10)
	var requests atomic.Int32
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		body, _ := io.ReadAll(r.Body)
		received <- r.Header.Get("Authorization") + r.Header.Get("Content-Type") + string(body)
	}))
	defer collector.Close()
	b := startBroker(t, "gregor.http.listener=127.0.0.1:0", "telemetry.max.bytes=10000", "gregor.client.metrics.otlp.url="+collector.URL,
		"gregor.client.metrics.otlp.headers=X-Tenant=a, Authorization=Basic a%2Cb==")
	advertised := func() bool {
		resp, err := b.client("new").Do(context.Background(), kmsg.NewPtrApiVersionsRequest())
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(resp.(*kmsg.ApiVersionsResponse).ApiKeys,
			func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == 71 })
	}
	if advertised() {
		t.Error("clients are told to ask for subscriptions, but there are none")
	}
	req, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeClientMetrics, "s"
	for _, c := range [][2]string{{"metrics", "org.apache.kafka.producer."}, {"interval.ms", "3600000"}, {"match", "client_id=observed"}} {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c[0], Value: &c[1]})
	}
	req.Resources = append(req.Resources, resource)
	if r := ask[*kmsg.IncrementalAlterConfigsResponse](b, req).Resources[0]; r.ErrorCode != 0 {
		t.Fatal(kerr.ErrorForCode(r.ErrorCode))
	}
	if !advertised() {
		t.Error("clients are not told to ask for subscriptions")
	}
	subscribe := func(c *conn.Client) *kmsg.GetTelemetrySubscriptionsResponse {
		resp, err := c.Do(context.Background(), kmsg.NewPtrGetTelemetrySubscriptionsRequest())
		if err != nil {
			t.Fatal(err)
		}
		return resp.(*kmsg.GetTelemetrySubscriptionsResponse)
	}
	push := func(c *conn.Client, s *kmsg.GetTelemetrySubscriptionsResponse, codec int8, data []byte) error {
		req := kmsg.NewPtrPushTelemetryRequest()
		req.ClientInstanceID, req.SubscriptionID, req.CompressionType, req.Metrics = s.ClientInstanceID, s.SubscriptionID, codec, data
		resp, err := c.Do(context.Background(), req)
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(resp.(*kmsg.PushTelemetryResponse).ErrorCode)
	}
	if s := subscribe(b.client("other")); len(s.RequestedMetrics) != 0 || s.ErrorCode != 0 {
		t.Errorf("another client has a subscription: %+v", s)
	}
	c := b.client("observed")
	s := subscribe(c)
	if s.ErrorCode != 0 || s.PushIntervalMillis != 300_000 || len(s.RequestedMetrics) != 1 || s.TelemetryMaxBytes != 10_000 {
		t.Fatalf("%+v", s)
	}
	if err := push(c, s, 0, clientMetric("org.apache.kafka.producer.record.error.total", 7.5)); err != nil {
		t.Error(err)
	}
	if _, text := b.Page("/metrics"); !strings.Contains(text, `org_apache_kafka_producer_record_error_total{client_id="observed",client_instance_id=`) || !strings.Contains(text, `topic="t"} 7.5`) {
		t.Error("/metrics does not have the client's metric")
	}
	select {
	case message := <-received:
		for _, want := range []string{"Basic a,b==", "application/x-protobuf", "org.apache.kafka.producer.record.error.total", "client_id\x12\x0a\x0a\x08observed"} {
			if !strings.Contains(message, want) {
				t.Errorf("the collector got %q without %q", message, want)
			}
		}
	case <-time.After(30 * time.Second):
		t.Error("the collector got nothing")
	}
	if err := push(c, s, 0, nil); err != kerr.ThrottlingQuotaExceeded {
		t.Errorf("metrics that come too early: %v", err)
	}
	var bomb bytes.Buffer
	w := gzip.NewWriter(&bomb)
	w.Write(make([]byte, 1<<20))
	w.Close()
	for _, x := range []struct {
		codec int8
		data  []byte
		want  error
	}{{1, bomb.Bytes(), kerr.TelemetryTooLarge}, {0, make([]byte, 10_001), kerr.TelemetryTooLarge}, {0, []byte("text"), kerr.InvalidRecord}, {9, nil, kerr.UnsupportedCompressionType}} {
		if err := push(c, subscribe(c), x.codec, x.data); err != x.want {
			t.Errorf("%d bytes with codec %d: %v, want %v", len(x.data), x.codec, err, x.want)
		}
	}
}
