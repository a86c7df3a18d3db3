package server

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// timeout(1) sends a signal to the process and then to its process group, so the process gets two
// signals. The second one is ignored, but a later one ends the process.
func TestOneSignalSentTwice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stop, ended, shutdowns := make(chan os.Signal), make(chan os.Signal, 1), 0
		go func() { ended <- watchSignals(stop, nil, nil, zap.NewNop(), func() { shutdowns++ }) }()
		stop <- syscall.SIGTERM
		time.Sleep(repeatedSignalWindow - time.Millisecond)
		stop <- syscall.SIGTERM
		if synctest.Wait(); shutdowns != 1 || len(ended) != 0 {
			t.Fatalf("%d shutdowns and %d exits, want 1 and 0", shutdowns, len(ended))
		}
		time.Sleep(time.Millisecond)
		stop <- syscall.SIGINT
		if sig := <-ended; sig != syscall.SIGINT {
			t.Errorf("the process ends with %v", sig)
		}
	})
}
