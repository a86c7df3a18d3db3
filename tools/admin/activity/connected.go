package activity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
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
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return nil, err
	}
	answers, errs := make([][]extensions.UsagePeriod, len(cluster.Brokers)), make([]error, len(cluster.Brokers))
	parallel.For(len(answers), len(answers), func(i int) {
		id := cluster.Brokers[i].NodeID
		if answers[i], errs[i] = top.Ask(ctx, cl.Broker(int(id)), extensions.UsageRequest{Periods: 1, WithoutNodes: true}); errs[i] != nil {
			errs[i] = fmt.Errorf("broker %d: %w", id, errs[i])
		}
	})
	var rows []extensions.UsageRow
	for _, period := range slices.Concat(answers...) {
		rows = append(rows, period.Rows...)
	}
	for _, c := range readers {
		if slices.ContainsFunc(rows, c.isConnectedIn) {
			names = append(names, c.Name())
		}
	}
	return names, errors.Join(errs...)
}

// isConnectedIn also accepts a row that sums similar client ids, but not one that sums all.
func (c Client) isConnectedIn(row extensions.UsageRow) bool {
	prefix, isSum := strings.CutSuffix(row.ClientID, usage.Several)
	hasID := row.ClientID == c.ClientID || isSum && prefix != "" && strings.HasPrefix(c.ClientID, prefix)
	return hasID && row.User == c.User && row.Counts[extensions.OpenConnections] > 0
}
