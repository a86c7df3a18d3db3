package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestAuditLogOnAFullDisk: the audit log cannot be written. gregor.audit.log.failure decides whether a
// change is refused, or is made and counted as missing in the log.
func TestAuditLogOnAFullDisk(t *testing.T) {
	t.Parallel()
	for _, failure := range []string{"refuse", "count"} {
		t.Run(failure, func(t *testing.T) {
			disk := smallDisk(t, "64k")
			file := filepath.Join(disk, "audit.log")
			srv := rig.StartAt(t, node.Place{ID: 1}, map[string]string{"gregor.audit.log.file": file, "gregor.audit.log.failure": failure, "gregor.http.listener": "127.0.0.1:0"})
			ctx, adm, refused := rig.Context(t), rig.AdminOf(t, srv), 0
			if _, err := adm.CreateTopic(ctx, 1, 1, nil, "first"); err != nil {
				t.Fatal(err)
			}
			other := filepath.Join(disk, "other")
			if err := os.WriteFile(other, make([]byte, 1<<20), 0o600); err == nil {
				t.Fatal("the disk is not full")
			}
			for i := range 20 { // the last page of the file has space for a few entries
				_, err := adm.CreateTopic(ctx, 1, 1, nil, fmt.Sprint("t", i))
				if errors.Is(err, kerr.PolicyViolation) {
					refused++
				} else if err != nil {
					t.Fatal(err)
				}
			}
			if n := rig.Metric(t, srv, "gregor_audit_log_missing_entries"); n == "0" || n == "" {
				t.Errorf("%s missing entries", n)
			}
			if (refused > 0) != (failure == "refuse") {
				t.Errorf("%d changes were refused", refused)
			}
			refused = 0
			for range 20 { // a broker executes these requests, not the controller
				if err := rig.DeleteRecords(ctx, adm, "first"); errors.Is(err, kerr.PolicyViolation) {
					refused++
				} else if err != nil {
					t.Fatal(err)
				}
			}
			if (refused > 0) != (failure == "refuse") {
				t.Errorf("%d deletions were refused", refused)
			}
			if err := os.Remove(other); err != nil {
				t.Fatal(err)
			}
			if _, err := adm.CreateTopic(ctx, 1, 1, nil, "last"); err != nil {
				t.Error(err)
			}
			if out, err := gregorCommand(t, "audit", "verify", file); err != nil {
				t.Error(out, err)
			}
		})
	}
}
