package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/tests/rig"
)

func TestFirstClaimWins(t *testing.T) {
	t.Parallel()
	for version := range int16(7) {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOnce(t, onceOptions{version: version, jobs: 20})
				c.take("a", 0, "0-19")
				c.take("a", 1, "0-4")
				first := c.begin("0-9,12")
				c.Must(first.claim())
				c.Must(first.claim())                             // as after a lost response
				c.Must(first.send("accept: 12, 5-9", "accept:0")) // partly new
				c.wantRefused("9-10")
				c.wantRefused("19-20") // 20 was never handed out

				// A request fails as a whole: 13 stays free although the leader has held it.
				other := c.begin("13")
				c.want(other.send("accept:13", "accept:5"), kerr.IllegalGeneration, "a record of partition 1 that was never handed out")
				c.want(other.send("accept:13", "accept:0"), kerr.IllegalGeneration, "a claimed record of partition 1")
				c.want(other.send("accept:13", "accept:1", "accept:0"), kerr.IllegalGeneration, "an unknown partition")
				for _, text := range []string{"", "13", "accept:", "accept:14-13", "accept:13,", "accept:13,13", "accept:9223372036854775807"} {
					c.want(other.send(text), kerr.IllegalGeneration, "the text "+text)
				}
				other.end(true) // a client that ignores the errors
				other.awaitMarkers()
				c.take("b", 0, "13")

				aborted := c.begin("14-15")
				c.Must(aborted.claim())
				aborted.end(false)
				c.take("b", 0, "14-15")

				first.end(true)
				c.awaitStart(10)
				c.awaitClaims(0)
				c.wantRefused("0")
				c.wantRefused("12")
				c.Must(c.acknowledge("a", window.Accept, "0-9,12,16"))
				c.wantRefused("16")
				c.process("10-11,14-15,17-19") // whoever has the locks
				c.awaitStart(13)
				c.wantResults("0-15,17-19")
			})
		})
	}
}

func TestClaimOutlastsLock(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnce(t, onceOptions{version: 6, jobs: 6, Options: rig.Options{Properties: map[string]string{
			"group.share.min.record.lock.duration.ms": "1000", "transaction.abort.timed.out.transaction.cleanup.interval.ms": "100"}}})
		c.ConfigureGroup(onceGroup, "share.record.lock.duration.ms", "1000")
		slow, open, fenced := c.begin("2-3"), c.begin("0-1"), c.begin("4")
		c.take("a", 0, "0-4")
		c.Must(open.claim())
		c.Must(fenced.claim())
		c.take("b", 0, "2-3,5")
		c.process("2-3")
		c.want(slow.claim(), kerr.IllegalGeneration, "the member whose locks have expired")
		slow.end(false)

		_, _, err := c.client(kgo.TransactionalID(fenced.name)).ProducerID(c.Ctx)
		c.Must(err)
		c.want(fenced.claim(), kerr.InvalidProducerEpoch, "a fenced producer")
		c.process("5")
		c.take("b", 0, "4")

		dead := c.begin("4", kgo.TransactionTimeout(time.Second))
		if err := dead.claim(); err != kerr.InvalidProducerEpoch { // on a slow machine, the transaction has already timed out
			c.Must(err)
		}
		dead.awaitMarkers()
		c.take("c", 0, "4")
		c.process("4")
		open.end(true)
		c.awaitStart(6)
		c.wantResults("0-5")
	})
}

func TestClaimAfterItsTransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for version, want := range map[int16]error{3: kerr.InvalidTxnState, 6: kerr.InvalidProducerEpoch} {
			c := startOnce(t, onceOptions{version: version, jobs: 2})
			c.take("a", 0, "0-1")
			x := c.begin("0")
			x.end(false)
			x.awaitMarkers()
			c.want(x.claim(), want, "a late request")
			c.awaitClaims(0)

			x.begin()
			c.Must(x.claim())
			x.end(true)
			x.awaitMarkers()
			x.begin() // a committed claim is not a repeated request
			c.want(x.claim(), kerr.IllegalGeneration, "the producer's next transaction")
			x.end(false)
			c.wantResults("0")
		}
	})
}

// The list is longer than offset.metadata.max.bytes.
func TestClaimOfScatteredRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnce(t, onceOptions{version: 6, jobs: 2000})
		c.take("a", 0, "0-1999")
		every := func(from, to int) string { return strings.Join(onceEverySecond(from, to), ",") }
		c.process(every(0, 2000))
		c.process(every(1, 2000))
		c.awaitStart(2000)
		c.wantResults("0-1999")
	})
}

func onceEverySecond(from, to int) (out []string) {
	for ; from < to; from += 2 {
		out = append(out, fmt.Sprint(from))
	}
	return out
}

func TestClaimAndAdministration(t *testing.T) {
	t.Parallel()
	// The open transaction has 0 to 4. After the change it commits.
	changes := map[string]func(c *onceCluster, commit func()){
		"reset": func(c *onceCluster, commit func()) {
			c.joinAndLeave()
			c.reset(2)
			commit()
			c.take("b", 0, "2-9")
		},
		"group deleted": func(c *onceCluster, commit func()) {
			late := c.begin("5")
			deleted, err := c.Admin.DeleteGroup(c.Ctx, onceGroup)
			c.Must(err)
			c.Must(deleted.Err)
			c.want(late.claim(), kerr.IllegalGeneration, "a deleted group")
			c.reset(0)
			commit()
			c.take("b", 0, "0-9")
		},
		"offsets deleted": func(c *onceCluster, commit func()) {
			req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
			req.GroupID, req.Topics = onceGroup, []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "jobs"}}
			_, err := req.RequestWith(c.Ctx, c.Client)
			c.Must(err)
			commit()
			c.wantRefused("5")
		},
		"topic deleted": func(c *onceCluster, commit func()) {
			topicCommand(c.Rig, "delete jobs", true, "")
			topicCommand(c.Rig, "delete jobs --purge --execute", true, "")
			commit()
			c.wantRefused("5")
		},
		"records deleted": func(c *onceCluster, commit func()) {
			_, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{"jobs": {0: {Topic: "jobs", At: 3}}})
			c.Must(err)
			c.take("b", 0, "5-9")
			commit()
			c.awaitStart(5)
		},
		"setting turned off": func(c *onceCluster, commit func()) {
			x := c.begin("5")
			c.ConfigureGroup(onceGroup, "gregor.share.transactions.enable", "false")
			c.want(x.claim(), kerr.GroupIDNotFound, "Kafka's answer for a share group")
			c.Restart(1)
			c.take("b", 0, "5-9")
			commit()
			c.awaitStart(5)
		},
		"setting removed": func(c *onceCluster, commit func()) {
			c.Must(c.AlterGroup(onceGroup, "gregor.share.transactions.enable", ""))
			c.Restart(1)
			c.take("b", 0, "5-9")
			commit()
			c.awaitStart(5)
		},
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOnce(t, onceOptions{version: 6, jobs: 10})
				c.take("a", 0, "0-5")
				x := c.begin("0-4")
				c.Must(x.claim())
				c.Must(c.acknowledge("a", window.Release, "5"))
				change(c, func() {
					x.end(true)
					x.awaitMarkers()
					c.awaitClaims(0)
				})
			})
		})
	}
}

// joinAndLeave raises the group's epoch, as the members have done before any real reset.
func (c *onceCluster) joinAndLeave() {
	for _, epoch := range []int32{0, -1} {
		req := kmsg.NewPtrShareGroupHeartbeatRequest()
		req.GroupID, req.MemberID, req.MemberEpoch, req.SubscribedTopicNames = onceGroup, "member", epoch, []string{"jobs"}
		resp, err := req.RequestWith(c.Ctx, c.Client)
		c.Must(err)
		c.Must(kerr.ErrorForCode(resp.ErrorCode))
	}
}

func TestClaimPermissions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		as := func(user string) kgo.Opt { return kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha256Mechanism()) }
		o := rig.Options{Users: []rig.User{{Name: "admin", Password: "secret", Super: true}}}
		for _, user := range []string{"worker", "no-topic", "no-group"} {
			o.Users = append(o.Users, rig.User{Name: user, Password: "secret"})
			o.ACLs = append(o.ACLs, rig.ACL{User: user, Operation: "Write", Resource: "Topic", Name: "results"},
				rig.ACL{User: user, Operation: "Write", Resource: "TransactionalId", Name: "worker-", Prefixed: true},
				rig.ACL{User: user, Operation: "Describe", Resource: "Group", Name: onceGroup},
				rig.ACL{User: user, Operation: "Read", Resource: "Topic", Name: "jobs", Deny: user == "no-topic"},
				rig.ACL{User: user, Operation: "Read", Resource: "Group", Name: onceGroup, Deny: user == "no-group"})
		}
		c := startOnce(t, onceOptions{Options: o, spread: true, version: 6, jobs: 4, login: []kgo.Opt{as("admin")}})
		c.take("a", 0, "0-3")
		admin := c.ClientOptions
		c.ClientOptions = nil
		noTopic, noGroup, x := c.begin("0-3", as("no-topic")), c.begin("0-3", as("no-group")), c.begin("0-3", as("worker"))
		c.ClientOptions = admin
		c.want(noTopic.claim(), kerr.TopicAuthorizationFailed, "without READ on the topic")
		c.want(noGroup.claim(), kerr.GroupAuthorizationFailed, "without READ on the group")
		noTopic.end(false)
		noGroup.end(false)
		for op, to := range map[claims.Op]int{claims.Hold: onceLeader, claims.Commit: onceLeader, claims.List: onceGroupCoordinator} {
			if a, err := c.asBroker(x.cl, to, op, claims.Claim{ID: 1, StateEpoch: 1, Ranges: claims.Ranges{{Last: 3}}}); err != nil || a.Status != claims.Unavailable {
				t.Errorf("request %d without CLUSTER_ACTION: %+v, %v", op, a, err)
			}
		}
		c.awaitWindow(func(s extensions.ShareStats) bool { return s.Acquired == 4 })
		c.Must(x.claim())
		c.Kill(onceLeader)
		x.end(true)
		c.awaitStart(4)
		c.wantResults("0-3")
	})
}
