package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// The log is rotated by size, by SIGHUP and by copytruncate, while its topic refuses entries. After kill -9, the
// files and the topic have the whole chain.
func TestAuditLogIsRotated(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "audit.log")
	srv := rig.StartAt(t, node.Place{ID: 1}, map[string]string{"gregor.audit.log.file": file, "gregor.audit.log.max.bytes": "3000",
		"gregor.audit.log.topic": "audit", "gregor.http.listener": "127.0.0.1:0"})
	ctx, topics := rig.Context(t), 0
	files := func() []string { names, _ := filepath.Glob(file + "*"); return names }
	create := func(n int) {
		t.Helper()
		for adm := rig.AdminOf(t, srv); n > 0; n, topics = n-1, topics+1 {
			if err := rig.TopicCreated(adm.CreateTopic(ctx, 1, 1, nil, fmt.Sprint("t", topics))); err != nil {
				t.Fatal(err)
			}
		}
	}
	limitRecords := func(bytes string) {
		if _, err := rig.AdminOf(t, srv).AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "max.message.bytes", Value: &bytes}}, "audit"); err != nil {
			t.Fatal(err)
		}
	}
	allSent := func() bool { return rig.Metric(t, srv, "gregor_audit_log_unsent_entries") == "0" }
	create(1)
	rig.Until(t, "the first entries in the topic", allSent)
	limitRecords("10")
	create(12)
	bySize := len(files())
	if st, err := os.Stat(file); err != nil || st.Size() > 3000 || bySize < 3 {
		t.Fatalf("no rotation by size: %q, %v", files(), err)
	}
	rig.HangUp(t, srv)
	rig.Until(t, "a rotation after SIGHUP", func() bool { return len(files()) > bySize })
	create(1)
	limitRecords("1000000")
	if err := srv.Kill(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err := errors.Join(err, os.WriteFile(file+".1", text, 0o600), os.Truncate(file, 0), srv.Start()); err != nil {
		t.Fatal(err)
	}
	create(1)
	rig.Until(t, "all entries in the topic", allSent)
	inFiles, err := gregorCommand(t, append([]string{"audit", "verify"}, files()...)...)
	inTopic, err2 := gregorCommand(t, "audit", "verify-topic", "audit", "-b", srv.Addr())
	if err != nil || err2 != nil || !strings.Contains(inFiles, "begins with entry 1,") || lastHash.FindString(inFiles) != lastHash.FindString(inTopic) || strings.Count(inTopic, "\n") != 2 {
		t.Errorf("the files: %s %v, the topic: %s %v", inFiles, err, inTopic, err2)
	}
	if out, err := gregorCommand(t, "audit", "verify", file); err != nil || !strings.Contains(out, "The earlier entries are not verified") {
		t.Errorf("the last file: %s %v", out, err)
	}
}
