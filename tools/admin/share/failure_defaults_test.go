package share

import "testing"

// The names with a hash are those that commit 6f8bcdcff gives.
func TestDefaultLetterTopicsOfBothReleasesAreKnown(t *testing.T) {
	for _, c := range []struct {
		name, group      string
		isDefault, isOld bool
	}{
		{"dlq.queue.g", "g", true, false},
		{"dead.dlq.queue.g", "g", true, false},
		{"jobs.dlq.g", "g", true, true},
		{"dlq.jobs.dlq.g", "g", true, true},
		{"jobs.dlq.b-c-7e39c58125ba", "b c", true, true},
		{"dlq.queue.other", "g", false, false},
		{"jobs.dlq.other", "g", false, false},
		{"dlq.g", "g", false, false},
	} {
		topics := []string{"more", "jobs"}
		if IsDefaultLetterTopic(c.name, c.group, topics) != c.isDefault || IsOldDefaultLetterTopic(c.name, c.group, topics) != c.isOld {
			t.Errorf("want %+v", c)
		}
	}
}

func TestFailureDefaultsFitTheCluster(t *testing.T) {
	for _, c := range []struct {
		support                Support
		maxDelay, delay, topic string
	}{
		{Support{}, "", "30000", "dlq.queue.g"},
		{Support{}, "5000", "5000", "dlq.queue.g"},
		{Support{LacksOptions: true, LetterPrefix: "dlq."}, "", "", "dlq.queue.g"},
		{Support{LacksOptions: true, LetterPrefix: "dead."}, "", "", "dead.dlq.queue.g"},
		{Support{LetterPrefix: "dead."}, "", "30000", "dlq.queue.g"},
		{Support{LacksOptions: true, LacksLetters: true}, "", "", ""},
	} {
		got := c.support.FailureDefaults("g", c.maxDelay)
		if got[RetryDelayKey] != c.delay || got[LetterTopicKey] != c.topic {
			t.Errorf("%+v gives %v", c, got)
		}
	}
}
