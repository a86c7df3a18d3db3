//go:build synctests

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
)

// says expects an output that matches. The error of the command, or <nil>, is at its end.
func (c *previewCluster) says(user, line, want string) {
	c.T.Helper()
	out, err := c.try(user, line)
	if out = fmt.Sprint(out, err); !regexp.MustCompile("(?s)" + want).MatchString(out) {
		c.T.Fatalf("%s runs %s: want %s, got\n%s", user, line, want, out)
	}
	time.Sleep(time.Second) // until all brokers show a change
}

func (c *previewCluster) write(topic string, n int, age time.Duration) {
	for range n {
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Key: []byte("k"), Timestamp: time.Now().Add(-age)}).FirstErr())
	}
}

const needsExecute = `nothing was changed, because this can lose data for good: add --execute`

func TestScriptsNeedExecuteOnlyToLoseRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{}, "Describe", "AlterConfigs")
		c.must("topic create empty full compacted --partitions 1")
		c.says("team", "config set topic empty retention.ms=1h cleanup.policy=compact,delete", `<nil>`)
		c.says("team", "config set topic compacted cleanup.policy=compact", `<nil>`)
		c.write("full", 3, 2*time.Hour)
		c.write("compacted", 3, 2*time.Hour)
		c.says("team", "config set topic compacted retention.ms=1h", `^Cluster [^\n]*\n1 configuration changed\n<nil>`)
		c.says("team", "config set topic compacted cleanup.policy=compact,delete", `older than 1 h.*up to 3 records.*`+needsExecute)
		c.says("team", "config set topic full retention.ms=30d", `<nil>`)
		c.says("team", "config set topic full retention.ms=1d", `no record yet.*`+needsExecute)
		c.says("team", "config set topic full retention.ms=1d --execute", `<nil>`)
		c.says("team", "config unset topic full retention.ms --dry-run", `^retention.ms changes from 1 d to 7 d.\n1 configuration would`)
		c.says("team", "config set topic full retention.bytes=10", `exceeds 10 B. That is up to \d+ B now.*`+needsExecute)
		c.says("team", "config set topic full cleanup.policy=compact", `Compaction deletes.*up to 3 records.*`+needsExecute)
		c.says("team", "config set topic empty gregor.mirror.source=there", `<nil>`)
		c.says("team", "config unset topic empty gregor.mirror.source --dry-run", `can no longer fill empty`)
		c.says("admin", "topic add-partitions empty --to 2 --dry-run", `A mirror or a restore fills empty`)
		c.says("admin", "topic empty empty", `A mirror or a restore fills empty`)
		c.says("team", "topic delete full --dry-run", `^topic full: TOPIC_AUTHORIZATION_FAILED`)
		c.says("admin", "topic delete full", `full: deleted\n<nil>`)
		c.says("admin", "topic delete full --purge", `cannot undelete it any more.*`+needsExecute)

		c.says("admin", "config set broker gregor.retention.hold.ms=30d", `older than 30 d.*includes unfinished jobs and dead letters.*`+needsExecute)
		c.says("admin", "config set broker gregor.retention.from.arrival=false", `includes new records with old timestamps.*`+needsExecute)
		c.says("admin", "config set broker log.retention.ms=30d", `<nil>`)
		c.says("admin", "config set group g gregor.group.start.policy=kafka", `loses its offsets.*`+needsExecute)
		c.says("admin", "config set broker gregor.offsets.retention.max.minutes=60", `loses its offsets.*`+needsExecute)
		c.says("admin", "config set group g gregor.offsets.retention.max.minutes=999999", `<nil>`)
		c.says("admin", "config set broker 1 log.retention.ms=40d", `<nil>`)
		c.says("admin", "config set broker log.retention.ms=35d", `<nil>`)
		c.says("admin", "config unset broker 1 log.retention.ms", `from 40 d to 35 d.*`+needsExecute)
		c.says("admin", "config set broker gregor.topic.undelete.ms=0", `<nil>`)
		c.says("admin", "topic delete compacted", `with 3 records.*gregor.topic.undelete.ms is 0.*`+needsExecute)
	})
}

func TestNoSettingDropsJobsWithoutAConfirmation(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{})
		c.must("topic create jobs --partitions 1")
		c.must("share create q jobs --delay 1h")
		c.says("admin", "share create q jobs --dead-letter-topic none", `<nil>`)
		c.says("admin", "share create q jobs --dead-letter-topic letters", `<nil>`)
		c.write("jobs", 3, 0)
		c.says("admin", "config set group q gregor.share.max.age.ms=2h --dry-run", `from no limit to 2 h.*dead-letter topic letters.*up to 3 unfinished jobs`)
		c.says("admin", "config set group q gregor.share.max.age.ms=2h", `<nil>`)
		c.says("admin", "config unset group q errors.deadletterqueue.topic.name", `without a dead letter.*`+needsExecute)
		c.says("admin", "share create q jobs --dead-letter-topic none", `without a dead letter.*`+needsExecute)
		c.says("admin", "share create q jobs --dead-letter-topic none --execute", `<nil>`)
		c.says("admin", "share create q jobs --max-age 90m --dry-run", `drops the jobs that are older than 1 h 30 min.*<nil>`)
		c.says("admin", "share create q jobs --max-age 90m", needsExecute)
		c.says("admin", "config set topic jobs retention.ms=90d", `<nil>`)
		c.says("admin", "config set topic jobs gregor.retention.hold.ms=90d", `includes unfinished jobs.*`+needsExecute)
		c.says("admin", "share create new jobs --from earliest --max-age 1s --dead-letter-topic none", `up to 3 unfinished jobs.*`+needsExecute)
		c.says("admin", "share create new jobs --from earliest --max-age 1s", `new: created.*<nil>`)
		c.write("letters", 1, 0)
		c.says("admin", "config set topic letters gregor.retention.hold.ms=7d", `dead letters.*`+needsExecute)
	})
}

func TestQueueOfAnotherTeamIsProtectedAndNotNamed(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := rig.Options{}
		for _, op := range []string{"Alter", "AlterConfigs"} {
			o.ACLs = append(o.ACLs, rig.ACL{User: "team", Operation: op, Resource: "Topic", Name: "*"})
		}
		o.ACLs = append(o.ACLs, rig.ACL{User: "team", Operation: "Read", Resource: "Group", Name: "unordered"})
		c := startPreviews(t, o)
		c.must("topic create jobs plain shared --partitions 1")
		c.must("share create secret jobs --order key")
		c.write("jobs", 1, 0)
		c.write("plain", 1, 0)
		c.must("share create unordered shared")
		c.settle()
		c.says("team", "topic add-partitions shared --to 2", `<nil>`)
		c.says("team", "topic add-partitions plain --to 2", `^Cluster [^\n]*\nplain: has 2 partitions\n<nil>`)
		c.says("team", "config set topic plain gregor.retention.hold.ms=90d", `<nil>`)
		c.says("team", "topic add-partitions jobs --to 2", `order of a queue whose settings you may not read: .*--confirm-reordering jobs$`)
		c.says("team", "config set topic jobs gregor.retention.hold.ms=90d", needsExecute)
		if out, _ := c.try("team", "topic add-partitions jobs --to 2 --dry-run -o json"); strings.Contains(out, "secret") {
			t.Errorf("the team learns %s", out)
		}
	})
}

func TestPreviewOfADeletionAsksTheController(t *testing.T) {
	schema := filepath.Join(t.TempDir(), "s.avsc")
	rig.Must(t, os.WriteFile(schema, []byte(`"string"`), 0o600))
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{Nodes: 1, Controllers: 1, SchemaRegistry: true,
			NodeProperties: map[int]map[string]string{2: {"gregor.topic.undelete.ms": "7200000"}}})
		c.must("topic create t")
		c.says("admin", "topic delete t absent --dry-run", `You can undelete it for 2 h.*t: would be deleted\ntopic absent: UNKNOWN_TOPIC`)
		c.must("schema register s %s", schema)
		c.says("admin", "topic delete _schemas --dry-run", `^topic _schemas: POLICY_VIOLATION.*protected`)
		c.says("admin", "topic add-partitions t --to 100000", `INVALID_PARTITIONS.*at most 10,000 partitions`)
	})
}

func TestAuditTopicIsNotRenamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audit.log")
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{Properties: map[string]string{"gregor.audit.log.topic": "audit", "gregor.audit.log.file": file}})
		c.Until("the audit topic exists", func() bool {
			_, err := c.try("admin", "topic describe audit")
			return err == nil
		})
		c.says("admin", "topic rename audit other", `write their audit log to audit`)
	})
}

func TestGrowthAndPruningNeedTheirOwnConfirmation(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	rig.Must(t, os.WriteFile(file, []byte("topics: [{name: jobs, partitions: 3}]"), 0o600))
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{})
		c.must("topic create jobs --partitions 1 --config retention.ms=-1")
		c.must("share create workers jobs --order key")
		c.write("jobs", 2, 0)
		c.says("admin", "topic add-partitions jobs --to 2 --execute", `break the order of workers.*2 unfinished jobs.*nothing was changed.*--confirm-reordering jobs$`)
		c.says("admin", "topic add-partitions jobs --to 2 --confirm-reordering jobs", `jobs: has 2 partitions\n<nil>`)
		apply := "apply " + file + " --prune settings --scope jobs --execute"
		c.says("admin", apply, `ORDER OF A QUEUE.*CAN DELETE RECORDS.*--confirm-deletion jobs\n.*--confirm-reordering jobs$`)
		c.says("admin", apply+" --confirm-deletion jobs", `nothing was changed.*--confirm-reordering jobs$`)
		c.says("admin", apply+" --confirm-reordering jobs", `nothing was changed.*--confirm-deletion jobs$`)
		c.says("admin", apply+" --confirm-reordering jobs --confirm-deletion jobs", `Applied 2 changes`)
	})
}

func TestDrainSaysThatItsCordonPreventsNewTopics(t *testing.T) {
	for factor, want := range map[string]string{"3": "Topics can no longer be created with the default of 3 replicas", "2": "New topics get at most 2 replicas"} {
		t.Run("factor "+factor, func(t *testing.T) { rig.Run(t, func(t *testing.T) { drainOneOfThree(t, factor, want) }) })
	}
}

func drainOneOfThree(t *testing.T, factor, want string) {
	c := startPreviews(t, rig.Options{Nodes: 3, Properties: map[string]string{"default.replication.factor": factor}})
	c.must("topic create wide --replicas 3")
	c.must("topic create narrow --replicas 1 --partitions 3")
	c.says("admin", "cluster drain 3", want+`. Partitions can no longer be added to 1 topic.*cannot create its topics for groups`)
	c.says("admin", "logdir cordon --broker 3 --dry-run", want)
	c.says("admin", "cluster drain 3 --execute --partial", `Broker 3 is cordoned`)
	time.Sleep(10 * time.Second)
	if _, err := c.try("admin", "topic create new"); (err != nil) != (factor == "3") {
		t.Errorf("with the factor %q, a new topic gets %v", factor, err)
	}
	c.says("admin", "topic add-partitions wide --to 2", `INVALID_REPLICATION_FACTOR`)
}

func TestPreviewIsOutdatedOnlyByWorseConsequences(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{})
		c.must("topic create t --partitions 1")
		c.write("t", 100, 0)
		after := func(line string, change func(), isOutdated bool) {
			t.Helper()
			shown, err := c.preview("admin", line)
			c.Must(err)
			change()
			c.settle()
			now, err := c.preview("admin", line)
			c.Must(err)
			if err := now.CheckAgainst(shown); errors.Is(err, consequence.ErrOutdated) != isOutdated {
				t.Errorf("%s: %v\n%+v\n%+v", line, err, shown, now)
			}
		}
		after("topic delete t --purge", func() { c.write("t", 5, 0) }, false)
		after("topic delete t --purge", func() { c.write("t", 50, 0) }, true)
		after("topic delete t", func() { c.write("t", 50, 0) }, false)
		after("topic delete t", func() { c.must("config set broker gregor.topic.undelete.ms=30min") }, true)
		after("topic delete t", func() { c.must("config set broker gregor.topic.undelete.ms=2h") }, false)
		after("config set topic t retention.ms=30d", func() { c.must("config set topic t segment.ms=1d") }, false)
		after("config set topic t retention.ms=30d", func() { c.must("config set topic t retention.ms=-1") }, true)
		after("topic add-partitions t --to 9", func() { c.must("share create q t --order key --from earliest") }, true)
		after("share reset q --offsets t:0=10", func() { c.write("t", 5, 0) }, false)
		after("share reset q --offsets t:0=10", func() { c.must("share reset q --to 20 --execute") }, true)
	})
}

func TestResetIncludesThePartitionsWithoutAnOffset(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startPreviews(t, rig.Options{})
		c.must("topic create t other --partitions 3")
		c.must("group reset g t --partition 1 --to earliest --execute")
		c.says("admin", "group reset g --shift 1", `g: 1 partition would be reset`)
		c.says("admin", "group reset g --to earliest", `g: 3 partitions would be reset`)
	})
}
