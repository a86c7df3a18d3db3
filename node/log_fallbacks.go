package node

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/fallback"
	"github.com/gregorbroker/gregor/internal/sleep"
)

// fallbackPoll is the time between two looks at the list. The failed call does not write the log itself, because its
// caller may hold a lock, or belong to another node.
const fallbackPoll = 2 * time.Second

// logFallbacks logs each fallback of the process once, at the latest when ctx ends.
func logFallbacks(ctx context.Context, log *zap.Logger) {
	logged := 0
	for runs := true; runs; {
		runs = sleep.For(ctx, fallbackPoll)
		for _, f := range fallback.All()[logged:] {
			log.Warn("Because of an error, "+f.Effect+". "+f.Fix, zap.String("error", f.Error))
			logged++
		}
	}
}
