package inprocess

import (
	"io"
	"log/slog"
	"testing"

	"go.uber.org/zap/zapcore"
)

func TestTheErrorOfAHandlerDoesNotReachZap(t *testing.T) {
	r, w := io.Pipe()
	r.Close()
	if err := SlogOutput(slog.New(slog.NewTextHandler(w, nil))).Core.Write(zapcore.Entry{Message: "line"}, nil); err != nil {
		t.Errorf("zap would print %q to the standard error", err)
	}
}
