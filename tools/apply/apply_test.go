package apply_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/apply"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/child"
)

func TestMain(m *testing.M) { rig.Main(m) }

// site is a secured cluster and a folder. The user admin is a super user, and ci has only the rights that a test grants.
type site struct {
	*rig.Rig
	dir string
}

func start(t *testing.T, nodes int) site {
	users := []rig.User{{Name: "admin", Password: "admin", Super: true}, {Name: "ci", Password: "ci"}}
	return site{rig.Start(t, rig.Options{Nodes: nodes, Users: users}, kgo.SASL(rig.Scram512("admin", "admin"))), t.TempDir()}
}

func save(t testing.TB, dir, name, text string) string {
	path := filepath.Join(dir, name)
	rig.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	rig.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (s site) as(user, password string) dial.Connection {
	security := &conn.Security{Login: rig.ScramLogin(user, password).LogIn}
	return dial.Connection{Brokers: s.Addrs(), Dialer: &conn.Dialer{Timeout: time.Minute, Connect: s.Dial, Security: security}}
}

func (s site) apply(user, text string, flags ...string) (string, error) {
	return rig.CommandWith(s.T, s.as(user, user), cli.ApplyCommand(), append(flags, save(s.T, s.dir, "f.yaml", text))...)
}

// expect applies a file, and looks for a text in the output and the error.
func (s site) expect(want, user, text string, flags ...string) {
	s.T.Helper()
	got := fmt.Sprint(s.apply(user, text, flags...))
	if !strings.Contains(got, want) || strings.Contains(got, "secret") {
		s.T.Fatalf("got %s\nwant %q, and no password", got, want)
	}
}

func (s site) export() string {
	text, err := rig.CommandWith(s.T, s.as("admin", "admin"), cli.ExportCommand())
	s.Must(err)
	return text
}

// onRequest is a hook of a client. It skips the requests that set up a connection.
type onRequest func()

func (f onRequest) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if k := kmsg.Key(key); k != kmsg.ApiVersions && k != kmsg.SASLHandshake && k != kmsg.SASLAuthenticate {
		f()
	}
}

func TestNothingChangesUnlessAllIsValid(t *testing.T) {
	s := start(t, 1)
	s.expect("Applied", "admin", `acls:
- {principal: User:ci, operations: all, topic: good}
- {principal: User:ci, operations: [describe, describe-configs], cluster: true}
- {principal: User:ci, operations: describe, topic: other}
quotas: [{user: old, config: {request_percentage: 1}}]`, "--execute")
	before := s.export()
	const good = "topics:\n- name: good\n"
	s.expect("f.yaml:3: topic bad: INVALID_REPLICATION_FACTOR", "admin", good+"- {name: bad, replicas: 2}", "--execute")
	s.expect("f.yaml:3: share group q", "admin", good+"queues: [{name: q, topics: good, config: {share.delivery.count.limit: 99}}]", "--execute")
	s.expect("CLUSTER_AUTHORIZATION_FAILED", "ci", good+"acls: [{principal: User:a, operations: read, topic: good}]", "--execute")
	s.expect("CLUSTER_AUTHORIZATION_FAILED", "ci", good+"quotas: []", "--execute", "--prune=quotas", "--scope=old")
	s.expect("f.yaml:3: topic other: TOPIC_AUTHORIZATION_FAILED", "ci", good+"- name: other", "--execute")
	s.expect("declares nothing", "ci", "")
	s.expect("Planned 2 changes", "ci", good+"- name: other")
	s.expect("--prune and --scope together", "admin", good, "--prune=acls", "--scope=")
	s.expect("write users, acls", "admin", good, "--prune=topics", "--scope=*")
	_, err := s.apply("ci", good, "--check")
	if drift, _ := errors.AsType[child.StatusError](err); drift.Status != 3 {
		t.Errorf("--check returns %v", err)
	}
	if after := s.export(); after != before {
		t.Errorf("the cluster has changed:\n%s", after)
	}
}

// A failed export leaves an empty file, which must not look like a cluster without drift, or like drift.
func TestCheckRejectsAnEmptyFile(t *testing.T) {
	s := start(t, 1)
	valid := save(t, s.dir, "valid.yaml", "users: [{name: admin}]")
	for _, empty := range []string{"", "# nothing\n", "topics: []"} {
		for _, flags := range [][]string{{"--check"}, {"--check", valid}} {
			_, err := s.apply("admin", empty, flags...)
			_, isDrift := errors.AsType[child.StatusError](err)
			if isDrift || !strings.Contains(fmt.Sprint(err), "f.yaml:1: the file is empty, so nothing is checked") {
				t.Errorf("%q with %v returns %v", empty, flags, err)
			}
		}
	}
}

func TestFailedGrantRevokesNothing(t *testing.T) {
	s := start(t, 1)
	s.expect("Applied", "admin", "acls: [{principal: User:old, operations: read, topic: t}]", "--execute")
	r := s.pruningRun(s.Client)
	p, err := r.Plan(s.Ctx, s.load("{users: [], quotas: [], acls: [{principal: User:new, operations: read, topic: t}]}"))
	s.Must(err)
	p.NewACLs[0].Name = "" // the controller rejects it
	err = r.Execute(s.Ctx, p)
	if after := s.export(); err == nil || !strings.Contains(after, "User:old") || !strings.Contains(after, "name: ci") {
		t.Errorf("%v:\n%s", err, after)
	}
}

func TestCallerCanRunAgain(t *testing.T) {
	s := start(t, 1)
	const (
		resources = "topics: [{name: t}]\nqueues: [{name: q, topics: t}]\n"
		deny      = resources + "acls: [{principal: 'User:*', operations: all, topic: t, permission: deny}]"
	)
	s.expect("Applied", "admin", resources+`acls:
- {principal: User:ci, operations: alter, cluster: true}
- {principal: 'User:*', operations: all, topic: '*'}
- {principal: 'User:*', operations: all, group: q}
- {principal: 'User:*', operations: all, group: unused}`, "--execute")
	s.expect("f.yaml:3: DENY User:* ALL on TOPIC t could lock out User:ci", "ci", deny, "--execute")
	s.expect("Applied 1 change", "ci", resources+"acls: []", "--execute", "--prune=acls", "--scope=*")
	s.expect("ALLOW User:* ALL on GROUP q is not pruned", "ci", resources+"acls: []", "--prune=acls", "--scope=*")
	s.expect("No changes", "ci", resources, "--check")
	s.expect("Applied 1 change", "admin", deny, "--execute") // a super user loses nothing
	s.expect("No changes", "admin", deny, "--check")
}

// The user admin compares the stored keys. The user ci must try to log in, as on Apache Kafka.
func TestPasswordFollowsItsFileUnlessItWasSetManually(t *testing.T) {
	s := start(t, 1)
	s.expect("Applied", "admin", "acls: [{principal: User:ci, operations: alter, cluster: true}]", "--execute")
	for _, caller := range []string{"admin", "ci"} {
		name := "app-of-" + caller
		setManually := func(verb, password string) {
			_, err := rig.CommandWith(t, s.as("admin", "admin"), cli.UserCommand(), verb, name, "--password-file", save(t, s.dir, "manual", password))
			s.Must(err)
		}
		declare := func(password, wantOutput, wantValid string) {
			t.Helper()
			save(t, s.dir, "password", password)
			s.expect(wantOutput, caller, "users: [{name: "+name+", passwordFile: password, keepManualPassword: true}]", "--execute")
			nc, err := s.as(name, wantValid).Dialer.Dial(s.Ctx, s.Addr(1))
			s.Must(err)
			nc.Close()
		}
		setManually("create", "secret1")
		declare("secret1", "manual -> file", "secret1")
		declare("\ufeffsecret1\r\n", "No changes", "secret1")
		declare("secret2", "Applied 1 change", "secret2")
		setManually("set-password", "secret3")
		declare("secret2", "keeps a password", "secret3")
	}
	save(t, s.dir, "password", "secret ")
	s.expect("ends with a space", "admin", "users: [{name: a, passwordFile: password}]")
	s.expect("Applied 2 changes", "ci", "users: [{name: ci, passwordFile: manual}, {name: z, passwordFile: manual}]", "--execute")
	s.expect("f.yaml:1: passwordFile of a: ", "admin", "users: [{name: a, passwordFile: secret}]")
	s.expect("f.yaml:1: passwordEnv of a: it is empty or not set", "admin", "users: [{name: a, passwordEnv: secret}]")
}

func TestNarrowedMechanismStopsWorking(t *testing.T) {
	s := start(t, 1)
	save(t, s.dir, "password", "secret")
	s.expect("Applied", "admin", "users: [{name: app, passwordFile: password}]", "--execute")
	const narrowed = "users: [{name: app, mechanisms: SCRAM-SHA-512}]"
	s.expect("- user app: mechanism SCRAM-SHA-256", "admin", narrowed, "--execute")
	s.expect("No changes", "admin", narrowed)
	if _, err := s.as("app", "secret").Dialer.Dial(s.Ctx, s.Addr(1)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a login with SCRAM-SHA-256 returns %v", err)
	}
	s.Must(s.NewClient(kgo.SASL(rig.Scram512("app", "secret"))).Ping(s.Ctx))
	s.expect("admin keeps SCRAM-SHA-256", "admin", "users: [{name: admin, mechanisms: SCRAM-SHA-512}]", "--execute")
}

// A reassignment adds replicas for a while, and a broker that is down must not prevent a shorter retention.
func TestSickClusterCanBeChanged(t *testing.T) {
	s := start(t, 3)
	s.CreateTopic("moving", nil, []int32{1})
	s.CreateTopic("leaderless", nil, []int32{3})
	s.Stop(3)
	_, err := s.Admin.AlterPartitionAssignments(s.Ctx, kadm.AlterPartitionAssignmentsReq{"moving": {0: {3}}})
	s.Must(err)
	s.expect("Applied 1 change", "admin", "topics: [{name: moving, replicas: 1}, {name: leaderless, config: {retention.ms: 1h}}]", "--execute", "--confirm-deletion=leaderless")
}

func TestInternalTopicGetsSettingsAndIsNotExported(t *testing.T) {
	s := start(t, 1)
	const file = "topics: [{name: __consumer_offsets, config: {segment.ms: 1h}}]"
	s.expect("at its first use", "admin", file, "--execute")
	_, err := s.Admin.FetchOffsets(s.Ctx, "any")
	if !errors.Is(err, kerr.GroupIDNotFound) {
		s.Must(err)
	}
	s.expect("Applied 1 change", "admin", file, "--execute", "--prune=settings", "--scope=*")
	s.CreateTopic("__gregor_mirror_access", nil, []int32{1})
	if text := s.export(); strings.Contains(text, "__") {
		t.Errorf("the export has an internal topic:\n%s", text)
	}
}

func TestQueueStartsWhereItIsDeclared(t *testing.T) {
	s := start(t, 1)
	s.CreateTopic("jobs", nil, []int32{1})
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "jobs"}).FirstErr())
	const file = "topics: [{name: jobs}]\nqueues: [{name: all, topics: jobs, from: earliest}, {name: new, topics: jobs, from: latest}]"
	s.expect(`records in jobs already: give the queue new "from: earliest"`, "admin", strings.Replace(file, ", from: latest", "", 1), "--execute")
	s.expect("Applied 14 changes", "admin", file, "--execute")
	for name, want := range map[string]int64{"all": 0, "new": 1} {
		offsets := share.AskOffsets(s.Ctx, s.Client, name)[name]
		s.Must(offsets.Err)
		if got := offsets.Topics[0].Partitions[0].StartOffset; got != want {
			t.Errorf("%s starts at %d, want %d", name, got, want)
		}
	}
	_, err := s.Admin.DeleteTopic(s.Ctx, "jobs")
	s.Must(err)
	s.expect("No changes", "admin", s.export())
	s.expect("Applied 3 changes", "admin", file, "--execute")
}

func TestQueueWithWorkersGetsAnotherTopic(t *testing.T) {
	s := start(t, 1)
	s.CreateTopic("old", nil, []int32{1})
	s.expect("Applied", "admin", "topics: [{name: a}]\nqueues: [{name: q, topics: a}]", "--execute")
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "a"}).FirstErr())
	worker := s.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("a"))
	s.Must(worker.PollFetches(s.Ctx).Err())
	before := s.export()
	const skipping = "topics: [{name: b}]\nqueues: [{name: q, topics: [a, b, old], from: latest}]"
	s.expect("f.yaml:2: the queue q has running workers", "admin", skipping, "--execute")
	if after := s.export(); after != before {
		t.Fatalf("the cluster has changed:\n%s", after)
	}
	const withOtherTeams = `topics: [{name: b}, {name: other}]
queues:
- {name: q, topics: [a, b, old], from: latest}
- {name: audit, topics: b}
- {name: other, topics: other}`
	s.expect("the plan omits queue q, topic b, queue audit", "admin", withOtherTeams, "--execute")
	s.expect("No changes", "admin", "topics: [{name: other}]\nqueues: [{name: other, topics: other}]", "--check")
	_, err := s.apply("admin", withOtherTeams, "--check")
	if drift, _ := errors.AsType[child.StatusError](err); drift.Status != 3 {
		t.Errorf("--check returns %v", err)
	}
	const file = "topics: [{name: a}, {name: b}]\nqueues: [{name: q, topics: [a, b]}]"
	s.expect("Applied 2 changes", "admin", file, "--execute")
	s.expect("No changes", "admin", file, "--check")
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "b"}).FirstErr())
	worker.Close()
	s.Must(s.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("b")).PollFetches(s.Ctx).Err())
}

// The topic dlq.b stands for one that was deleted, and then created again without its setting.
func TestDeadLetterTopicsAreRepaired(t *testing.T) {
	s := start(t, 1)
	const file = `topics: [{name: jobs}]
queues:
- {name: a, topics: jobs, config: {errors.deadletterqueue.topic.name: dlq.a}}
- {name: b, topics: jobs, config: {errors.deadletterqueue.topic.name: dlq.b}}`
	s.expect("Applied", "admin", file, "--execute")
	_, err := s.Admin.DeleteTopics(s.Ctx, "dlq.a", "dlq.b")
	s.Must(err)
	s.CreateTopic("dlq.b", nil, []int32{1})
	s.expect("differs by 5 changes", "admin", file, "--check")
	s.expect("+ topic dlq.a\n", "admin", file, "--execute")
	s.expect("No changes", "admin", s.export(), "--prune=settings", "--scope=*")
}

func TestDeadLetterTopicKeepsToTheTopicRules(t *testing.T) {
	s := start(t, 1)
	s.CreateTopic("large", map[string]string{"max.message.bytes": "3000000"}, []int32{1})
	rule := kadm.AlterConfig{Name: "gregor.topic.rules.settings", Value: new("max.message.bytes=..1048588")}
	_, err := s.Admin.AlterBrokerConfigs(s.Ctx, []kadm.AlterConfig{rule})
	s.Must(err)
	for _, name := range []string{"plain", "large"} {
		file := fmt.Sprintf("topics: [{name: %s}]\n"+
			"queues: [{name: %[1]s, topics: %[1]s, config: {errors.deadletterqueue.topic.name: dlq.%[1]s}}]", name)
		s.expect("Applied", "admin", file, "--execute")
		s.expect("No changes", "admin", file, "--check")
		s.command(fmt.Sprintf("share create other-%s %[1]s --dead-letter-topic dlq.other-%[1]s", name))
	}
	s.expect("POLICY_VIOLATION", "admin", `topics: [{name: dlq.own, config: {max.message.bytes: 2000000}}]
queues: [{name: own, topics: plain, config: {errors.deadletterqueue.topic.name: dlq.own}}]`)
}

func TestExportCarriesTheRetentionOfTheBrokers(t *testing.T) {
	old := start(t, 1)
	_, err := old.Admin.AlterBrokerConfigs(old.Ctx, []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("-1")}})
	old.Must(err)
	old.CreateTopic("ledger", nil, []int32{1})
	exported := old.export()
	old.expect("No changes", "admin", exported, "--check", "--prune=settings", "--scope=*")
	s := start(t, 1)
	s.expect("+ topic ledger: retention.ms -1\n", "admin", exported, "--execute")
	s.expect("No changes", "admin", exported, "--check", "--prune=settings", "--scope=*")
}

func TestCheckNeedsOnlyTheRightsThatItNames(t *testing.T) {
	s := start(t, 1)
	save(t, s.dir, "password", "secret")
	const file = `topics: [{name: t}]
queues: [{name: q, topics: t, config: {errors.deadletterqueue.topic.name: dlq.t}}]
users: [{name: app, passwordFile: password}]
quotas: [{user: app, config: {request_percentage: 1}}]`
	s.expect("needs DESCRIBE, DESCRIBE_CONFIGS on the cluster", "ci", file, "--check")
	s.expect("Applied", "admin", `acls:
- {principal: User:ci, operations: [describe, describe-configs], cluster: true}
- {principal: User:ci, operations: [describe, describe-configs], topic: '*'}
- {principal: User:ci, operations: [describe, describe-configs], group: '*'}`, "--execute")
	s.expect("the cluster differs", "ci", file, "--check")
	s.expect("Applied", "admin", file, "--execute")
	s.expect("No changes", "ci", file, "--check")
}

func TestCheckSeesTheReplicasOfEveryPartition(t *testing.T) {
	s := start(t, 2)
	s.CreateTopic("t", nil, []int32{1}, []int32{2})
	s.Must(s.WaitInSync(s.Ctx))
	const file = "topics: [{name: t, replicas: 1}]"
	s.expect("No changes", "admin", file, "--check")
	_, err := s.Admin.AlterPartitionAssignments(s.Ctx, kadm.AlterPartitionAssignmentsReq{"t": {1: {2, 1}}})
	s.Must(err)
	s.Until("the new replica is in sync", func() bool {
		topics, err := s.Admin.ListTopics(s.Ctx, "t")
		return err == nil && len(topics["t"].Partitions[1].ISR) == 2
	})
	s.Must(s.WaitInSync(s.Ctx))
	s.expect("and in the replicas of t", "admin", file, "--check")
	s.expect("<nil>", "admin", file, "--check", "--keep-layout")
}

func TestProtectedRecordsNeedAConfirmation(t *testing.T) {
	s := start(t, 1)
	s.expect("Applied", "admin", "topics: [{name: a}, {name: b}]", "--execute", "--protect-records")
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "a"}, &kgo.Record{Topic: "b"}).FirstErr())
	const file = "topics: [{name: a, config: {retention.ms: 1h}}, {name: b, config: {retention.ms: 1h}}]"
	s.expect("add --confirm-deletion b", "admin", file, "--execute", "--confirm-deletion=a")
	s.expect("Applied 2 changes", "admin", file, "--execute", "--protect-records", "--confirm-deletion=a, b")
	s.expect("Planned 2 changes", "admin", "topics: [{name: a}, {name: b}]", "--prune=settings", "--scope=a, b")
}

func TestFolderAsPeopleSaveIt(t *testing.T) {
	dir := t.TempDir()
	save(t, dir, "a.YML", "\ufefftopics:\r\n- name: a\r\n")
	save(t, dir, "team/b.yaml", "\xff\xfe"+strings.Join(strings.Split("topics: [{name: b}]", ""), "\x00")+"\x00")
	save(t, dir, "..data/a.yaml", "topics: [{name: a}]")
	save(t, dir, "README.md", "text")
	f, err := apply.Load([]string{dir, dir + "/./a.YML"})
	if err != nil || len(f.Topics) != 2 {
		t.Errorf("got %v, %v", f, err)
	}
	if _, err := apply.Load([]string{t.TempDir()}); err == nil {
		t.Error("an empty folder is accepted")
	}
}

func TestTenThousandTopicsTakeFewRequests(t *testing.T) {
	s := start(t, 1)
	f := &spec.File{}
	for i := range 10_000 {
		f.Topics = append(f.Topics, spec.Topic{Name: fmt.Sprint("t", i), Partitions: 1, Config: map[string]string{"retention.ms": "1d"}})
	}
	var requests atomic.Int32
	r := apply.Run{Client: s.NewClient(kgo.WithHooks(onRequest(func() { requests.Add(1) })))}
	planAndExecute := func(wantChanges int, maxRequests int32) {
		t.Helper()
		requests.Store(0)
		p, err := r.Plan(s.Ctx, f)
		s.Must(err)
		t.Logf("%d changes, %d requests", len(p.Changes), requests.Load())
		if len(p.Changes) != wantChanges || requests.Load() > maxRequests {
			t.Errorf("want %d changes, and at most %d requests", wantChanges, maxRequests)
		}
		s.Must(r.Execute(s.Ctx, p))
		s.Must(s.WaitInSync(s.Ctx))
	}
	planAndExecute(30_000, 15)
	planAndExecute(0, 30)
	for _, topic := range f.Topics {
		topic.Config["retention.ms"] = "1h"
	}
	planAndExecute(10_000, 55) // the consequences need the settings again
}
