package integration

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

// setTopicRules sets rules for the cluster. Each is NAME=VALUE, without the common prefix.
func setTopicRules(r *rig.Rig, rules ...string) error {
	var list []kadm.AlterConfig
	for _, rule := range rules {
		name, value, _ := strings.Cut(rule, "=")
		list = append(list, kadm.AlterConfig{Name: "gregor.topic.rules." + name, Value: &value})
	}
	return alterResult(r.Admin.AlterBrokerConfigs(r.Ctx, list))
}

func alterResult(resp kadm.AlterConfigsResponses, err error) error {
	if err != nil {
		return err
	}
	return withMessage(resp[0].Err, resp[0].ErrMessage)
}

func withMessage(err error, message string) error {
	if err != nil {
		err = fmt.Errorf("%w %s", err, message)
	}
	return err
}

// wantViolation expects POLICY_VIOLATION with a text, or no error if the text is empty.
func wantViolation(t *testing.T, err error, text string) {
	t.Helper()
	if text == "" && err != nil || text != "" && (!errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), text)) {
		t.Errorf("got %v, want the violation %q", err, text)
	}
}

func TestTopicRulesForNewTopics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := rig.Start(t, rig.Options{Nodes: 3, Properties: map[string]string{"gregor.topic.rules.name.pattern": "eu-.*|us", "auto.create.topics.enable": "true",
			"gregor.topic.rules.max.partitions": "4", "gregor.topic.rules.exempt.pattern": "tmp-.*"}})
		r.Must(setTopicRules(r, "min.replicas=2",
			"settings=retention.ms=1000..604800000,local.retention.ms=..604800000,cleanup.policy=delete,compression.type=producer|zstd,min.cleanable.dirty.ratio=0.1.."))
		for _, c := range []struct {
			name             string
			partitions       int32
			replicas         int16
			key, value, want string
		}{
			{"eu-a", 4, 2, "retention.ms", "1000", ""},
			{"us", -1, -1, "compression.type", "zstd", ""},
			{"tmp-a", 5, 1, "retention.ms", "-1", ""},
			{"plus", 1, 2, "flush.ms", "1", "must match eu-.*|us"},
			{"__mine", 1, 2, "flush.ms", "1", "must match"},
			{"eu-b", 5, 1, "flush.ms", "1", "at least 2 replicas, not 1 (gregor.topic.rules.min.replicas). The topic may have at most 4"},
			{"eu-b", 1, 2, "retention.ms", "999", "Set retention.ms to 1000..604800000, not '999'"},
			{"eu-b", 1, 2, "retention.ms", "-1", "Set local.retention.ms to ..604800000, not the default '-1'"},
			{"eu-b", 1, 2, "cleanup.policy", "delete,compact", "cleanup.policy"},
			{"eu-b", 1, 2, "cleanup.policy", "", "cleanup.policy"},
			{"eu-b", 1, 2, "compression.type", "gzip", "compression.type"},
			{"eu-b", 1, 2, "min.cleanable.dirty.ratio", "0.01", "ratio"},
		} {
			settings := map[string]*string{c.key: &c.value}
			checked, err := r.Admin.ValidateCreateTopics(r.Ctx, c.partitions, c.replicas, settings, c.name)
			wantViolation(t, withMessage(cmp.Or(err, checked.Error()), checked[c.name].ErrMessage), c.want)
			created, err := r.Admin.CreateTopic(r.Ctx, c.partitions, c.replicas, settings, c.name)
			wantViolation(t, withMessage(err, created.ErrMessage), c.want)
		}
		placed, err := rig.CreateRequest("eu-placed", 1).RequestWith(r.Ctx, r.Client)
		r.Must(err)
		wantViolation(t, kerr.ErrorForCode(placed.Topics[0].ErrorCode), "POLICY")

		auto := r.NewClient(kgo.AllowAutoTopicCreation(), kgo.TransactionalID("needs an internal topic"))
		r.Must(auto.BeginTransaction())
		r.Must(auto.ProduceSync(r.Ctx, &kgo.Record{Topic: "eu-auto"}).FirstErr())
		auto.Produce(r.Ctx, &kgo.Record{Topic: "auto"}, nil)
		r.Until("the rule in the log", func() bool { return strings.Contains(r.LogText(), "'auto' must match") })
		if all, err := r.Admin.ListTopics(r.Ctx); err != nil || fmt.Sprint(all.Names()) != "[eu-a eu-auto tmp-a us]" {
			t.Errorf("the topics are %v: %v", all.Names(), err)
		}
	})
}

func TestTopicRulesForChanges(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := rig.Start(t, rig.Options{Nodes: 3, Properties: map[string]string{"log.retention.hours": "-1", "min.insync.replicas": "1"}})
		r.CreateTopic("old", nil, []int32{1}, []int32{1}, []int32{1})
		r.CreateTopic("good", map[string]string{"retention.ms": "5000"}, []int32{1, 2, 3})
		r.Must(setTopicRules(r, "name.pattern=good", "min.replicas=3", "max.partitions=2", "settings=retention.ms=..9000"))

		set := func(key, value string) []kadm.AlterConfig { return []kadm.AlterConfig{{Name: key, Value: &value}} }
		wantViolation(t, alterResult(r.Admin.AlterTopicConfigs(r.Ctx, set("retention.ms", "9000"), "good")), "")
		wantViolation(t, alterResult(r.Admin.AlterTopicConfigs(r.Ctx, set("retention.ms", "9001"), "good")), "9001")
		wantViolation(t, alterResult(r.Admin.ValidateAlterTopicConfigs(r.Ctx, set("retention.ms", "9001"), "good")), "9001")
		wantViolation(t, alterResult(r.Admin.AlterTopicConfigs(r.Ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "retention.ms"}}, "good")), "the default '-1'")
		wantViolation(t, alterResult(r.Admin.AlterTopicConfigsState(r.Ctx, set("retention.ms", "9001"), "good")), "9001")
		wantViolation(t, alterResult(r.Admin.AlterTopicConfigsState(r.Ctx, set("flush.ms", "1"), "good")), "the default '-1'")
		wantViolation(t, alterResult(r.Admin.AlterTopicConfigs(r.Ctx, set("flush.ms", "1"), "old")), "")
		wantViolation(t, alterResult(r.Admin.AlterTopicConfigsState(r.Ctx, set("retention.ms", "-1"), "old")), "")

		for n, want := range []string{"", "at most 2"} {
			resp, err := r.Admin.UpdatePartitions(r.Ctx, 2+n, "good")
			wantViolation(t, withMessage(cmp.Or(err, resp.Error()), resp["good"].ErrMessage), want)
		}
		move := func(topic string, to ...int32) error {
			resp, err := r.Admin.AlterPartitionAssignments(r.Ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: to}})
			return withMessage(cmp.Or(err, resp.Error()), resp[topic][0].ErrMessage)
		}
		wantViolation(t, move("good", 1, 2), "at least 3")
		wantViolation(t, move("old", 2), "")
		wantViolation(t, move("old", 2, 3), "")
		wantViolation(t, move("old", 2), "at least 3")
		r.Must(r.Client.ProduceSync(r.Ctx, &kgo.Record{Topic: "old"}).FirstErr())
	})
}

func TestTopicRulesThatAreInvalid(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := rig.Start(t, rig.Options{Nodes: 1})
		for rule, want := range map[string]string{"name.pattern=a)|(b": "RE2", "min.replica=2": "not a topic rule", "min.replicas=0": "at least 1",
			"settings=retention=1": "not a setting", "settings=retention.ms": "missing", "settings=retention.ms=..": "missing", "settings=retention.ms=-1..5": "empty",
			"settings=retention.ms=x..": "Not a number", "settings=cleanup.policy=compact..delete": "not a number", "settings=compression.type=zip": "one of"} {
			if err := setTopicRules(r, rule); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", rule, err, want)
			}
		}
		for pair, want := range map[string]string{"rule.min.replicas=2": "did you mean gregor.topic.rules.min.replicas?",
			"rules.min.replicas=0": "INVALID_REQUEST: Invalid value 0", "rules.settings=retention.ms=1h..7d": "1 configuration changed"} {
			if out, err := r.CommandAt(1, cli.ConfigCommand(), "set", "broker", "gregor.topic."+pair); !strings.Contains(fmt.Sprint(out, err), want) {
				t.Errorf("%s: got %s%v, want %q", pair, out, err, want)
			}
		}
		ofOne := []kadm.AlterConfig{{Name: "gregor.topic.rules.min.replicas", Value: new("2")}}
		if err := alterResult(r.Admin.AlterBrokerConfigs(r.Ctx, ofOne, 1)); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("a rule of one broker: %v", err)
		}
	})
}

func TestTopicRulesLetTopicsReturn(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), rig.Options{Nodes: 1, Topics: []rig.Topic{{Name: "t", Partitions: 2}}})
		c.write(c.Client, "a b")
		c.run("backup --execute", 0, "")
		c.Must(setTopicRules(c.Rig, "name.pattern=eu-.*", "min.replicas=3", "max.partitions=1", "settings=retention.ms=..9000"))
		c.run("topic delete t", 0, "")
		time.Sleep(time.Second)
		c.run("topic undelete t --as u --execute", 1, "must match")
		c.run("topic undelete t --execute", 0, "")
		c.want("t", "0 0:a 1:b 2")
		c.run("topic delete t", 0, "")
		c.run("restore --execute", 0, "")
		c.write(c.NewClient(), "c")
		c.want("t", "0 0:a 1:b 2:c 3")
		c.run("config set topic t retention.ms=9001", 1, "9001")
	})
}

func TestTopicRulesAndStreams(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startForStreams(t, rig.Options{Nodes: 1, Properties: map[string]string{"gregor.topic.rules.name.pattern": "in"}})
		m := newStreamsClient(r).member("app", "a", kmsg.TopicInfo{Topic: "app-counts-changelog"})
		r.Until("the rule in the status", func() bool { return m.beat() == 0 && strings.Contains(fmt.Sprint(m.last.Status), "must match in") })
		r.Must(setTopicRules(r, "exempt.pattern=app-.*-(changelog|repartition)"))
		r.Until("the tasks", func() bool { return m.beat() == 0 && len(m.next.ActiveTasks) > 0 })
	})
}
