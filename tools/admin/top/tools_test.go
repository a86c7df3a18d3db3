package top

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestOnlyQuietToolsAreHidden(t *testing.T) {
	type counts = extensions.UsageCounts
	usual := Query{By: []string{User}, HideOwn: true}
	for name, c := range map[string]struct {
		query     Query
		clientID  string
		perBroker counts
		wantRows  int
	}{
		"quiet command":  {usual, "gregor-cli", counts{extensions.Requests: 49, extensions.BytesOut: 49_000}, 0},
		"doctor":         {usual, "gregor-doctor", counts{}, 0},
		"application":    {usual, "billing", counts{}, 1},
		"mirror":         {usual, "gregor-mirror", counts{}, 1},
		"produce":        {usual, "gregor-cli", counts{extensions.Writes: 1}, 1},
		"export":         {usual, "gregor-console", counts{extensions.BytesOut: 50_000}, 1},
		"loop":           {usual, "gregor-cli", counts{extensions.Requests: 50}, 1},
		"throttled":      {usual, "gregor-cli", counts{extensions.ThrottleNanos: 1}, 1},
		"wrong password": {usual, "gregor-try", counts{extensions.FailedLogins: 1}, 1},
		"internal":       {Query{By: usual.By}, "gregor-cli", counts{}, 1},
		"by topic":       {Query{By: []string{Topic}, HideOwn: true}, "gregor-cli", counts{}, 1},
		"named":          {Query{By: usual.By, HideOwn: true, Only: map[string]string{ClientID: "gregor-*"}}, "gregor-cli", counts{}, 1},
	} {
		row := extensions.UsageRow{UsageKey: usage.Key{User: "ann", ClientID: c.clientID}, Counts: c.perBroker}
		second := []extensions.UsagePeriod{{Ms: 1000, Rows: []extensions.UsageRow{row}}}
		brokers := [][]extensions.UsagePeriod{second, second}
		if rows := c.query.sum(brokers, c.query.quietTools(brokers)); len(rows) != c.wantRows {
			t.Errorf("%s: got %d rows, want %d", name, len(rows), c.wantRows)
		}
	}
}
