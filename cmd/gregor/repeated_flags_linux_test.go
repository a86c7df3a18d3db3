package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestFlagsThatNameThingsApplyToAllValues(t *testing.T) {
	dir := t.TempDir()
	rig.Run(t, func(t *testing.T) {
		s := changeSite{rig.Start(t, rig.Options{Topics: []rig.Topic{{Name: "t"}}, Properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		}}), map[string]string{"DIR": dir}, nil}
		for _, name := range []string{"a", "b"} {
			s.Must(os.WriteFile(filepath.Join(dir, name), []byte("from "+name+"\n"), 0o600))
		}
		for _, step := range []struct {
			line, text string
			times      int
		}{
			{"acl deny User:ann read --topic salaries --topic orders --topic orders --host 127.0.0.2 --host 127.0.0.3", "4 entries added", 1},
			{"acl deny User:ann read --topic salaries --topic orders --host 127.0.0.2", "Cluster ", 1},
			{"acl list --topic salaries --topic orders", "PERMISSION", 1},
			{"acl list --topic salaries --topic orders -o json", "User:ann", 4},
			{"acl remove User:ann --topic salaries --topic orders", "4 entries removed", 1},
			{"acl list -o json", "User:ann", 0},
			{"acl allow User:ann read --group a,b --group c,d --group plain", "matches only", 2},
			{"quota set --user ann --user bob producer_byte_rate=1MB", "2 quotas set", 1},
			{"quota list -o text -o json", `"producer_byte_rate"`, 2},
			{"produce t --file $DIR/a --file $DIR/b", "warning", 0},
			{"consume t", "from ", 2},
		} {
			out, _, err := s.run(step.line, "")
			if err != nil || strings.Count(out, step.text) != step.times {
				t.Errorf("%s: %v; want %q %d times in:\n%s", step.line, err, step.text, step.times, out)
			}
		}
		if _, changed, err := s.run("produce t --file $DIR/missing --file $DIR/a", ""); err == nil || changed == "" {
			t.Errorf("after a failed value, the error is %v, and the changes are %q", err, changed)
		}
	})
}
