package forward

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestExtensionOnlyRaisesATimeThatTheTopicSets(t *testing.T) {
	for _, c := range []struct {
		key, wanted, current string
		isNeeded             bool
	}{
		{"retention.ms", "2000", "1000", true},
		{"retention.ms", "-1", " 1000", true},
		{"min.compaction.lag.ms", "2000", "0", true},
		{"retention.ms", "1000", "1000", false},
		{"retention.ms", "1000", "2000", false},
		{"retention.ms", "1000", "-1", false},
		{"retention.ms", "1000", "", false},
		{"retention.ms", "long", "1000", false},
		{"segment.ms", "2000", "1000", false},
	} {
		wanted := kmsg.CreateTopicsRequestTopic{Topic: "log", Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: c.key, Value: &c.wanted}}}
		e, isNeeded := ExtensionOf(wanted, map[string]string{c.key: c.current})
		if isNeeded != c.isNeeded || isNeeded && *e.Configs[0].Value != c.wanted {
			t.Errorf("%+v: got %v, %+v", c, isNeeded, e)
		}
	}
}
