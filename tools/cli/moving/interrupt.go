package moving

import (
	"context"
	"fmt"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"os/signal"
	"syscall"
	"time"
)

// cleanUpTimeout limits the time from a signal to the end of the command.
const cleanUpTimeout = 30 * time.Second

// Guard lets a command clean up if its terminal or its pipe is closed. SIGHUP ends the context `work`, except under
// nohup, and a closed pipe only loses output. The context `cleanUp` is for the requests that must outlast a signal.
func (*Report) Guard(parent context.Context) (work, cleanUp context.Context, release func()) {
	if cli.IsEmbedded(parent) { // the signals belong to the process, and a node reloads its certificates at SIGHUP
		cleanUp, stop := outlast(parent, cleanUpTimeout, func() {})
		return parent, cleanUp, stop
	}
	signal.Ignore(syscall.SIGPIPE)
	work, stopSignals := parent, func() {}
	if !signal.Ignored(syscall.SIGHUP) {
		work, stopSignals = signal.NotifyContext(parent, syscall.SIGHUP)
	}
	cleanUp, stop := outlast(work, cleanUpTimeout, func() {
		command.Notice("cleaning up moves and throttles, for at most %v; after another Ctrl-C, 'gregor cluster moves --cancel' must do that", cleanUpTimeout)
	})
	return work, cleanUp, func() { stop(); stopSignals() }
}

// outlast returns a context that ends some time after ctx. It calls begin() when that time begins.
func outlast(ctx context.Context, limit time.Duration, begin func()) (_ context.Context, stop func()) {
	later, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	forget := context.AfterFunc(ctx, func() {
		begin()
		_ = admin.Pause(later, limit) // it ends early only after stop()
		cancel(fmt.Errorf("the cluster has not answered within %v; 'gregor quorum' shows whether it has an active controller", limit))
	})
	return later, func() { forget(); cancel(nil) }
}
