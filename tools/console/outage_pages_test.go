package console_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/console"
)

// green returns the texts that a page shows in green.
func (p *page) green() (texts []string) {
	for n := range p.root.Descendants() {
		if slices.Contains(strings.Fields(attribute(n, "class")), "good") {
			texts = append(texts, textOf(n))
		}
	}
	return texts
}

// sectionPages returns the pages in the navigation, and those of a broker, the topic t and the group g.
func (b *browser) sectionPages() []string {
	paths := []string{"/brokers/1", "/brokers/3", "/topics/t", "/topics/t/records", "/topics/t/groups", "/group?name=g", "/group/members?name=g"}
	for _, n := range slices.Collect(b.get("/topics").elements("nav")[0].Descendants()) {
		if path := attribute(n, "href"); path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}

// getAll asks for all pages at once, because each may wait for a broker.
func (b *browser) getAll(paths []string) []*page {
	pages := make([]*page, len(paths))
	var asking sync.WaitGroup
	for i, path := range paths {
		asking.Go(func() { pages[i] = b.get(path) })
	}
	asking.Wait()
	return pages
}

func TestEveryPageNamesAnOutageAndNoneStaysGreen(t *testing.T) {
	t.Parallel()
	// The controller does not notice the death of a broker before the end of the test.
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Nodes: 3, Controllers: 1, Topics: []gregortest.Topic{{Name: "t", Partitions: 3}},
		Properties: map[string]string{"broker.session.timeout.ms": "600000", "gregor.fast.fencing.enable": "false", "offsets.topic.num.partitions": "1"}}, "")
	writeRecords(t, cl, "t", numberedRecords(3, 3)...)
	consumer := kafkaClient(t, c, "", kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	succeed(t, consumer.CommitRecords(t.Context(), consumer.PollFetches(t.Context()).Records()...))
	consumer.Close()
	o := console.Options{Connection: connection(t, c, "")}
	o.Connection.Dialer.Timeout = 10 * time.Second
	b := openWith(t, o)
	paths := b.sectionPages()
	waitUntil(t, "green brokers", func() bool { return slices.Contains(b.get("/").green(), "Running") })

	// The last checks have found nothing, but they precede the outage.
	succeed(t, c.Kill(3))
	if green := b.await("/brokers", "Broker 3 does not answer.").green(); green != nil {
		t.Errorf("the brokers are green by the checks before the outage: %q", green)
	}
	for _, p := range b.getAll(paths) {
		p.has("Broker 3 does not answer.").lacks("No problem", "The cluster works", "In sync 3")
	}

	controller := c.IDs()[slices.IndexFunc(c.IDs(), func(id int) bool { return c.ControllerAddr(id) != "" })]
	succeed(t, c.Kill(controller))
	b.await("/causes", "no controller answers")
	for _, p := range b.getAll(paths) {
		if green := p.has("no controller answers").green(); green != nil {
			t.Errorf("%s is green without a quorum: %q", p.url, green)
		}
	}
}
