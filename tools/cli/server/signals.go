package server

import (
	"context"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/sleep"
)

// repeatedSignalWindow is the time in which a second signal is ignored. It is shorter than the time that a
// person needs to press Ctrl+C twice.
const repeatedSignalWindow = 250 * time.Millisecond

// stopOnSignal returns a context that ends with SIGTERM or SIGINT. The node then shuts down cleanly,
// also if it is still starting. If hangup is nil, SIGHUP has the same effect, like in a JVM, except
// under nohup. Otherwise SIGHUP is sent to hangup.
//
// A second signal ends the process at once. It is ignored if it arrives within repeatedSignalWindow,
// because programs such as timeout(1) send a signal first to the process and then to its process
// group.
//
// SIGQUIT prints the stacks of all goroutines, like in a JVM. SIGPIPE is ignored, so that the node
// continues when the process that reads its log output ends. Call forget() to restore the previous
// handling of the signals.
func stopOnSignal(parent context.Context, log *zap.Logger, hangup chan<- os.Signal) (ctx context.Context, forget func()) {
	ctx, cancel := context.WithCancel(parent)
	stop, quit, done := make(chan os.Signal, 2), make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(stop, stopSignals(hangup)...)
	if hangup != nil {
		signal.Notify(hangup, syscall.SIGHUP) // never undone, because SIGHUP would then end a node that is closing its logs
	}
	signal.Notify(quit, syscall.SIGQUIT)
	signal.Ignore(syscall.SIGPIPE)
	go func() {
		if sig := watchSignals(stop, quit, done, log, cancel); sig != nil {
			log.Warn("Second signal: exiting immediately without a clean shutdown", zap.Stringer("signal", sig))
			os.Exit(1)
		}
	}()
	return ctx, func() {
		signal.Stop(stop)
		signal.Stop(quit)
		signal.Reset(syscall.SIGPIPE)
		close(done)
		cancel()
	}
}

// stopSignals returns the signals that stop a node. SIGHUP is one of them unless hangup receives it, or nohup ignores it.
func stopSignals(hangup chan<- os.Signal) []os.Signal {
	if hangup != nil || signal.Ignored(syscall.SIGHUP) {
		return []os.Signal{syscall.SIGTERM, os.Interrupt}
	}
	return []os.Signal{syscall.SIGTERM, os.Interrupt, syscall.SIGHUP}
}

// watchSignals calls shutDown at the first signal from stop. It returns the signal that must end the process at once,
// or nil when done is closed.
func watchSignals(stop, quit <-chan os.Signal, done <-chan struct{}, log *zap.Logger, shutDown func()) os.Signal {
	var first time.Time
	for {
		select {
		case sig := <-stop:
			if first.IsZero() {
				log.Info("Shutting down", zap.Stringer("signal", sig))
				shutDown()
				first = time.Now()
			} else if time.Since(first) >= repeatedSignalWindow {
				return sig
			}
		case <-quit:
			_, _ = os.Stderr.Write(goroutines()) // an error is ignored, because there is no other output that could report it
		case <-done:
			return nil
		}
	}
}

// sleepUntilSignal waits for one of the signals, but at most for limit. It takes the signals away from stopOnSignal,
// which would report an unclean shutdown, so call it only after the node has stopped.
func sleepUntilSignal(limit time.Duration, signals []os.Signal) {
	signal.Ignore(signals...) // unlike Reset, it leaves no moment in which a signal kills the process
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	defer stop()
	sleep.For(ctx, limit)
}

// reloadOnHangup reads the certificates again and rotates the audit log after each signal, until ctx ends.
func reloadOnHangup(ctx context.Context, hangup <-chan os.Signal, reloads ...func()) {
	for {
		select {
		case <-hangup:
			for _, reload := range reloads {
				reload()
			}
		case <-ctx.Done():
			return
		}
	}
}

// maxDump is the maximum size of the goroutine stacks that SIGQUIT prints, in bytes.
const maxDump = 64 << 20

// goroutines returns the stacks of all goroutines.
func goroutines() []byte {
	for size := 1 << 20; ; size *= 2 {
		b := make([]byte, size)
		if n := runtime.Stack(b, true); n < size || size >= maxDump {
			return b[:n]
		}
	}
}
