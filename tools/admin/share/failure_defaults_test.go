package share

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
)

func TestEachQueueGetsItsOwnLegalLetterTopic(t *testing.T) {
	long := strings.Repeat("x", 248)
	topics := []string{"shop.a", "shop.a.b", "shop.a.dlq", "shop.a.dlq.b", "shop." + long[5:]}
	groups := []string{"c", "b.c", "b c", "b-c", "b/c", "dlq.c", "b.dlq.c", "c.redriven", "redriven", "队列", "队", long + "1", long + "2"}
	for _, prefix := range []string{"", "dlq."} {
		owners := map[string]string{}
		for _, topic := range topics {
			for _, group := range groups {
				letters := defaultLetterTopic(prefix, topic, group)
				for _, name := range []string{letters, letters + NotesSuffix} {
					if err := configs.CheckLetterTopicName(name, prefix+"shop."); err != nil || owners[name] != "" {
						t.Errorf("%s of %s gets %s: error %v, other owner %q", group, topic, name, err, owners[name])
					}
					owners[name] = group + " of " + topic
				}
			}
		}
	}
}

func TestFailureDefaultsFitTheCluster(t *testing.T) {
	for _, c := range []struct {
		support                Support
		maxDelay, delay, topic string
	}{
		{Support{}, "", "30000", "a.dlq.g"},
		{Support{}, "5000", "5000", "a.dlq.g"},
		{Support{LacksOptions: true, LetterPrefix: "dlq."}, "", "", "dlq.a.dlq.g"},
		{Support{LacksOptions: true, LacksLetters: true}, "", "", ""},
	} {
		got := c.support.FailureDefaults("g", []string{"b", "a"}, c.maxDelay)
		if got[RetryDelayKey] != c.delay || got[LetterTopicKey] != c.topic {
			t.Errorf("%+v gives %v", c, got)
		}
	}
}
