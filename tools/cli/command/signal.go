package command

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// UntilSignal returns a context that ends at the first SIGINT or SIGTERM, so that a command can finish what it has
// begun. A second signal ends the process, unless it follows at once: timeout(1) sends each signal twice.
func UntilSignal(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, func() { time.AfterFunc(100*time.Millisecond, stop) })
	return ctx, stop
}
