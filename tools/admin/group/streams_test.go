package group

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func infos(names ...string) (out []kmsg.TopicInfo) {
	for _, name := range names {
		out = append(out, kmsg.TopicInfo{Topic: name})
	}
	return out
}

func groupOf(state string, parts ...subtopology) *StreamsGroup {
	return &StreamsGroup{StreamsGroupDescribeResponseGroup: &kmsg.StreamsGroupDescribeResponseGroup{Group: "app", State: state,
		Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{Subtopologies: parts}}}
}

func TestProblems(t *testing.T) {
	g := groupOf(NotReady, subtopology{SubtopologyID: "0", SourceTopics: []string{"a", "b"}, RepartitionSinkTopics: []string{"re"}, StateChangelogTopics: infos("b")},
		subtopology{SubtopologyID: "1", RepartitionSourceTopics: infos("re"), StateChangelogTopics: infos("log")})
	for _, c := range []struct {
		counts PartitionCounts
		want   string
	}{
		{PartitionCounts{}, "the source topics a, b are missing"},
		{PartitionCounts{"a": 2, "re": 9}, "the source topic b is missing"},
		{PartitionCounts{"a": 2, "b": 2, "re": 2}, "the internal topic log is missing"},
		{PartitionCounts{"a": 4, "b": 4, "re": 2, "log": 2}, "2 internal topics have the wrong number of partitions: log has 2 and needs 4, re has 2 and needs 4"},
		{PartitionCounts{"a": 4, "b": 4, "log": 2}, "1 internal topic has the wrong number of partitions: log has 2 and needs 4"},
		{PartitionCounts{"a": 4, "b": 2}, "the inputs of subtopology 0 differ in their number of partitions: a has 4, b has 2; the internal topics log, re are missing"},
		{PartitionCounts{"a": 2, "b": 2, "re": 2, "log": 2}, "its topics exist, and show no cause"},
	} {
		var got []string
		for _, p := range g.Problems(c.counts) {
			got = append(got, p.Problem)
		}
		if text := strings.Join(got, "; "); text != c.want {
			t.Errorf("%v:\ngot  %s\nwant %s", c.counts, text, c.want)
		}
	}
	if g.State = "Empty"; len(g.Problems(nil)) > 0 {
		t.Error("an empty group has problems")
	}
}

func TestOnlyOwnTopicsAreDeleted(t *testing.T) {
	g := groupOf("Empty", subtopology{SourceTopics: []string{"app-in-changelog"}, RepartitionSinkTopics: []string{"app-out-repartition"}},
		subtopology{RepartitionSourceTopics: infos("app-k-repartition", "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-07-topic"),
			StateChangelogTopics: infos("app-in-changelog", "app-s-changelog", "app-s-changelog", "app-orders", "apple-s-changelog", "app-v2-s-changelog", "app-v22-changelog", "__consumer_offsets")})
	own, doubtful := g.InternalTopics(Names{"app": true, "ap": true, "app-v2": true})
	if want := []string{"app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-07-topic", "app-k-repartition", "app-s-changelog", "app-v22-changelog"}; !slices.Equal(own, want) {
		t.Errorf("own topics %v, want %v", own, want)
	}
	if want := []string{"__consumer_offsets", "app-orders", "app-v2-s-changelog", "apple-s-changelog"}; !slices.Equal(doubtful, want) {
		t.Errorf("doubtful topics %v, want %v", doubtful, want)
	}
}
