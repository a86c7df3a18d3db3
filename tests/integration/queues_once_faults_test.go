package integration

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/tests/rig"
)

var onceTopics = map[int]string{onceLeader: "jobs", onceShareCoordinator: ids.ShareStateTopic,
	onceGroupCoordinator: ids.OffsetsTopic, onceTxnCoordinator: ids.TransactionsTopic}

// onceShortSession lets the controller fence a broker soon after it is cut off.
func onceShortSession() rig.Options {
	return rig.Options{Properties: map[string]string{"broker.session.timeout.ms": "3000"}}
}

func (c *onceCluster) awaitFailover(node int) {
	c.T.Helper()
	c.Await(func() error {
		if c.LeaderOf(onceTopics[node], 0) == node {
			return fmt.Errorf("broker %d still leads %s", node, onceTopics[node])
		}
		return nil
	})
}

// race lets two transactions claim the same jobs while the claim cannot complete. When it returns, one is refused,
// so the other has its reservation. The result waits for the other one, and ends its transaction.
func (c *onceCluster) race(a, b *onceTxn) (finish func()) {
	type answer struct {
		x   *onceTxn
		err error
	}
	answers := make(chan answer, 2)
	for _, x := range []*onceTxn{a, b} {
		go func() { answers <- answer{x, x.claim()} }()
	}
	lost := <-answers
	c.want(lost.err, kerr.IllegalGeneration, "one of two claims of "+a.jobs)
	return func() {
		lost.x.end(false)
		other := <-answers
		if other.err != kerr.IllegalGeneration { // a new leader does not know that the jobs were handed out
			c.Must(other.err)
		}
		other.x.end(other.err == nil)
	}
}

// Cuts between the brokers stop one transaction at each step. Then one of the four parts fails.
func TestClaimsSurviveFailures(t *testing.T) {
	t.Parallel()
	for _, version := range []int16{3, 6} {
		for node, topic := range onceTopics {
			for _, fault := range []string{"killed", "cut off"} {
				t.Run(fmt.Sprintf("version %d, leader of %s %s", version, topic, fault), func(t *testing.T) {
					rig.Run(t, func(t *testing.T) { failAtEachStep(t, version, node, fault) })
				})
			}
		}
	}
}

func failAtEachStep(t *testing.T, version int16, node int, fault string) {
	c := startOnce(t, onceOptions{Options: onceShortSession(), spread: true, version: version, jobs: 20})
	if version < 5 {
		updated, err := c.Admin.UpdateFeatures(c.Ctx, false, kadm.FeatureUpdate{Feature: "transaction.version", MaxVersionLevel: 1, UpgradeType: 2})
		c.Must(err)
		c.Must(updated.Error())
	}
	c.take("a", 0, "0-19")
	settled, notStored, notTold, noMarker := c.begin("0-1"), c.begin("2-3"), c.begin("4-5"), c.begin("6-7")
	commits, aborts, abortNotTold, notClaimed := c.begin("8-9"), c.begin("10-11"), c.begin("12-13"), c.begin("18-19")
	for _, x := range []*onceTxn{settled, notStored, notTold, noMarker, commits, aborts, abortNotTold} {
		c.Must(x.claim())
	}
	settled.end(true)
	c.awaitClaims(6)

	c.Must(c.Cut(onceLeader, onceShareCoordinator))
	notStored.end(true)
	finishNotFenced := c.race(c.begin("14-15"), c.begin("14-15"))
	c.awaitWindow(func(s extensions.ShareStats) bool { return s.Start == 4 && s.Claimed == 12 })

	c.Must(c.Cut(onceLeader, onceGroupCoordinator))
	finishReserved := c.race(c.begin("16-17"), c.begin("16-17"))
	notTold.end(true)
	abortNotTold.end(false)
	notTold.awaitMarkers()
	abortNotTold.awaitMarkers()

	c.Must(c.Cut(onceGroupCoordinator, onceTxnCoordinator))
	noMarker.end(true)

	if fault == "killed" {
		c.Kill(node)
	} else {
		c.Must(c.Isolate(node))
	}
	c.awaitFailover(node)
	c.Must(c.Heal())

	finishNotFenced()
	finishReserved()
	err := notClaimed.claim()
	if err != kerr.IllegalGeneration || node != onceLeader {
		c.Must(err)
	}
	notClaimed.end(err == nil)
	c.Must(commits.claim())
	for _, jobs := range []string{"0", "2", "4", "6", "8", "10"} {
		c.wantRefused(jobs)
	}
	c.awaitStart(8)
	_ = c.acknowledge("a", window.Release, "") // a new leader does not have the session
	c.processRest(func(s extensions.ShareStats) bool { return s.Claimed == 4 && s.Acknowledged == 8 }, onceOffsets("0-11"))
	commits.end(true)
	aborts.end(false)
	c.processRest(func(s extensions.ShareStats) bool { return s.Start == 20 }, onceOffsets("0-9"))
	c.awaitStart(20)
	c.awaitClaims(0)
	c.wantResults("0-19")
}

// processRest processes all records that it gets, until the leader has a state. It must get none of `never`.
func (c *onceCluster) processRest(until func(extensions.ShareStats) bool, never []int64) {
	c.T.Helper()
	c.Await(func() error {
		got, _ := c.fetch("b", 0, 20, 20*time.Millisecond)
		var jobs []string
		for _, o := range got {
			if jobs = append(jobs, strconv.FormatInt(o, 10)); slices.Contains(never, o) {
				c.T.Fatalf("a member got the claimed or finished record %d", o)
			}
		}
		if len(jobs) > 0 {
			x := c.begin(strings.Join(jobs, ","))
			err := x.claim()
			if x.end(err == nil); err != nil {
				_ = c.acknowledge("b", window.Release, "")
			}
		}
		return c.checkWindow(until)
	})
}

// A deposed leader has a window in which a record is unfinished that its successor has finished.
func TestDeposedLeaderConfirmsNoClaim(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnce(t, onceOptions{Options: onceShortSession(), spread: true, version: 6, jobs: 2})
		c.take("a", 0, "0-1")
		hold := func(id int64, offset ids.Offset) claims.Status {
			a, err := c.asBroker(c.Client, onceLeader, claims.Hold, claims.Claim{ID: id, Ranges: claims.Ranges{{First: offset, Last: offset}}})
			c.Must(err)
			return a.Status
		}
		if got := hold(1, 1); got != claims.Done {
			t.Fatalf("the leader answers %d", got)
		}
		c.Must(c.Cut(onceLeader, onceController))
		c.awaitFailover(onceLeader)
		c.take("b", 0, "0-1")
		c.process("0-1")
		c.awaitStart(2)
		if got := hold(2, 0); got == claims.Done {
			t.Error("the deposed leader has confirmed the claim of a finished record")
		}
	})
}

// The coordinator does not know the claim, as after it has failed with a reservation.
func TestLostReservationEnds(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnce(t, onceOptions{version: 6, jobs: 2})
		c.take("a", 0, "0-1")
		if a, err := c.asBroker(c.Client, 1, claims.Hold, claims.Claim{ID: 1, Ranges: claims.Ranges{{Last: 1}}}); a.Status != claims.Done {
			t.Fatalf("%+v, %v", a, err)
		}
		c.take("b", 0, "0-1")
	})
}

func TestLateWriteKeepsStartOffset(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnce(t, onceOptions{version: 6, jobs: 4})
		c.take("a", 0, "0-3")
		c.process("0-2")
		c.awaitStart(3)
		req := kmsg.NewPtrWriteShareGroupStateRequest()
		req.GroupID, req.Topics = onceGroup, []kmsg.WriteShareGroupStateRequestTopic{{TopicID: c.jobs,
			Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{StateEpoch: -1, LeaderEpoch: -1, StartOffset: 0}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		c.Must(err)
		c.Must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
		c.Restart(1)
		c.take("b", 0, "3")
	})
}

func TestClaimOutlastsItsSettingWithoutACoordinator(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := onceShortSession()
		o.Properties["gregor.fast.fencing.enable"] = "false" // the unreachable coordinator would be replaced
		o.Properties["request.timeout.ms"] = "2000"
		c := startOnce(t, onceOptions{Options: o, spread: true, version: 6, jobs: 10})
		c.take("a", 0, "0-4")
		x := c.begin("0-4")
		c.Must(x.claim())
		c.Must(c.AlterGroup(onceGroup, onceSetting, ""))
		c.Must(c.Cut(onceLeader, onceGroupCoordinator))
		x.end(true)
		x.awaitMarkers()
		c.Must(c.Cut(onceStandby, onceGroupCoordinator))
		c.Kill(onceLeader)
		c.awaitFailover(onceLeader)
		for range 15 { // longer than all attempts of one load
			if got, _ := c.fetch("b", 0, 10, time.Second); len(got) > 0 {
				t.Fatalf("a member got %v, but a transaction has accepted 0-4", got)
			}
			time.Sleep(7 * time.Second)
		}
		c.Must(c.Heal())
		c.awaitStart(5)
		c.take("b", 0, "5-9")
	})
}
