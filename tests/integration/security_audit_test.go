package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestChangesOfBrokersAreRecorded: the audit log has the old value of changes that a broker executes itself,
// and the errors of those that fail.
func TestChangesOfBrokersAreRecorded(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit.log")
		srv := rig.StartAt(t, node.Place{ID: 1}, map[string]string{"gregor.audit.log.file": file,
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"})
		ctx, adm, cl := rig.Context(t), rig.AdminOf(t, srv), rig.Client(t, srv)
		if _, err := adm.CreateTopics(ctx, 1, 1, nil, "t", "kept"); err != nil {
			t.Fatal(err)
		}
		entry := func() *kadm.ACLBuilder {
			return kadm.NewACLs().Topics("kept").ResourcePatternType(kadm.ACLPatternLiteral)
		}
		for _, entries := range []*kadm.ACLBuilder{entry().Operations(kadm.OpAll).Allow("User:ANONYMOUS").AllowHosts(), entry().Operations(kadm.OpDelete).Deny("User:ANONYMOUS").DenyHosts()} {
			if _, err := adm.CreateACLs(ctx, entries); err != nil {
				t.Fatal(err)
			}
		}
		for range 3 {
			if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		deleteTo := func(offset int64, topics ...string) kadm.DeleteRecordsResponses {
			var upTo kadm.Offsets
			for _, topic := range topics {
				upTo.AddOffset(topic, 0, offset, -1)
			}
			deleted, err := adm.DeleteRecords(ctx, upTo)
			if err != nil {
				t.Fatal(err)
			}
			return deleted
		}
		if err := deleteTo(2, "t").Error(); err != nil {
			t.Fatal(err)
		}
		if r := deleteTo(99, "t", "kept"); !errors.Is(r["t"][0].Err, kerr.OffsetOutOfRange) || !errors.Is(r["kept"][0].Err, kerr.TopicAuthorizationFailed) {
			t.Fatal(r)
		}
		var committed kadm.Offsets
		committed.AddOffset("t", 0, 3, -1)
		if err := rig.Poll(ctx, "a group", func() (bool, error) { // the coordinator may still be loading
			resp, err := adm.CommitOffsets(ctx, "known", committed)
			return err == nil && resp.Error() == nil, nil
		}); err != nil {
			t.Fatal(err)
		}
		if resp, err := adm.DeleteGroups(ctx, "known"); err != nil || resp.Error() != nil {
			t.Fatal(resp, err)
		}
		if err := rig.Poll(ctx, "an answer of the coordinator", func() (bool, error) {
			resp, err := adm.DeleteGroups(ctx, "unknown")
			return err == nil && errors.Is(resp.Error(), kerr.GroupIDNotFound), nil
		}); err != nil {
			t.Fatal(err)
		}
		move := kmsg.NewPtrAlterReplicaLogDirsRequest()
		move.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: srv.LogDir(), Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}}}
		if _, err := move.RequestWith(ctx, cl); err != nil {
			t.Fatal(err)
		}
		level := kmsg.NewPtrIncrementalAlterConfigsRequest()
		level.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "broker", Value: kmsg.StringPtr("ERROR")}}}}
		if _, err := level.RequestWith(ctx, cl); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{`"old":{"t-0":0}`, `"old":{"t-0":2}`, `"old":{"t-0":"` + srv.LogDir() + `"}`, `"old":{"broker":"INFO"}`, `"old":{"known t-0":3}`,
			`"request":"DeleteRecords","error":"t-0: OFFSET_OUT_OF_RANGE"`, `"request":"DeleteGroups","error":"unknown: GROUP_ID_NOT_FOUND"`} {
			if err := rig.Poll(ctx, want, func() (bool, error) { log, err := os.ReadFile(file); return strings.Contains(string(log), want), err }); err != nil {
				log, _ := os.ReadFile(file)
				t.Fatalf("%v in\n%s", err, log)
			}
		}
	})
}

// TestLoginsAreRecorded: the audit log and the metrics have each successful and each failed login, but
// no password.
func TestLoginsAreRecorded(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit.log")
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"gregor.audit.log.file": file, "gregor.http.listener": "127.0.0.1:0"}))
		for _, m := range []sasl.Mechanism{plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism(), rig.Scram256("bob", "bob-secret")} {
			if err := rig.Ping(t, srv, m); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range []sasl.Mechanism{plain.Auth{User: "alice", Pass: "wrong-secret"}.AsMechanism(), rig.Scram256("eve", "wrong-secret")} {
			if err := rig.Ping(t, srv, m); err == nil {
				t.Fatal("a wrong password was accepted")
			}
		}
		log, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{
			`"event":"login","principal":"User:alice","host":"127.0.0.1","listener":"PLAINTEXT","mechanism":"PLAIN"`,
			`"event":"login","principal":"User:bob","host":"127.0.0.1","listener":"PLAINTEXT","mechanism":"SCRAM-SHA-256"`,
			`"event":"failed login","principal":"User:alice","host":"127.0.0.1","listener":"PLAINTEXT","mechanism":"PLAIN","error":"`,
			`"event":"failed login","principal":"User:eve","host":"127.0.0.1","listener":"PLAINTEXT","mechanism":"SCRAM-SHA-256","error":"`,
		} {
			if !strings.Contains(string(log), want) {
				t.Errorf("%s is not in\n%s", want, log)
			}
		}
		if strings.Contains(string(log), "-secret") {
			t.Errorf("a password is in\n%s", log)
		}
		page := rig.Metrics(t, srv)
		for _, want := range []string{
			`kafka_server_socket_server_metrics_successful_authentication_total{listener="PLAINTEXT",mechanism="SCRAM-SHA-256"} `,
			`kafka_server_socket_server_metrics_failed_authentication_total{listener="PLAINTEXT",mechanism="PLAIN"} `,
		} {
			if !strings.Contains(page, want) {
				t.Errorf("%s is not in the metrics", want)
			}
		}
	})
}
