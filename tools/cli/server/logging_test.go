package server

import (
	"strings"
	"testing"

	"go.uber.org/zap"
)

// Each entry of the log is one line, even if a client has chosen a part of the message.
func TestLogMessagesAreOneLine(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"text", "json"} {
		var out strings.Builder
		log, err := logOptions{format, "info"}.logger(&out)
		if err != nil {
			t.Fatal(err)
		}
		forged := "2026-01-01T00:00:00.000Z ERROR Shutting down"
		log.Info("group left: m (\n" + forged + "\r\x1b[2J)")
		log.With(zap.String("group", "g\n"+forged)).Info("a\n" + forged)
		log.Info("a plain \"message\"", zap.Int("n", 1))
		got := out.String()
		if lines := strings.Split(got, "\n"); len(lines) != 4 || strings.ContainsAny(got, "\r\x1b") {
			t.Errorf("%s: %q", format, lines)
		}
		if format == "text" && !strings.HasSuffix(got, ` INFO a plain "message" {"n": 1}`+"\n") {
			t.Errorf("a message without control characters is changed: %q", got)
		}
	}
}

func TestLogEscapesBidirectionalControls(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"text", "json"} {
		var out strings.Builder
		log, err := logOptions{format, "info"}.logger(&out)
		if err != nil {
			t.Fatal(err)
		}
		log.With(zap.String("group", "a\u2066b\u009b")).Info("member \u202eé left")
		for _, want := range []string{`a\u2066b\u009b`, `member \u202eé left`} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%s: %q lacks %s", format, out.String(), want)
			}
		}
	}
}
