package console_test

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin"
)

// stamped returns n records whose timestamps begin `age` ago.
func stamped(partition int32, value string, n int, age, step time.Duration) (records []*kgo.Record) {
	first := time.Now().Add(-age)
	for i := range n {
		records = append(records, &kgo.Record{Partition: partition, Value: []byte(value), Timestamp: first.Add(time.Duration(i) * step)})
	}
	return records
}

func TestDisorderlyTimestampsHideNoPartition(t *testing.T) {
	t.Parallel()
	const ms, hour = time.Millisecond, time.Hour
	idle, fresh := func() []*kgo.Record { return stamped(1, "idle", 200, 3*hour, ms) }, func(n int) []*kgo.Record { return stamped(0, "fresh", n, time.Minute, ms) }
	late := func(n int) []*kgo.Record { return stamped(0, "late", n, 24*hour, ms) }
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{}, "")
	b := open(t, c, "")
	for name, test := range map[string]struct {
		writes      [][]*kgo.Record
		query, text string
		want        map[string]int
	}{
		"one-late":     {[][]*kgo.Record{idle(), fresh(100), late(1)}, "", "", map[string]int{"fresh": 49, "late": 1}},
		"many-late":    {[][]*kgo.Record{idle(), fresh(100), late(30)}, "", "", map[string]int{"fresh": 20, "late": 30}},
		"late-between": {[][]*kgo.Record{idle(), fresh(100), late(20), fresh(3)}, "", "", map[string]int{"fresh": 30, "late": 20}},
		"search":       {[][]*kgo.Record{idle(), fresh(100), late(30)}, "q=e", "", map[string]int{"fresh": 20, "late": 30}},
		"backfill":     {[][]*kgo.Record{idle(), fresh(100), late(3000)}, "", "older ones in partition 0", map[string]int{"idle": 50}},
		"fast":         {[][]*kgo.Record{stamped(1, "fast", 5, -hour/2, ms), idle(), fresh(100)}, "", "", map[string]int{"fresh": 50}},
		"fast-first":   {[][]*kgo.Record{stamped(1, "fast", 1, 0, ms), idle(), fresh(100)}, "from=start", "", map[string]int{"fast": 1, "idle": 49}},
		"from":         {[][]*kgo.Record{stamped(1, "fast", 1, 0, ms), idle(), fresh(10)}, "from=1h", "", map[string]int{"fast": 1, "fresh": 10}},
		"until":        {[][]*kgo.Record{idle(), fresh(100), late(2)}, "until=5h", "", map[string]int{"late": 2}},
	} {
		_, err := kadm.NewClient(cl).CreateTopic(t.Context(), 20, 1, nil, name)
		succeed(t, err)
		admin.AwaitTopic(t.Context(), cl, name)
		for _, records := range test.writes {
			writeRecords(t, cl, name, records...)
		}
		got := map[string]int{}
		for _, value := range b.searched("/topics/" + name + "/records?" + test.query).has(test.text).recordRows(5) {
			got[value]++
		}
		if !maps.Equal(got, test.want) {
			t.Errorf("%s: the page has %v instead of %v", name, got, test.want)
		}
	}
}

func TestAFastClockDrawsNoOutage(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "past"}, {Name: "future"}}}, "")
	for topic, ahead := range map[string]time.Duration{"past": 20 * time.Minute, "future": time.Hour} {
		records := stamped(0, "", 10*3600, time.Hour, 100*time.Millisecond)
		records[10_000].Timestamp = records[10_000].Timestamp.Add(ahead)
		for i, value := range slices.Collect(slices.Chunk(noise(100*len(records)), 100)) { // too much to read it all
			records[i].Value = value
		}
		for some := range slices.Chunk(records, 100) {
			writeRecords(t, cl, topic, some...)
		}
		points := open(t, c, "").get("/topics/" + topic + "/throughput").lacks("fast clock").elements("title")
		for _, point := range points[:len(points)-3] { // nothing was written while the test ran
			if rate, _ := strconv.ParseFloat(strings.Fields(textOf(point))[0], 64); rate < 9 || rate > 11 {
				t.Errorf("%s: %s", topic, textOf(point))
			}
		}
	}
}
