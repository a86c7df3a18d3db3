package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestAuditLog: the audit log has each change with the old value, and each denied request with the ACL
// entry that denies it. The command "gregor audit verify" finds a line that was altered.
func TestAuditLog(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "audit.log")
	srv := rig.StartAt(t, node.Place{ID: 1}, map[string]string{"gregor.audit.log.file": file, "gregor.audit.log.failure": "refuse",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"})
	ctx, adm := rig.Context(t), rig.AdminOf(t, srv)
	if _, err := adm.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{"1111", "2222"} {
		if _, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &value}}, "t"); err != nil {
			t.Fatal(err)
		}
	}
	all := kadm.NewACLs().Topics("t").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ANONYMOUS").AllowHosts()
	deny := kadm.NewACLs().Topics("t").Operations(kadm.OpAlter).ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:ANONYMOUS").DenyHosts()
	for _, entries := range []*kadm.ACLBuilder{all, deny} {
		if _, err := adm.CreateACLs(ctx, entries); err != nil {
			t.Fatal(err)
		}
	}
	if resp, err := adm.CreatePartitions(ctx, 1, "t"); err != nil || resp["t"].Err == nil {
		t.Fatal("the topic was changed", err)
	}
	if err := rig.DeleteRecords(ctx, adm, "t"); err != nil {
		t.Fatal(err)
	}
	for _, rate := range []float64{1111, 3333} {
		quota := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: kadm.StringPtr("alice")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}}}
		if _, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{quota}); err != nil {
			t.Fatal(err)
		}
	}
	remove := kmsg.NewPtrRemoveRaftVoterRequest()
	remove.VoterID = 77
	if resp, err := remove.RequestWith(ctx, rig.Client(t, srv)); err != nil || resp.ErrorCode == 0 {
		t.Fatal("a voter was removed that does not exist", err)
	}
	log, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"event":"change","principal":"User:ANONYMOUS","host":"127.0.0.1"`, `"request":"CreateTopics","allowed":[{"operation":"CREATE","resource":"CLUSTER:kafka-cluster","setting":"allow.everyone.if.no.acl.found"}]`, `"old":"1111"`, `"event":"denied"`, `"request":"DeleteRecords"`, `"old":1111`, `"new":{"directory":"AAAAAAAAAAAAAAAAAAAAAA","removed":77}`, `"event":"failed"`,
		`"request":"CreatePartitions","operation":"ALTER","resource":"TOPIC:t","acl":{"principal":"User:ANONYMOUS","host":"*","operation":"ALTER","permission":"DENY"`} {
		if !strings.Contains(string(log), want) {
			t.Errorf("%s is not in\n%s", want, log)
		}
	}
	verify := func() error { _, err := gregorCommand(t, "audit", "verify", file); return err }
	if err := verify(); err != nil {
		t.Error(err)
	}
	if err := os.WriteFile(file, []byte(strings.Replace(string(log), "1111", "1112", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := verify(); err == nil {
		t.Error("a changed line was not found")
	}
}

// gregorCommand runs a command of gregor and returns what it prints.
func gregorCommand(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.Command(rig.Binary(t), args...).CombinedOutput()
	return string(out), err
}

// TestRepeatedFailuresAreCounted: if a client fails again and again, the audit log has the first entries and
// the number of the others. It still has every successful login and every change.
func TestRepeatedFailuresAreCounted(t *testing.T) {
	t.Parallel()
	const attempts = 12
	file := filepath.Join(t.TempDir(), "audit.log")
	srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"gregor.audit.log.file": file, "gregor.audit.log.failure": "refuse",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node"}))
	ctx := rig.Context(t)
	bob, admin := kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram256("bob", "bob-secret")))), kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram512("admin", "scram-secret"))))
	for i := range attempts {
		if err := rig.Ping(t, srv, rig.Scram256("eve", "wrong-secret")); err == nil {
			t.Fatal("a wrong password was accepted")
		}
		if _, err := bob.CreateTopic(ctx, 1, 1, nil, "t"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Fatal(err)
		}
		if err := rig.Ping(t, srv, plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism()); err != nil {
			t.Fatal(err)
		}
		if _, err := admin.CreateTopic(ctx, 1, 1, nil, fmt.Sprint("made", i)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := srv.Term(time.Minute); err != nil { // at the end, the node writes the numbers
		t.Fatal(err)
	}
	log, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	written, omitted := map[string]int{}, map[string]int64{}
	for line := range strings.Lines(string(log)) {
		var e audit.Entry
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		what := e.Event + " " + e.Principal
		if omitted[what] += e.Omitted; e.Omitted == 0 {
			written[what]++
		}
	}
	for _, what := range []string{"failed login User:eve", "denied User:bob"} {
		if written[what] != 3 || omitted[what] < attempts-3 {
			t.Errorf("%s: %d entries, %d omitted", what, written[what], omitted[what])
		}
	}
	for _, what := range []string{"login User:alice", "change User:admin"} {
		if written[what] < attempts || omitted[what] != 0 {
			t.Errorf("%s: %d entries, %d omitted", what, written[what], omitted[what])
		}
	}
	if out, err := gregorCommand(t, "audit", "verify", file); err != nil {
		t.Error(out, err)
	}
}

var lastHash = regexp.MustCompile(`[0-9a-f]{64}`)

// TestAuditLogInATopic: a topic gets the same entries as the file. This includes the entries from a
// time in which the topic could not be written, and the entries after a restart.
func TestAuditLogInATopic(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "audit.log")
	srv := rig.StartAt(t, node.Place{ID: 1}, map[string]string{"gregor.audit.log.file": file, "gregor.audit.log.topic": "audit", "gregor.http.listener": "127.0.0.1:0"})
	ctx, adm := rig.Context(t), rig.AdminOf(t, srv)
	same := func(when string) {
		t.Helper()
		if err := rig.Poll(ctx, "all entries are sent", func() (bool, error) { return rig.Metric(t, srv, "gregor_audit_log_unsent_entries") == "0", nil }); err != nil {
			t.Fatal(when, err, srv.Output())
		}
		inFile, err := gregorCommand(t, "audit", "verify", file)
		inTopic, err2 := gregorCommand(t, "audit", "verify-topic", "audit", "-b", srv.Addr())
		if want := lastHash.FindString(inFile); err != nil || err2 != nil || want == "" || want != lastHash.FindString(inTopic) || strings.Count(inTopic, "\n") != 2 {
			t.Fatalf("%s: the file: %s %v, the topic: %s %v", when, inFile, err, inTopic, err2)
		}
	}
	if _, err := adm.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	same("at first")
	largest := func(bytes string) {
		if _, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "max.message.bytes", Value: &bytes}}, "audit"); err != nil {
			t.Fatal(err)
		}
	}
	largest("10")
	if _, err := adm.CreateTopic(ctx, 1, 1, nil, "u"); err != nil {
		t.Fatal(err)
	}
	if n := rig.Metric(t, srv, "gregor_audit_log_unsent_entries"); n == "0" || n == "" {
		t.Fatalf("%s unsent entries, although the topic refuses them", n)
	}
	largest("1000000")
	same("after the topic refused entries")
	if err := srv.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := srv.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := rig.AdminOf(t, srv).CreateTopic(ctx, 1, 1, nil, "v"); err != nil {
		t.Fatal(err)
	}
	same("after a restart")
}
