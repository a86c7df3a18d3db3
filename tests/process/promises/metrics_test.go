package promises

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tests/rig/recorded"
)

// metric is what the nodes show of one name.
type metric struct {
	kind, help string
	roles      []string
	labels     map[string][]string // with the values of fixedLabels
}

// fixedLabels are the labels whose values do not depend on the cluster.
var fixedLabels = []string{"quantile", "phase", "state", "result", "protocol", "ack_type", "cause", "work"}

// ofClients stands for all metrics that clients send (KIP-714).
const ofClients = "org_apache_kafka_*"

// ofLinux is the prefix of the metrics that only Linux has.
const ofLinux = "kafka_server_kafkaserver_linux_"

// ofLibrary reports whether a metric comes from the Go client of Prometheus.
func ofLibrary(name string) bool {
	return strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_")
}

func (c *cluster) testMetrics(t *testing.T) {
	c.provokeMetrics(t)
	// The code names each metric in full, at least in its table of meanings. So none can be overlooked here.
	named := append(inMonitor(t, `"((?:gregor|kafka)_\w+)"`), ofClients)
	named = slices.DeleteFunc(named, func(name string) bool { return runtime.GOOS != "linux" && strings.HasPrefix(name, ofLinux) })
	var metrics map[string]*metric
	rig.Await(t, func() error {
		metrics = c.scrape(t)
		for _, name := range named {
			if metrics[name] == nil {
				return fmt.Errorf("no node shows %s: make provokeMetrics cause it", name)
			}
		}
		if len(metrics["kafka_server_snapshotemitter_latestsnapshotgeneratedbytes"].roles) < 2 {
			return fmt.Errorf("a node has written no snapshot")
		}
		return nil
	})
	for _, name := range append(backupMetrics(t), mirrorMetrics(t)...) {
		if !strings.Contains(metricsTemplate, "`"+name+"`") {
			t.Errorf("describe %s in metrics.md.tmpl", name)
		}
	}
	if runtime.GOOS != "linux" {
		return // the page would lack rows
	}
	recorded.Page(t, "metrics.md", "tests/process/promises/metrics.md.tmpl and the help texts in node/monitor", metricsPage(t, metrics))
}

// backupMetrics returns the names of the metrics that no node has, because gregor backup status prints them.
func backupMetrics(t *testing.T) []string {
	program, err := node.Build()
	check(t, err)
	page, _ := outcome(t, program, "backup", "status", "--from", t.TempDir(), "-o", "prometheus")
	return metricNames(t, page)
}

// mirrorMetrics runs a mirror until it has copied a topic, because some series are missing before.
func mirrorMetrics(t *testing.T) []string {
	source, destination := rig.StartOnSockets(t, rig.Options{Topics: []rig.Topic{{Name: "t"}}}), rig.StartOnSockets(t, rig.Options{})
	program, err := node.Build()
	check(t, err)
	p := rig.LaunchCommand(t, exec.Command(program, "mirror", "run", "--source", source.Addr(1), "-b", destination.Addr(1), "--metrics", "127.0.0.1:0"))
	defer p.Kill()
	p.AwaitIn(&p.Stderr, "/metrics\n")
	var page string
	rig.Until(t, "the mirror has copied the topic", func() bool {
		page = rig.GetPage(t, regexp.MustCompile(`http://\S+`).FindString(p.Stderr.String()))
		return strings.Contains(page, `gregor_mirror_lag_seconds{topic="t"}`)
	})
	return metricNames(t, page)
}

func metricNames(t *testing.T, page string) []string {
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(page))
	check(t, err)
	return slices.Collect(maps.Keys(families))
}

// provokeMetrics causes the events without which a metric is missing, as far as fill does not.
func (c *cluster) provokeMetrics(t *testing.T) {
	c.createTieredTopic(t)
	c.validateBatch(t)
	for role := range c.http {
		for _, passwords := range [][]string{{"wrong"}, {password, password}, {password, "wrong"}} {
			conn := c.dial(t, role)
			for _, p := range passwords {
				exchange(t, conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
				exchange(t, conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00node\x00" + p)})
			}
		}
	}
	admin := connect(t, c.broker.Addr())
	c.keepOldLetter(t, admin)
	rejectJob(t, c.broker.Addr(), admin)
	admin.setConfig(kmsg.ConfigResourceTypeClientMetrics, "all", "interval.ms", "100")
	rig.Await(t, func() error { // a client that came earlier would get the default interval of minutes
		if resp, err := kmsg.NewPtrGetTelemetrySubscriptionsRequest().RequestWith(admin.ctx, admin.kgo); err != nil || resp.PushIntervalMillis != 100 {
			return fmt.Errorf("the broker does not have the subscription: %+v, %v", resp, err)
		}
		return nil
	})
	pusher, err := kgo.NewClient(kgo.SeedBrokers(c.broker.Addr()))
	check(t, err)
	t.Cleanup(pusher.Close)
	go func() { // the client pushes only what it has measured since its last push
		for pusher.ProduceSync(t.Context(), &kgo.Record{Topic: "recreated"}).FirstErr() == nil {
			time.Sleep(50 * time.Millisecond)
		}
	}()
	rig.Await(t, func() error {
		if c.scrape(t)[ofClients] == nil {
			return errors.New("no metric of a client has arrived")
		}
		return nil
	})
}

// rejectJob leaves a paused group with a dead letter that nobody has redriven.
func rejectJob(t *testing.T, address string, admin *client) {
	admin.createTopic("failing", 1)
	admin.createTopic("dlq.failing", 1, "errors.deadletterqueue.group.enable=true")
	admin.setConfig(kmsg.ConfigResourceTypeGroupConfig, "rejecters", "share.auto.offset.reset", "earliest")
	admin.setConfig(kmsg.ConfigResourceTypeGroupConfig, "rejecters", "errors.deadletterqueue.topic.name", "dlq.failing")
	check(t, admin.kgo.ProduceSync(admin.ctx, &kgo.Record{Topic: "failing"}).FirstErr())
	worker, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ShareGroup("rejecters"), kgo.ConsumeTopics("failing"))
	check(t, err)
	defer worker.Close()
	worker.PollFetches(admin.ctx).EachRecord(func(job *kgo.Record) { job.Ack(kgo.AckReject) })
	check(t, worker.FlushAcks(admin.ctx))
	admin.setConfig(kmsg.ConfigResourceTypeGroupConfig, "rejecters", "gregor.share.paused", "true")
}

// keepOldLetter makes a dead-letter topic whose only record has exceeded retention.ms.
func (c *cluster) keepOldLetter(t *testing.T, admin *client) {
	old := time.Now().AddDate(0, -1, 0)
	admin.createTopic("old-letters", 1, "errors.deadletterqueue.group.enable=true")
	check(t, admin.kgo.ProduceSync(admin.ctx, &kgo.Record{Topic: "old-letters", Timestamp: old}).FirstErr())
	check(t, os.Chtimes(filepath.Join(c.broker.LogDir(), "old-letters-0", "00000000000000000000.log"), old, old))
}

func (c *cluster) scrape(t *testing.T) map[string]*metric {
	metrics := map[string]*metric{}
	for role, address := range c.http {
		_, page := get(t, address, "/metrics")
		parser := expfmt.NewTextParser(model.LegacyValidation)
		families, err := parser.TextToMetricFamilies(strings.NewReader(page))
		check(t, err)
		for name, f := range families {
			help, _, _ := strings.Cut(f.GetHelp(), "JMX: ")
			if strings.HasPrefix(name, strings.TrimSuffix(ofClients, "*")) {
				name, help = ofClients, "The latest values that clients have sent for a client-metrics subscription, with the labels of the client too."
			}
			if metrics[name] == nil {
				metrics[name] = &metric{kind: strings.ToLower(f.GetType().String()), help: strings.TrimSpace(help), labels: map[string][]string{}}
			}
			m := metrics[name]
			m.roles = insert(m.roles, role)
			for _, series := range f.GetMetric() {
				for _, l := range series.GetLabel() {
					switch label := l.GetName(); {
					case name == ofClients && !strings.HasPrefix(label, "client_"):
					case slices.Contains(fixedLabels, label):
						m.labels[label] = insert(m.labels[label], l.GetValue())
					default:
						m.labels[label] = nil
					}
				}
			}
		}
	}
	return metrics
}

func insert(sorted []string, s string) []string {
	if i, found := slices.BinarySearch(sorted, s); !found {
		return slices.Insert(sorted, i, s)
	}
	return sorted
}

// metricsTemplate is the text of the page. A line {{metrics PATTERN}} stands for a table, and a metric belongs to the
// first table whose pattern matches its name.
//
//go:embed metrics.md.tmpl
var metricsTemplate string

func metricsPage(t *testing.T, metrics map[string]*metric) string {
	tables := regexp.MustCompile(`\{\{metrics (.+)\}\}\n`).FindAllStringSubmatch(metricsTemplate, -1)
	rows := make([]string, len(tables))
	var quantiles, library []string
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		if ofLibrary(name) {
			if !strings.HasPrefix(name, "process_network_") { // only some kernels provide these
				library = append(library, name)
			}
			continue
		}
		m := metrics[name]
		i := slices.IndexFunc(tables, func(table []string) bool { return regexp.MustCompile(table[1]).MatchString(name) })
		if i < 0 || m.help == "" {
			t.Errorf("%s needs a pattern in metrics.md.tmpl, and a help text or a line in node/monitor/meanings.go", name)
			continue
		}
		var labels []string
		for _, label := range slices.Sorted(maps.Keys(m.labels)) {
			text := "`" + label + "`"
			if values := m.labels[label]; label == "quantile" {
				quantiles = values
			} else if values != nil {
				text += " (" + strings.Join(values, ", ") + ")"
			}
			labels = append(labels, text)
		}
		role := m.roles[0]
		if len(m.roles) > 1 {
			role = "both"
		}
		rows[i] += recorded.Row("`"+name+"`", m.kind, strings.Join(labels, ", "), role, recorded.Text(m.help))
	}
	var titles []string
	for _, heading := range regexp.MustCompile(`(?m)^## (.+)`).FindAllStringSubmatch(metricsTemplate, -1) {
		titles = append(titles, heading[1])
	}
	replacements := []string{
		"{{quantiles}}", strings.Join(quantiles, ", "),
		"{{sections}}", recorded.Links(titles...),
		"{{library}}", "`" + strings.Join(library, "`, `") + "`",
	}
	for i, table := range tables {
		replacements = append(replacements, table[0], recorded.Header("metric", "type", "labels", "role", "meaning")+rows[i])
	}
	return strings.NewReplacer(replacements...).Replace(metricsTemplate)
}

func (c *cluster) validateBatch(t *testing.T) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.broker.Addr()))
	check(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"confluent.value.schema.validation": new("true")}, "validated")
	check(t, err)
	t.Cleanup(func() { // doctor reports such a topic in a cluster without a registry
		run(t, "config", "unset", "topic", "validated", "confluent.value.schema.validation", "-b", c.broker.Addr())
	})
	check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "validated"}).FirstErr())
}

func (c *cluster) createTieredTopic(t *testing.T) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.broker.Addr()))
	check(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "tiered")
	check(t, err)
}
