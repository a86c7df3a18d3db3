package console_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/console"
)

func TestOverviewShowsTheClusterAndItsProblems(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Nodes: 3, Topics: []gregortest.Topic{{Name: "orders", Partitions: 3}},
		NodeProperties: map[int]map[string]string{1: {"broker.rack": markup}, 2: {"broker.rack": "b"}, 3: {"broker.rack": "c"}}})
	b := open(t, c, "")
	b.await("/", "No problems found. Checked: 3 brokers and 3 partitions", "Topics 1", "Under-replicated 0",
		"has a timestamp in the last hour",
		"Broker 1 Running "+c.Addr(1)+" "+markup+" 1 3", "Active controller", "Voter").
		click("Broker 1").has("State Running", "Leads 1 of 3 replicas", "Log directories", "Leader", "Follower").
		click("Configuration").has(markup + " server.properties")
	b.get("/brokers/9").is(http.StatusNotFound)
	b.get("/brokers/-1/config").is(http.StatusNotFound)
	b.get("/nothing").is(http.StatusNotFound)

	if err := c.Kill(3); err != nil {
		t.Fatal(err)
	}
	b.await("/", "broker-fenced", "Under-replicated 3", "Broker 3 Down", "Broker 2 Running")
	if p := b.await("/overview/findings", "1 problem broker 3:", "Effects", "under-replicated"); p.link("broker 3:") != "/brokers/3" {
		t.Error(p.link("broker 3:"))
	}
	b.await("/brokers/3", "State Down", "orders 0 Not in sync –")
	b.await("/topics", "orders 3 under-replicated 3 3 0")
	b.await("/topics/orders", "broker 3 not in sync")

	if err := c.Kill(1, 2); err != nil {
		t.Fatal(err)
	}
	b.await("/", "No broker answers", "nothing listens on port", "no-connection")
}

func TestLabelsShowFindingsAndStandstills(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Nodes: 2, Controllers: 1, Topics: []gregortest.Topic{{Name: "t"}}})
	b := open(t, c, "")
	cl := kafkaClient(t, c, "", kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.SessionTimeout(time.Hour/2))
	rig.Must(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t"}).FirstErr())
	rig.Must(t, cl.CommitRecords(t.Context(), cl.PollFetches(t.Context()).Records()[0]))
	b.await("/groups", "Stable").lacks("No progress")
	rig.Must(t, c.AdvanceClock(time.Minute))
	b.await("/groups", "Stable No progress").click("g").has("No progress")

	rig.Must(t, c.FillDisk(gregortest.Disk{Node: 2, LogDir: 1}))
	b.await("/", "disk-full", "Broker 2 Running, ", "Broker 1 Running "+c.Addr(1))
}

func TestThroughputComesFromTheTimestamps(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "a", Partitions: 3}, {Name: "b"}}})
	var records []*kgo.Record
	now := time.Now()
	add := func(topic string, n int, age time.Duration) {
		for i := range n {
			records = append(records, &kgo.Record{Topic: topic, Key: []byte{byte(i)}, Timestamp: now.Add(-age)})
		}
	}
	add("a", 500, 3*time.Hour)
	add("a", 600, 30*time.Minute)
	add("b", 120, 10*time.Minute)
	if err := kafkaClient(t, c, "").ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b := open(t, c, "")
	b.get("/topics/b").has("120 records in the last hour")
	var rates []string
	for _, title := range b.get("/overview/throughput").has("720 records in the last hour").elements("title") {
		if rate, _, _ := strings.Cut(textOf(title), " "); rate != "0" {
			rates = append(rates, rate)
		}
	}
	if !slices.Equal(rates, []string{"10", "2"}) {
		t.Errorf("the minutes with records have the rates %q", rates)
	}
}

func TestABrokerThatHangsLeavesTheOthersVisible(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Nodes: 2, Controllers: 1, Topics: []gregortest.Topic{{Name: "solo", Partitions: 2, Replicas: 1}}})
	cl := kafkaClient(t, c, "", kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "solo"}, &kgo.Record{Topic: "solo", Partition: 1}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	o := console.Options{Connection: connection(t, c, "")}
	o.Connection.Dialer.Timeout = 1500 * time.Millisecond
	b := openWith(t, o)
	b.await("/topics/solo", "Records 2", "On disk 136 B")
	if err := c.Cut(2, gregortest.Clients); err != nil {
		t.Fatal(err)
	}
	const because = "because broker 2 does not answer"
	cause := c.Addr(2) + ": there is no answer"
	b.await("/overview/throughput", "1 record in the last hour", because)
	b.await("/overview/brokers", "Broker 1 Running", "Broker 2 No answer")
	b.await("/topics/solo", "Records –", "On disk –", cause)
	b.await("/topics", "solo 1 unreachable 2 1 – –")
	b.await("/audit", cause).lacks("No broker sends")
	if err := c.Heal(); err != nil {
		t.Fatal(err)
	}
	b.await("/topics", "solo In sync 2 1 2 136 B")
}

func TestOverviewCountsInternalTopicsSeparately(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t", Partitions: 3}},
		Properties: map[string]string{"offsets.topic.num.partitions": "7"}})
	cl := kafkaClient(t, c, "", kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	rig.Must(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	rig.Must(t, cl.PollFetches(t.Context()).Err()) // the group's coordinator now exists
	open(t, c, "").await("/overview/totals", "Topics 1 plus 1 internal", "Partitions 3 plus 7 internal")
}
