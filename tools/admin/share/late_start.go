package share

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
)

// A worker that starts before its queue is created makes a group with Kafka's defaults, which begins at the end of the log.

// IsQueue reports whether a group with these settings of its own has been made a queue. Apache Kafka rejects
// gregor.share.*, so a queue there has only the other two defaults.
func IsQueue(own map[string]string) bool {
	return configs.IsQueue(own) || own[offsetResetKey] != "" && own[prop.ShareIsolationLevel.Name()] != ""
}

// LateStartError means that the workers of a new queue had passed its start already. The cluster does not know whether they
// have skipped or finished the records before, so only the user can decide on a reset.
type LateStartError struct {
	Group  string
	Topics []string
	From   admin.Position
}

func (e *LateStartError) Error() string {
	to := "earliest"
	if e.From.Offset != nil {
		to = strconv.FormatInt(*e.From.Offset, 10)
	} else if !e.From.Time.IsZero() {
		to = e.From.Time.Format(time.RFC3339Nano)
	}
	return fmt.Sprintf("workers have started before the queue was created, and may have skipped the older records of %s; "+
		"to get these, and the finished jobs again, stop the workers and run 'gregor share reset %s %s --to %s'",
		human.Some(e.Topics), human.ShellWordOr(e.Group, "GROUP"), strings.Join(e.Topics, " "), to)
}

// findLateStart sets c.LateStart if a group that is no queue yet has a start after c.From, or after the first record
// if the user has chosen no start.
func (c *Creation) findLateStart(ctx context.Context, cl *kgo.Client, g *Group, own map[string]string, starts map[topicPartition]int64) error {
	from := c.From
	if c.IsFromDefault {
		from = admin.Position{Earliest: true}
	}
	choseToSkip := from == admin.Position{} || c.IsFromDefault && own[offsetResetKey] != ""
	if len(c.Topics) == 0 || len(starts) == 0 || choseToSkip || StartsAtBeginning(own) {
		return nil
	}
	logs, err := resolve(ctx, cl, from, c.Topics...)
	if err != nil {
		return err
	}
	var late []string
	for _, r := range logs {
		start := starts[r.topicPartition]
		if start < 0 && g.hasMembers { // Apache Kafka stores the start only with the first acknowledgement
			start = r.end
		}
		if start > r.at {
			late = append(late, r.topic)
		}
	}
	if len(late) > 0 {
		c.LateStart = &LateStartError{g.name, slices.Compact(late), from}
	}
	return nil
}

// checkFasterWorkers covers the workers that have got their start while the settings were checked and stored.
func (c *Creation) checkFasterWorkers(ctx context.Context, cl *kgo.Client, g *Group, own map[string]string) {
	starts, err := g.starts(ctx)
	if err == nil {
		maps.DeleteFunc(starts, func(_ topicPartition, start int64) bool { return start < 0 })
		err = c.findLateStart(ctx, cl, g, own, starts)
	}
	if err != nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("not checked whether the running workers have skipped records: %v", err))
	}
}
