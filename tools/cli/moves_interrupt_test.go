package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/moves"
)

func TestCleanUpAfterASignalIsBounded(t *testing.T) {
	work, interrupt := context.WithCancel(t.Context())
	began := make(chan struct{})
	cleanUp, stop := outlastInterrupt(work, time.Millisecond, func() { began <- struct{}{} })
	defer stop()
	if interrupt(); cleanUp.Err() != nil {
		t.Fatal("the signal has ended the clean-up")
	}
	<-began
	err := new(moves.Session).Retry(cleanUp, time.Hour, func() error { <-cleanUp.Done(); return cleanUp.Err() })
	if err == nil || !strings.Contains(err.Error(), "has not answered within 1ms") {
		t.Error(err)
	}
}

func TestEmbeddedCommandLeavesSignalsAlone(t *testing.T) {
	parent, cancel := context.WithCancel(WithConnection(t.Context(), dial.Connection{}))
	work, cleanUp, release := new(moveReport).Guard(parent)
	defer release()
	if work != parent {
		t.Error("something else than its parent can end the command")
	}
	if cancel(); cleanUp.Err() != nil {
		t.Error("the cancellation has ended the clean-up")
	}
}
