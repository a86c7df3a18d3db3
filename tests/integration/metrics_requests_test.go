package integration

import (
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// The metrics of requests have the names that dashboards for Apache Kafka use.
func TestMetricsOfRequests(t *testing.T) {
	t.Parallel()
	rig.Simulate(t) // in virtual time, the steps of a request take no time
	b := startBroker(t, "gregor.http.listener=127.0.0.1:0")
	if _, err := b.produce(&kgo.Record{Value: make([]byte, 2000)}); err != nil {
		t.Fatal(err)
	}
	topic := "missing"
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	ask[*kmsg.MetadataResponse](b, req)
	absent := fetchRequest(0)
	absent.Topics[0].Topic = topic
	ask[*kmsg.FetchResponse](b, absent)
	waiting := fetchRequest(1) // no record has this offset, so the request waits for 200 ms
	waiting.MinBytes, waiting.MaxWaitMillis = 1, 200
	ask[*kmsg.FetchResponse](b, waiting)
	// The loop asks again because a request is counted shortly after its response was sent.
	for _, want := range []string{
		`requests_total\{request="Produce"\} 1`, `errors_total\{error="NONE",request="Produce"\} 1`,
		`errors_total\{error="UNKNOWN_TOPIC_OR_PARTITION",request="Fetch"\} 1`, `requests_total\{request="FetchConsumer"\} 2`,
		`totaltimems\{quantile="0.50",request="Produce"\} \d`, `totaltimems\{quantile="0.999",request="Produce"\} \d`,
		`totaltimems_count\{request="Produce"\} 1`, `requestbytes\{quantile="0.99",request="Produce"\} 2\d\d\d`,
		`throttletimems_count\{request="ApiVersions"\} \d`, `requestqueuetimems_count\{request="Produce"\} 1`,
		`localtimems_count\{request="Produce"\} 1`, `remotetimems\{quantile="0.999",request="FetchConsumer"\} \d{3}`,
		`responsequeuetimems_count\{request="Produce"\} 1`, `responsesendtimems_count\{request="Produce"\} 1`,
	} {
		line, text := regexp.MustCompile(`(?m)^kafka_network_requestmetrics_`+want), ""
		if !rig.Within(10*time.Second, func() bool {
			_, text = b.Page("/metrics")
			return line.MatchString(text)
		}) {
			t.Fatalf("/metrics has no %s:\n%s", want, text)
		}
	}
}
