package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// jmxExporter compares the real agent on Apache Kafka with gregor, for the same rule files and load. The two versions
// of the agent treat the endings of names differently.
func (s *suite) jmxExporter() {
	if s.home == "" {
		s.skip("jmx-exporter/", "Apache Kafka could not be fetched", 2)
		return
	}
	for _, version := range []string{"1.0.1", "0.20.0"} {
		s.run("jmx-exporter/"+version, func(t *c) {
			jar, err := apache.JMXExporter(t.cache, version)
			t.check(err)
			ours, theirs := t.exportedPages(t.ours, jar), t.exportedPages(t.home.Light(), jar)
			t.check(errors.Join(sameSeries(theirs["rules.yml"], ours["rules.yml"]),
				sameSeries(theirs["default.yml"], ours["default.yml"]),
				t.explainAbsent(theirs["beans.yml"], ours["beans.yml"])))
		})
	}
}

// exportedPage has the value of each series, by its type, name and labels.
type exportedPage map[string]float64

// exportedPages runs a server with the agent's option, and returns its page for each rule file. So it also tests that
// a changed file is read again.
func (t *c) exportedPages(sw node.Software, jar string) map[string]exportedPage {
	ports, err := node.FreePorts(1)
	t.check(err)
	address, server := fmt.Sprintf("127.0.0.1:%d", ports[0]), sw.Server
	sw.Server = func(config string, overrides ...string) *exec.Cmd {
		cmd, file := server(config, overrides...), filepath.Join(filepath.Dir(config), "rules.yml")
		t.check(os.WriteFile(file, []byte("{}"), 0o644)) // the agent refuses an empty file
		cmd.Env = append(cmd.Environ(), "JAVA_TOOL_OPTIONS=-javaagent:"+jar+"="+address+":"+file)
		return cmd
	}
	srv, err := node.Run(sw, map[string]string{"log.cleaner.backoff.ms": "100"})
	t.check(err)
	defer srv.Close()
	t.writeAndReadOrders(srv.Addr())
	pages := map[string]exportedPage{}
	for i, name := range []string{"beans.yml", "rules.yml", "default.yml"} {
		text, err := os.ReadFile(filepath.Join(t.root, "tests", "interop", "jmx", name))
		t.check(err)
		file, later := filepath.Join(srv.Dir(), "rules.yml"), time.Now().Add(time.Duration(i+1)*time.Minute)
		t.check(errors.Join(os.WriteFile(file, text, 0o644), os.Chtimes(file, later, later)))
		pages[name], err = scrapeExporter(address, srv.Dir())
		t.check(err)
	}
	return pages
}

// writeAndReadOrders causes the same bytes on every server: each record has its own batch.
func (t *c) writeAndReadOrders(address string) {
	const records = 20
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ProducerBatchCompression(kgo.NoCompression()))
	t.check(err)
	defer client.Close()
	admin := kadm.NewClient(client)
	_, err = admin.CreateTopic(ctx, 1, 1, nil, "orders")
	t.check(err)
	for { // until the leader answers, so that no Produce request is repeated
		if ends, err := admin.ListEndOffsets(ctx, "orders"); err == nil && ends.Error() == nil {
			break
		}
		t.check(ctx.Err())
		time.Sleep(100 * time.Millisecond)
	}
	for range records {
		t.check(client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("order")}).FirstErr())
	}
	client.AddConsumeTopics("orders")
	for read := 0; read < records; {
		fetches := client.PollFetches(ctx)
		t.check(fetches.Err())
		read += fetches.NumRecords()
	}
}

// ofTheAgent matches the metrics that do not come from rules.
var ofTheAgent = regexp.MustCompile(`^(jvm|jmx|process)_`)

// scrapeExporter removes the node's folder from the labels, because each node has another one.
func scrapeExporter(address, folder string) (exportedPage, error) {
	resp, err := (&http.Client{Timeout: waitLimit}).Get("http://" + address + "/metrics")
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(resp.Body)
		return nil, fmt.Errorf("%s: %s", resp.Status, text)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	page := exportedPage{}
	for name, f := range families {
		for _, m := range f.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, l.GetName()+"="+strings.ReplaceAll(l.GetValue(), folder, ""))
			}
			if slices.Sort(labels); !ofTheAgent.MatchString(name) {
				key := fmt.Sprintf("%v %s %s", f.GetType(), name, strings.Join(labels, " "))
				page[key] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + m.GetUntyped().GetValue()
			}
		}
	}
	return page, err
}

// dependsOnTime matches the series whose values cannot agree.
var dependsOnTime = regexp.MustCompile(`(?i)rate\b|produce_time`)

func sameSeries(theirs, ours exportedPage) error {
	var errs []error
	if len(theirs) < 20 {
		errs = append(errs, fmt.Errorf("the agent has only %d series", len(theirs)))
	}
	for _, series := range slices.Sorted(maps.Keys(theirs)) {
		if value, ok := ours[series]; !ok {
			errs = append(errs, fmt.Errorf("only Apache Kafka has %s", series))
		} else if value != theirs[series] && !dependsOnTime.MatchString(series) {
			errs = append(errs, fmt.Errorf("%s is %v, and %v in Apache Kafka", series, value, theirs[series]))
		}
	}
	for series := range ours {
		if _, ok := theirs[series]; !ok {
			errs = append(errs, fmt.Errorf("the agent lacks %s", series))
		}
	}
	return errors.Join(errs...)
}

// appearsWithUse matches the beans that Apache Kafka creates only when it first counts something in them.
var appearsWithUse = regexp.MustCompile(`name=(Requests|Errors)PerSec|PerSec, topic=|clientSoftwareName=`)

// explainAbsent checks that gregor has no attribute that Kafka lacks, and that absent.txt explains each missing one.
func (t *c) explainAbsent(theirs, ours exportedPage) error {
	text, err := os.ReadFile(filepath.Join(t.root, "tests", "interop", "jmx", "absent.txt"))
	t.check(err)
	patterns := regexp.MustCompile(`(?m)^[^#\s].*`).FindAllString(string(text), -1)
	explained := regexp.MustCompile(strings.Join(patterns, "|"))
	var errs []error
	for series := range theirs {
		if _, ok := ours[series]; !ok && !explained.MatchString(series) {
			errs = append(errs, fmt.Errorf("absent.txt has no reason for %s", series))
		}
	}
	for series := range ours {
		if _, ok := theirs[series]; !ok && !appearsWithUse.MatchString(series) {
			errs = append(errs, fmt.Errorf("the agent lacks %s", series))
		}
	}
	return errors.Join(errs...)
}
