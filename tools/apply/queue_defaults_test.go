package apply_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// expectOf runs a command as a user, and looks for a text in the output and the error.
func (s site) expectOf(user string, cmd *cobra.Command, line, want string) {
	s.T.Helper()
	got := fmt.Sprint(rig.CommandWith(s.T, s.as(user, user), cmd, strings.Fields(line)...))
	if !strings.Contains(got, want) {
		s.T.Fatalf("%s: got %s\nwant %q", line, got, want)
	}
}

func TestTeamGetsItsDeadLetters(t *testing.T) {
	s := start(t, 1)
	s.command("acl allow User:ci all --topic shop. --group shop. --prefixed")
	s.command("topic create shop.mails")
	s.expectOf("ci", cli.ShareCommand(), "create shop.a shop.mails", "dlq.queue.shop.a")
	s.expectOf("ci", cli.ShareCommand(), "create shop.b shop.mails --dead-letter-topic shop.dead", "created")
	s.expect("Applied", "ci", "queues: [{name: shop.c, topics: shop.mails}]", "--execute")
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "shop.mails", Value: []byte("job")}).FirstErr())
	for queue, topic := range map[string]string{"shop.a": "dlq.queue.shop.a", "shop.b": "shop.dead", "shop.c": "dlq.queue.shop.c"} {
		worker := s.NewClient(kgo.ShareGroup(queue), kgo.ConsumeTopics("shop.mails"))
		worker.PollFetches(s.Ctx).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckReject) })
		s.Must(worker.FlushAcks(s.Ctx))
		letters := s.NewClient(kgo.ConsumeTopics(topic)).PollFetches(s.Ctx).Records()
		if len(letters) != 1 || string(letters[0].Value) != "job" {
			t.Fatalf("%s has the letters %v", topic, letters)
		}
	}
	s.command("acl allow User:ci all --transactional-id shop. --prefixed")
	s.expectOf("ci", cli.ShareCommand(), "redrive shop.a", "1 letter sent")
}

func TestUnusableLetterTopicChangesNothing(t *testing.T) {
	s := start(t, 1)
	s.command("acl allow User:ci all --topic shop. --group shop. --prefixed")
	s.command("acl allow User:ci read describe-configs --topic foreign")
	s.command("topic create shop.mails foreign dlq.queue.shop.taken")
	s.command("topic create shop.table --config cleanup.policy=compact")
	s.command("share create other foreign")
	s.command("acl deny User:ci all --topic dlq.queue.shop.denied")
	before := s.export()
	const set = "set group shop.q errors.deadletterqueue.topic.name="
	s.expectOf("ci", cli.ConfigCommand(), set+"dlq.queue.other", "needs WRITE or ALTER_CONFIGS")
	s.expectOf("ci", cli.ConfigCommand(), set+"shop.table", "compaction would delete")
	s.expectOf("ci", cli.ConfigCommand(), set+"__shop", "must not begin with __")
	s.expectOf("admin", cli.ConfigCommand(), "set topic dlq.queue.other cleanup.policy=compact", "compaction would delete")
	s.expectOf("ci", cli.ShareCommand(), "create shop.denied foreign", "--dead-letter-topic names another one, or none")
	s.expectOf("ci", cli.ShareCommand(), "create shop.taken shop.mails", "is no dead-letter topic")
	s.expect("can name another one, or none", "ci", "queues: [{name: shop.denied, topics: foreign}]", "--execute")
	s.expect("is not a dead-letter topic", "ci", "queues: [{name: shop.taken, topics: shop.mails}]", "--execute")

	_, err := s.Admin.AlterBrokerConfigs(s.Ctx, []kadm.AlterConfig{{Name: "errors.deadletterqueue.topic.name.prefix", Value: new("dead.")}})
	s.Must(err)
	s.expectOf("ci", cli.ShareCommand(), "create shop.q shop.mails --dead-letter-topic shop.dead", `must begin with "dead."`) // ci cannot read the prefix
	s.expect(`must begin with "dead."`, "ci", "queues: [{name: shop.q, topics: shop.mails, config: {errors.deadletterqueue.topic.name: shop.dead}}]", "--execute")
	s.expectOf("admin", cli.ShareCommand(), "create shop.q shop.mails --dry-run", "dlq.queue.shop.q")
	if after := s.export(); after != before {
		t.Errorf("the cluster has changed:\n%s", after)
	}
	s.expectOf("ci", cli.ShareCommand(), "create shop.q foreign --dead-letter-topic none", "created")
	s.expectOf("ci", cli.ShareCommand(), "create shop.r foreign", "created")
	s.expect("Applied", "ci", "queues: [{name: shop.s, topics: foreign}]", "--execute")
}

func TestQueueKeepsTheDefaultTopicOfTheLastRelease(t *testing.T) {
	s := start(t, 1)
	s.command("topic create jobs")
	s.command("share create q jobs --dead-letter-topic jobs.dlq.q")
	s.expectOf("admin", cli.ShareCommand(), "create q jobs --add-defaults", "unchanged")
	s.expect("No changes", "admin", "queues: [{name: q, topics: jobs}]", "--prune=settings", "--scope=*")
	fixes := []string{"topic rename jobs.dlq.q dlq.queue.q --execute", "share create q jobs --dead-letter-topic dlq.queue.q"}
	for _, fix := range fixes {
		s.expectOf("admin", cli.DoctorCommand(), "", "'gregor "+fix+"'")
	}
	for _, fix := range fixes {
		s.command(fix)
	}
	if report, _ := rig.CommandWith(t, s.as("admin", "admin"), cli.DoctorCommand()); strings.Contains(report, "dlq") {
		t.Errorf("doctor prints\n%s", report)
	}
	if exported := s.export(); !strings.Contains(exported, "errors.deadletterqueue.group.enable") {
		t.Errorf("the export lacks the dead-letter topic:\n%s", exported)
	}
}

func TestOnlyNewQueuesGetTheFailureDefaults(t *testing.T) {
	s := start(t, 1)
	s.command("topic create jobs")
	const declined = "--retry-delay 0 --dead-letter-topic none"
	s.command("share create old jobs " + declined)
	s.expectOf("admin", cli.ConfigCommand(), "unset group old errors.deadletterqueue.topic.name gregor.share.retry.backoff.ms", "<nil>")
	s.command("share create declined jobs " + declined)
	s.command("share create new jobs")
	for _, name := range []string{"old", "declined", "new"} {
		s.expectOf("admin", cli.ShareCommand(), "create "+name+" jobs", "unchanged")
		s.expect("No changes", "admin", "queues: [{name: "+name+", topics: jobs}]")
	}
	prune := []string{"--prune=settings", "--scope=*"}
	s.expect("No changes", "admin", "queues: [{name: new, topics: jobs}, {name: old, topics: jobs}]", prune...)
	exported := s.export()
	s.expect("No changes", "admin", exported, prune...)
	other := start(t, 1)
	other.expect("Applied", "admin", exported, "--execute")
	if copied := other.export(); copied != exported {
		t.Errorf("the copy is\n%s\nwant\n%s", copied, exported)
	}

	const fix = "create old jobs --add-defaults"
	report, _ := rig.CommandWith(t, s.as("admin", "admin"), cli.DoctorCommand())
	if !strings.Contains(report, "'gregor share "+fix+"'") || strings.Count(report, "--add-defaults") != 1 {
		t.Errorf("doctor prints\n%s", report)
	}
	if out := s.command("share " + fix); !strings.Contains(out, "dlq.queue.old") || !strings.Contains(out, "30000") {
		t.Errorf("the fix prints\n%s", out)
	}
}

// workFirst makes the group that a worker leaves if it starts before its queue is created.
func (s site) workFirst(group, topic string, start int64) {
	s.Must(share.SetStarts(s.Ctx, s.Client, group, []share.Start{{Topic: topic, Start: start}}))
}

func TestGroupOfWorkersBecomesANewQueue(t *testing.T) {
	s := start(t, 1)
	s.command("topic create jobs")
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "jobs"}, &kgo.Record{Topic: "jobs"}).FirstErr())
	s.command("share create model jobs --from latest --dead-letter-topic dlq.all")
	settingsOf := func(name string) map[string]string {
		return transfer.ReadGroupSettings(s.Ctx, s.Client, []string{name})[name].Own
	}
	for i, c := range []struct {
		start  int64
		from   string
		isLate bool
	}{{2, "earliest", true}, {2, "", true}, {2, "latest", false}, {0, "earliest", false}, {0, "", false}, {0, "latest", false}} {
		byCommand, byFile := fmt.Sprint("command", i), fmt.Sprint("file", i)
		line := "create " + byCommand + " jobs --dead-letter-topic dlq.all"
		file := "queues: [{name: " + byFile + ", topics: jobs, config: {errors.deadletterqueue.topic.name: dlq.all}"
		if c.from != "" {
			line += " --from " + c.from
			file += ", from: " + c.from
		}
		file += "}]"
		s.workFirst(byCommand, "jobs", c.start)
		s.workFirst(byFile, "jobs", c.start)
		s.expect("differs", "admin", file, "--check")
		_, commandErr := rig.CommandWith(t, s.as("admin", "admin"), cli.ShareCommand(), strings.Fields(line)...)
		_, fileErr := s.apply("admin", file, "--execute")
		for name, err := range map[string]error{byCommand: commandErr, byFile: fileErr} {
			namesReset := strings.Contains(fmt.Sprint(err), "'gregor share reset "+name+" jobs --to earliest'")
			if namesReset != c.isLate || (err != nil) != c.isLate {
				t.Errorf("%s, %+v: error %v", name, c, err)
			}
			if got := settingsOf(name); !maps.Equal(got, settingsOf("model")) || s.startOffsets(name)["jobs"] != c.start {
				t.Errorf("%s, %+v: settings %v, starts %v", name, c, got, s.startOffsets(name))
			}
		}
		if out := s.command("share " + line); !strings.Contains(out, "unchanged") {
			t.Errorf("%+v: the second run prints %s", c, out)
		}
		s.expect("No changes", "admin", file, "--check")
	}
}

func TestRunningWorkerThatHasSkippedJobsIsReported(t *testing.T) {
	s := start(t, 1)
	s.command("topic create jobs")
	s.Must(s.Client.ProduceSync(s.Ctx, &kgo.Record{Topic: "jobs", Value: []byte("old")}).FirstErr())
	worker := s.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("jobs"))
	s.Until("the worker has skipped the job", func() bool { return s.startOffsets("q")["jobs"] == 1 })
	s.expect("No changes", "admin", s.export(), "--check", "--prune=settings", "--scope=*")
	const file = "topics: [{name: more}]\nqueues: [{name: q, topics: [jobs, more], from: earliest}]"
	s.expect("'gregor share reset q jobs --to earliest'", "admin", file, "--execute")
	s.expect("No changes", "admin", file, "--check")
	s.expectOf("admin", cli.ConfigCommand(), "show group q", "dlq.queue.q")
	worker.Close()
	s.command("share reset q jobs --to earliest --execute")
	if jobs := s.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("jobs")).PollFetches(s.Ctx).Records(); len(jobs) != 1 {
		t.Errorf("after the reset, a worker gets %v", jobs)
	}
}

func TestLimitOfHoldsIsNamed(t *testing.T) {
	users := []rig.User{{Name: "admin", Password: "admin", Super: true}, {Name: "ci", Password: "ci"}}
	for _, properties := range []map[string]string{{"log.retention.hours": "168"}, {"gregor.retention.hold.ms": "0"}} {
		o := rig.Options{Nodes: 1, Users: users, Properties: properties}
		s := site{rig.Start(t, o, kgo.SASL(rig.Scram512("admin", "admin"))), t.TempDir()}
		s.command("acl allow User:ci all --topic shop. --group shop. --prefixed")
		s.command("topic create shop.jobs")
		for _, user := range []string{"admin", "ci"} {
			out, err := rig.CommandWith(t, s.as(user, user), cli.ShareCommand(), "create", "shop."+user, "shop.jobs")
			s.Must(err)
			for _, warning := range []string{"shop.jobs deletes unfinished jobs after 168h", "deletes dead letters after 168h"} {
				if strings.Contains(out, warning) != (properties["gregor.retention.hold.ms"] != "") {
					t.Errorf("with %v, %s gets\n%s", properties, user, out)
				}
			}
		}
		s.expectOf("admin", cli.ConfigCommand(), "set topic shop.jobs retention.ms=-1", "<nil>")
		if out := s.command("share create shop.admin shop.jobs"); strings.Contains(out, "unfinished jobs") {
			t.Errorf("without a limit, the command prints\n%s", out)
		}
	}
}

func TestSkippedChecksAreNamed(t *testing.T) {
	s := start(t, 1)
	s.command("topic create jobs")
	s.command("share create ordered jobs --order key")
	s.command("acl allow User:ci read alter --topic jobs")
	s.command("acl allow User:ci describe --group ordered")
	s.command("acl allow User:ci all --topic own --group own")
	s.command("acl allow User:ci alter --cluster")
	s.command("share create hidden jobs")
	s.expectOf("ci", cli.ClusterCommand(), "wait", "not checked whether long jobs run in hidden")
	s.expectOf("ci", cli.ShareCommand(), "create own jobs --dead-letter-topic own --dry-run", "the limit of jobs is not known")
	s.expectOf("ci", cli.ShareCommand(), "create own jobs --dead-letter-topic own --scheduled", "not checked whether jobs keeps")
	s.expectOf("ci", cli.ACLCommand(), "deny Role:eve read --topic jobs", "not checked whether Role:eve matches")
}
