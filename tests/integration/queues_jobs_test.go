package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

// share runs gregor share. Its output, with single blanks and "error: " before an error, must have the texts.
func (c *orderCluster) share(line string, want ...string) {
	c.T.Helper()
	out, err := c.CommandAt(c.LeaderOf("jobs", 0), cli.ShareCommand(), strings.Fields(line)...)
	if out = strings.Join(strings.Fields(out), " "); len(want) == 0 || want[0] != "error: " {
		c.Must(err)
	} else if err != nil {
		out += "error: " + err.Error()
	}
	for _, text := range want {
		if !strings.Contains(out, text) {
			c.T.Fatalf("%s: want %q in\n%s", line, text, out)
		}
	}
}

// wantLetters checks the keys of the first dead letters, and that each names the cause.
func (c *orderCluster) wantLetters(keys, cause string) {
	c.T.Helper()
	cl := c.client(kgo.ConsumeTopics("dlq.jobs"))
	defer cl.Close()
	for _, key := range keys {
		got := cl.PollRecords(c.Ctx, 1)
		c.Must(got.Err())
		if r := got.Records()[0]; string(r.Key) != string(key) || !strings.Contains(fmt.Sprintf("%s", r.Headers), cause) {
			c.T.Fatalf("the letter %s has %s, want %c with %q", r.Key, r.Headers, key, cause)
		}
	}
}

func TestQueueJobIsStoppedRetriedAndSkipped(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3})
		c.share("create workers jobs --block-key", "error: ", "need an order")
		c.share("create workers jobs --order key --block-key --delivery-limit 2 --lock-duration 5s --dead-letter-topic dlq.jobs", "gregor.share.order.block.enable")
		c.produce("aaa")
		fail := func() {
			c.poll("x", 0)
			c.ack("x", kgo.AckRelease, 0)
		}
		fail()
		fail()
		c.produce("b")
		c.poll("y", 3)
		c.share("jobs workers", "jobs 0 0 a stopped - 2 - 2", "jobs 0 3 b locked y 1 5s 0")
		c.share("jobs workers --limit 1", "and 1 more")
		c.wantDoctor("gregor share jobs workers")
		c.share("retry workers jobs 0 3", "is available")
		c.poll("x", 3)
		c.ack("x", kgo.AckAccept, 3)
		c.share("skip workers jobs 0 3 --execute", "error: ", "already finished")
		c.share("skip workers jobs 0 1 --execute", "error: ", "not delivered yet")
		c.share("skip workers jobs 1 0 --execute", "error: ", "no such partition")
		c.share("jobs nobody", "error: ", "no such group")
		c.killLeader()
		c.nothingFor("x", 10*time.Second)
		c.share("retry workers jobs 0 0")
		fail()
		c.leave("x")
		c.share("jobs workers", "a stopped - 3")
		c.share("skip workers jobs 0 0 --execute", "is skipped")
		c.wantLetters("a", "operator has skipped")
		c.poll("y", 1)
	})
}

func TestQueueThatFinishesNothingIsFound(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, maxDelaySetting, "3600000", delaySetting, "3600000")
		c.produce("a")
		c.take("x", 0)
		c.ack("x", kgo.AckRelease, 0)
		c.leave("x")
		c.wantDoctor("")
		time.Sleep(16 * time.Minute)
		c.wantDoctor("none has finished for 16m")
	})
}

func TestQueueJobsRespectPermissionsAndAreAudited(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		as := func(user string) kgo.Opt { return kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha256Mechanism()) }
		file := filepath.Join(t.TempDir(), "audit.log")
		o := rig.Options{Users: []rig.User{{Name: "admin", Password: "secret", Super: true}}, Properties: map[string]string{"gregor.audit.log.file": file}}
		users := []struct {
			name, group, topic string
			list, skip         error
		}{
			{"no-group", "AlterConfigs", "Read", kerr.GroupAuthorizationFailed, kerr.GroupAuthorizationFailed},
			{"no-topic", "Read", "AlterConfigs", kerr.TopicAuthorizationFailed, kerr.TopicAuthorizationFailed},
			{"sees-group", "Describe", "Read", nil, kerr.GroupAuthorizationFailed},
			{"sees-topic", "Read", "Describe", nil, kerr.TopicAuthorizationFailed},
			{"worker", "Read", "Read", nil, nil},
		}
		for _, u := range users {
			o.Users = append(o.Users, rig.User{Name: u.name, Password: "secret"})
			o.ACLs = append(o.ACLs, rig.ACL{User: u.name, Operation: u.group, Resource: "Group", Name: onceGroup}, rig.ACL{User: u.name, Operation: u.topic, Resource: "Topic", Name: "jobs"})
		}
		c := startOnce(t, onceOptions{Options: o, version: 6, jobs: 2, login: []kgo.Opt{as("admin")}})
		c.take("a", 0, "0-1")
		c.ClientOptions = nil
		for _, u := range users {
			leader := c.client(as(u.name)).Broker(1)
			list := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: onceGroup}}}
			list.UnknownTags.Set(extensions.ListJobs.Tag, []byte(`{"topic":"jobs","limit":5}`))
			listed, err := list.RequestWith(c.Ctx, leader)
			c.Must(err)
			c.want(kerr.ErrorForCode(listed.Groups[0].ErrorCode), u.list, "the list for "+u.name)
			skip := kmsg.AlterShareGroupOffsetsRequest{GroupID: onceGroup}
			skip.UnknownTags.Set(extensions.ChangeJob.Tag, []byte(`{"topic":"jobs","offset":1,"action":"skip"}`))
			skipped, err := skip.RequestWith(c.Ctx, leader)
			c.Must(err)
			c.want(kerr.ErrorForCode(skipped.ErrorCode), u.skip, "the change by "+u.name)
		}
		c.awaitWindow(func(s extensions.ShareStats) bool { return s.Archived == 1 })
		text, err := os.ReadFile(file)
		c.Must(err)
		for line := range strings.Lines(strings.ToLower(string(text))) {
			if strings.Contains(line, "user:worker") && strings.Contains(line, `"workers"`) && strings.Contains(line, `"offset":1`) && strings.Contains(line, `"action":"skip"`) {
				return
			}
		}
		t.Fatalf("the audit log ends with\n%s", text[max(0, len(text)-1500):])
	})
}

func TestQueueGivesUpOldJobs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.share("create workers jobs --order key --max-age 10s --retry-delay 0 --dead-letter-topic dlq.jobs")
		records := orderRecords("abbcd")
		records[1].Timestamp, records[4].Timestamp = time.Now().Add(-time.Minute), time.Now().Add(-time.Minute)
		c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
		c.take("x", 0, 2, 3)
		c.nothingFor("y", 11*time.Second)
		c.ack("x", kgo.AckAccept, 0, 2)
		c.ack("x", kgo.AckRelease, 3)
		c.nothing("x")
		c.wantLetters("bdc", "older than gregor.share.max.age.ms")
		c.awaitStats(func(s extensions.ShareStats) bool { return s.Start == 5 })
	})
}

// The member answers for its whole poll, and does not know that an operator has moved two of the jobs.
func TestQueueMovedJobDoesNotRepeatItsPoll(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, order := range []string{"none", "key"} {
			c := startOrder(t, rig.Options{}, orderSetting, order)
			c.produce("abcde")
			c.poll("x", 0, 1, 2, 3, 4)
			c.share("skip workers jobs 0 1 --execute")
			c.share("retry workers jobs 0 3")
			c.poll("y", 3)
			c.ack("x", kgo.AckAccept, 0, 1, 2, 3, 4)
			c.awaitStats(func(s extensions.ShareStats) bool { return s.Start == 3 && s.Acquired == 1 })
		}
	})
}
