package doctor

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	ext "github.com/gregorbroker/gregor/protocol/extensions"
)

func TestOnlyLargeConsumersBetweenRacksNeedARack(t *testing.T) {
	const large = 20_000_000 // in one period
	for name, c := range map[string]struct {
		racks              []string
		instances, periods int
		bytes              int64
		want               string
	}{
		"a large consumer": {[]string{"b", "a", "b"}, 1, 3, large, `^user u, client id index-0: it reads 2 MB/s .* \(a, b\)\.?$`},
		"a fleet":          {[]string{"a", "b"}, 10, 3, large / 10, `^user u, client id index-\*: it reads 2 MB/s [^\n]*$`},
		"a small consumer": {[]string{"a", "b"}, 1, 3, large / 10, `^$`},
		"a burst":          {[]string{"a", "b"}, 1, 2, large, `^$`},
		"one rack":         {[]string{"a", "a", ""}, 1, 3, large, `^$`},
	} {
		e := &examination{nodeChecks: nodeChecks{Report: &Report{}}}
		for id, rack := range c.racks {
			e.members = append(e.members, member{id: int32(id), rack: rack})
		}
		e.nodes = []nodeReport{{Settings: map[string]string{"replica.selector.class": configs.RackAwareSelector}}}
		for i := range c.instances * c.periods {
			row := usage.Row{UsageKey: usage.Key{User: "u", ClientID: fmt.Sprint("index-", i/c.periods)}}
			row.Counts[ext.BytesWithoutRack] = c.bytes
			e.clients = append(e.clients, sample{&row, 1 + i%c.periods})
		}
		e.consumerRacks(t.Context())
		if got := strings.Join(mergeNotes(e.notes), "\n"); !regexp.MustCompile(c.want).MatchString(got) || len(e.Findings) > 0 {
			t.Errorf("%s: want %s, got %q and %v", name, c.want, got, e.Findings)
		}
	}
}
