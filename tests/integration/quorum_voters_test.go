package integration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// askQuorum sends a request to the controller through the broker.
func askQuorum(q *rig.Quorum, req kmsg.Request) kmsg.Response {
	q.T.Helper()
	resp, err := rig.Client(q.T, q.Broker, kgo.RequestRetries(0), kgo.RequestTimeoutOverhead(time.Minute)).SeedBrokers()[0].Request(rig.Context(q.T), req)
	if err != nil {
		q.T.Fatalf("%T: %v", req, err)
	}
	return resp
}

// upgradeQuorum raises kraft.version to 1. If the parameter `dry` is true, the controller only validates the
// update.
func upgradeQuorum(q *rig.Quorum, dry bool) (*kerr.Error, string) {
	q.T.Helper()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature, u.MaxVersionLevel, u.UpgradeType = image.KRaftVersionFeature, 1, 1
	req.FeatureUpdates, req.ValidateOnly, req.TimeoutMillis = append(req.FeatureUpdates, u), dry, 10_000
	resp := askQuorum(q, req).(*kmsg.UpdateFeaturesResponse)
	if resp.ErrorCode == 0 {
		return nil, ""
	}
	return kerr.TypedErrorForCode(resp.ErrorCode), *resp.ErrorMessage
}

// expectUpgrade calls upgrade() until the controller accepts the update. The controller refuses it until every
// voter has told the leader its directory.
func expectUpgrade(q *rig.Quorum, dry bool) {
	q.T.Helper()
	rig.Until(q.T, "the upgrade of kraft.version", func() bool {
		refused, why := upgradeQuorum(q, dry)
		if refused != nil && refused != kerr.InvalidUpdateVersion && !refused.Retriable {
			q.T.Fatalf("%v: %s", refused, why)
		}
		return refused == nil
	})
}

// awaitVoters checks that every node is listed once: the given voters with their directory ids, and the
// broker and the other controllers as observers.
func awaitVoters(q *rig.Quorum, voters ...*node.Server) node.Quorum {
	q.T.Helper()
	var says node.Quorum
	err := rig.Poll(rig.Context(q.T), "the voters", func() (bool, error) {
		_, says = q.Leader(q.Controllers...)
		return len(says.Voters) == len(voters) && len(says.Listed) >= len(q.Controllers)+1, nil
	})
	if err != nil {
		q.T.Fatalf("%v: %+v", err, says)
	}
	slices.Sort(says.Listed)
	if len(slices.Compact(slices.Clone(says.Listed))) != len(says.Listed) || len(says.Listed) != len(q.Controllers)+1 {
		q.T.Errorf("listed are %v", says.Listed)
	}
	for _, s := range voters {
		if _, is := says.Voters[s.ID()]; !is || says.Directories[s.ID()] == [16]byte{} {
			q.T.Errorf("voter %d: %v %v", s.ID(), says.Voters, says.Directories)
		}
	}
	return says
}

// removeVoter removes a voter from the quorum. The method `add` adds the voter again.
func removeVoter(q *rig.Quorum, s *node.Server, directory [16]byte) {
	q.T.Helper()
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = int32(s.ID()), directory
	changeVoters(q, kerr.VoterNotFound, func() (int16, *string) {
		r := askQuorum(q, req).(*kmsg.RemoveRaftVoterResponse)
		return r.ErrorCode, r.ErrorMessage
	})
}

func addVoter(q *rig.Quorum, s *node.Server, directory [16]byte) {
	q.T.Helper()
	host, port, err := net.SplitHostPort(s.Controller())
	if err != nil {
		q.T.Fatal(err)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		q.T.Fatal(err)
	}
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID, req.TimeoutMillis, req.AckWhenCommitted = int32(s.ID()), directory, 5000, true
	req.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: "CONTROLLER", Host: host, Port: uint16(n)}}
	changeVoters(q, kerr.DuplicateVoter, func() (int16, *string) {
		r := askQuorum(q, req).(*kmsg.AddRaftVoterResponse)
		return r.ErrorCode, r.ErrorMessage
	})
}

// changeVoters sends a request to change the voter set, and repeats the request until it succeeds. The
// quorum refuses the request while the previous change is not committed or the new voter lags behind.
//
// If the leader changes, the voter set may change although the client or the broker between them gets no
// response. The repeated request then fails, because the voter set has already changed. The parameter
// `done` is the error that this repeated request gets. The function treats the error as success.
func changeVoters(q *rig.Quorum, done *kerr.Error, once func() (int16, *string)) {
	q.T.Helper()
	err := rig.Poll(rig.Context(q.T), "a change of the voters", func() (bool, error) {
		code, text := once()
		if code == 0 || code == done.Code {
			return true, nil
		}
		if err := kerr.ErrorForCode(code); !kerr.IsRetriable(err) {
			return false, errors.Join(err, errors.New(*text))
		}
		return false, nil
	})
	if err != nil {
		q.T.Fatal(err)
	}
}

// The change of kraft.version from 0 to 1 writes the static voters into the log. Then voters are
// removed until only the leader is left, and are added again. At the end the leader is killed. During
// the whole test, topics are created, and every node must be listed exactly once.
func TestStaticVotersBecomeVotersOfTheLog(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := rig.NewQuorum(t, true)
		q.GoesOn()
		for _, dry := range []bool{true, false} {
			expectUpgrade(q, dry)
			if _, says := q.Leader(q.Controllers...); dry && says.Directories[100] != [16]byte{} {
				t.Errorf("a dry run made it so: %v", says.Directories)
			}
		}
		says := awaitVoters(q, q.Controllers...)
		expectUpgrade(q, false) // a second time

		leads, _ := q.Leader(q.Controllers...)
		rest := q.Controllers.Without(leads)
		removeVoter(q, rest[0], says.Directories[rest[0].ID()])
		removeVoter(q, rest[1], says.Directories[rest[1].ID()])
		awaitVoters(q, leads)
		q.GoesOn()
		alone(t)
		addVoter(q, rest[1], says.Directories[rest[1].ID()])
		q.GoesOn()
		addVoter(q, rest[0], says.Directories[rest[0].ID()])
		if now := awaitVoters(q, q.Controllers...); now.Epoch != says.Epoch {
			t.Logf("epoch %d; before the voters went and came it was %d: is this machine slow?", now.Epoch, says.Epoch)
		}

		if err := leads.Kill(); err != nil {
			t.Fatal(err)
		}
		q.GoesOn()
		if err := leads.Start(); err != nil {
			t.Fatal(err)
		}
		awaitVoters(q, q.Controllers...)
		q.Judge()
	})
}

// alone waits for longer than 1.5 fetch timeouts. A leader resigns if no other voter fetches during
// this time. But a leader that is the only voter must not resign. No event shows that a leader does
// not resign, so the test can only wait.
func alone(t *testing.T) {
	ctx, cancel := context.WithTimeout(rig.Context(t), 2*time.Second)
	defer cancel()
	<-ctx.Done()
}

// A controller that is not the leader refuses DescribeQuorum. A broker forwards the request to the
// leader, also right after an election.
func TestDescribeQuorumIsForwardedToTheLeader(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := rig.NewQuorum(t, false)
		for range 3 {
			q.GoesOn()
			var leads *node.Server
			var says, told node.Quorum
			var wrong error
			err := rig.Poll(rig.Context(t), "answers of one epoch", func() (bool, error) { // ask again if the leader changes meanwhile, as it may on a slow machine
				leads, says = q.Leader(q.Controllers...)
				for _, s := range q.Controllers.Without(leads) {
					if _, err := s.DescribeQuorum(rig.Context(t)); !errors.Is(err, kerr.NotLeaderForPartition) {
						wrong = fmt.Errorf("%d does not lead and says %w", s.ID(), err)
						return false, nil
					}
				}
				told, wrong = q.Broker.DescribeQuorumOfBroker(rig.Context(t))
				return wrong == nil && told.Leader == says.Leader && told.Epoch == says.Epoch && len(told.Voters) == 3 && len(told.Listed) == 4 && told.Observers[1] > 0, nil
			})
			if err != nil {
				t.Fatalf("%v: %v; the broker tells %+v, the leader %+v", err, wrong, told, says)
			}
			if err := leads.Kill(); err != nil {
				t.Fatal(err)
			}
			// The broker holds the request until there is another leader.
			told, err = q.Broker.DescribeQuorumOfBroker(rig.Context(t))
			if err != nil || told.Leader == leads.ID() || told.Epoch <= says.Epoch {
				t.Errorf("after the leader's death the broker tells %+v, %v", told, err)
			}
			if err := leads.Start(); err != nil {
				t.Fatal(err)
			}
		}
		q.Judge()
	})
}

// Controllers with controller.quorum.auto.join.enable add themselves to the voters. If such a
// controller has lost its disk, it replaces its old entry among the voters. A controller without the
// setting stays an observer.
func TestControllersJoinByThemselves(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		all := []*node.Server{rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, rig.QuickElections)}
		start := func(id int, auto string) *node.Server {
			settings := maps.Clone(rig.QuickElections)
			settings["controller.quorum.auto.join.enable"] = auto
			s := rig.StartAt(t, node.Place{ID: id, Roles: "controller", Controller: all[0], Joins: true}, settings)
			all = append(all, s)
			return s
		}
		voters := func(observer int, lost [16]byte, ids ...int) (says node.Quorum) {
			t.Helper()
			err := rig.Poll(rig.Context(t), "the voters", func() (bool, error) {
				_, says = node.Leads(rig.Context(t), all...) // without a leader, the returned Quorum is empty
				_, looksOn := says.Observers[observer]
				joined := slices.Sorted(maps.Keys(says.Voters))
				return slices.Equal(joined, ids) && says.Directories[102] != lost && (observer == 0 || looksOn), nil
			})
			if err != nil {
				t.Fatalf("%v: %+v", err, says)
			}
			return says
		}
		start(101, "true")
		voters(0, [16]byte{1}, 100, 101)
		loses := start(102, "true")
		start(103, "false")
		says := voters(103, [16]byte{}, 100, 101, 102)
		if err := loses.Kill(); err != nil {
			t.Fatal(err)
		}
		start(102, "true") // the same node id with a new, empty folder
		voters(103, says.Directories[102], 100, 101, 102)
	})
}
