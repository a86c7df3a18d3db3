package cli

import (
	"context"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// moveCleanUpTimeout limits the time from a signal to the end of the command.
const moveCleanUpTimeout = 30 * time.Second

// Guard lets a command clean up if its terminal or its pipe is closed. SIGHUP ends the context `work`, except under
// nohup, and a closed pipe only loses output. The context `cleanUp` is for the requests that must outlast a signal.
func (*moveReport) Guard(parent context.Context) (work, cleanUp context.Context, release func()) {
	if IsEmbedded(parent) { // the signals belong to the process, and a node reloads its certificates at SIGHUP
		cleanUp, stop := outlastInterrupt(parent, moveCleanUpTimeout, func() {})
		return parent, cleanUp, stop
	}
	signal.Ignore(syscall.SIGPIPE)
	work, stopSignals := parent, func() {}
	if !signal.Ignored(syscall.SIGHUP) {
		work, stopSignals = signal.NotifyContext(parent, syscall.SIGHUP)
	}
	cleanUp, stop := outlastInterrupt(work, moveCleanUpTimeout, func() {
		command.Notice("cleaning up moves and throttles, for at most %v; after another Ctrl-C, 'gregor cluster moves --cancel' must do that", moveCleanUpTimeout)
	})
	return work, cleanUp, func() { stop(); stopSignals() }
}

// outlastInterrupt returns a context that ends some time after ctx. It calls begin() when that time begins.
func outlastInterrupt(ctx context.Context, limit time.Duration, begin func()) (_ context.Context, stop func()) {
	later, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	forget := context.AfterFunc(ctx, func() {
		begin()
		_ = admin.Pause(later, limit) // it ends early only after stop()
		cancel(fmt.Errorf("the cluster has not answered within %v; 'gregor quorum' shows whether it has an active controller", limit))
	})
	return later, func() { forget(); cancel(nil) }
}
