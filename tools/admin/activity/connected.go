package activity

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/top"
)

// connectedReaders returns the clients that have read a topic at any time, and still have a connection. A consumer that
// is busy or paused sends no fetch. The error names the brokers that have not answered.
func connectedReaders(ctx context.Context, cl *kgo.Client, a *Activity) (names []string, _ error) {
	readers := slices.DeleteFunc(slices.Clone(a.Clients), func(c Client) bool {
		return c.LastRead == nil || extensions.ReadsAnyTopic(c.ClientID)
	})
	if len(readers) == 0 {
		return nil, nil
	}
	answers, err := top.AskAll(ctx, cl, extensions.UsageRequest{Periods: 1, WithoutNodes: true})
	var rows []extensions.UsageRow
	for _, period := range slices.Concat(answers...) {
		rows = append(rows, period.Rows...)
	}
	for _, c := range readers {
		if slices.ContainsFunc(rows, c.isConnectedIn) {
			names = append(names, c.Name())
		}
	}
	return names, err
}

// isConnectedIn also accepts a row that sums similar client ids, but not one that sums all.
func (c Client) isConnectedIn(row extensions.UsageRow) bool {
	prefix, isSum := strings.CutSuffix(row.ClientID, usage.Several)
	hasID := row.ClientID == c.ClientID || isSum && prefix != "" && strings.HasPrefix(c.ClientID, prefix)
	return hasID && row.User == c.User && row.Counts[extensions.OpenConnections] > 0
}
