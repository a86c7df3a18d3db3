package extensions

import (
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestALetterTopicNamesItsGroup(t *testing.T) {
	legal := regexp.MustCompile(`^dlq\.queue\.[a-zA-Z0-9._-]{1,239}$`)
	pieces := rapid.SampledFrom([]string{"-", "--", "2d", "20", " ", "a", ".", "_", "队", "\xff"})
	rapid.Check(t, func(t *rapid.T) {
		group := strings.Join(rapid.SliceOfN(pieces, 1, 12).Draw(t, "pieces"), "")
		if topic := QueueLetterTopic(group); !legal.MatchString(topic) || GroupOfLetterTopic(topic) != group {
			t.Fatalf("%q gets %q, which belongs to %q", group, topic, GroupOfLetterTopic(topic))
		}
	})
	long := "shop." + strings.Repeat("x", 240)
	a, b := QueueLetterTopic(long+"a"), QueueLetterTopic(long+"b")
	if a == b || !legal.MatchString(a) || !strings.HasPrefix(GroupOfLetterTopic(a), "shop.x") {
		t.Errorf("two long names get %s and %s", a, b)
	}
	if got := QueueLetterTopic("shop.mail-out_1 a"); got != "dlq.queue.shop.mail-out_1--20a" {
		t.Errorf("got %s", got)
	}
	for _, topic := range []string{"dlq.queue.", "dlq.queues", "a.dlq.queue.b"} {
		if IsQueueLetterTopic(topic) || GroupOfLetterTopic(topic) != "" {
			t.Errorf("%s belongs to a group", topic)
		}
	}
}
