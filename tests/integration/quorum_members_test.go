package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// describeCluster returns the members and the controller id of a node's DescribeCluster response. A controller
// returns the id of the active controller; a broker returns the id of any broker.
func describeCluster(q *rig.Quorum, addr string, endpoints int8, fenced bool) (members []int, controller int) {
	q.T.Helper()
	cl, err := loopback.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		q.T.Fatal(err)
	}
	defer cl.Close()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeFencedBrokers = endpoints, fenced
	resp, err := cl.SeedBrokers()[0].Request(rig.Context(q.T), req)
	if err != nil {
		q.T.Fatal(err)
	}
	r := resp.(*kmsg.DescribeClusterResponse)
	if r.ErrorCode != 0 || r.ClusterID != node.ClusterID {
		q.T.Errorf("%s: %v, cluster %s", addr, kerr.ErrorForCode(r.ErrorCode), r.ClusterID)
	}
	for _, b := range r.Brokers {
		members = append(members, int(b.NodeID))
	}
	slices.Sort(members)
	return members, int(r.ControllerID)
}

// expectListed waits until the broker lists exactly the given brokers. It may get new metadata shortly after the
// controller has answered a request.
func expectListed(q *rig.Quorum, fenced bool, want ...int) {
	q.T.Helper()
	rig.Until(q.T, fmt.Sprint("the brokers ", want), func() bool {
		members, _ := describeCluster(q, q.Broker.Addr(), 1, fenced)
		return slices.Equal(members, want)
	})
}

// Every controller registers with the active controller. Each controller lists all controllers and
// returns the id of the active controller.
func TestEveryControllerListsAllControllers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := rig.NewQuorum(t, false)
		for range 2 {
			q.GoesOn()
			var leads *node.Server
			for _, s := range q.Controllers {
				var members []int
				var active int
				err := rig.Poll(rig.Context(t), "the registrations", func() (bool, error) {
					leads, _ = q.Leader(q.Controllers...)
					members, active = describeCluster(q, s.Controller(), 2, false)
					return slices.Equal(members, []int{100, 101, 102}) && active == leads.ID(), nil
				})
				if err != nil {
					t.Fatalf("%d reports %v, active is %d: %v", s.ID(), members, active, err)
				}
			}
			expectListed(q, false, 1)
			if err := leads.Kill(); err != nil {
				t.Fatal(err)
			}
			q.GoesOn()
			if err := leads.Start(); err != nil {
				t.Fatal(err)
			}
		}
		q.Judge()
	})
}

// An unregistered broker is no longer listed, and its partitions have no leader. It can
// register again.
func TestBrokerIsUnregistered(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := rig.NewQuorum(t, false)
		two := rig.StartAt(t, node.Place{ID: 2, Roles: "broker", Controller: q.Controllers[0]}, rig.QuickElections)
		ctx := rig.Context(t)
		adm := kadm.NewClient(rig.Client(t, q.Broker, kgo.MetadataMinAge(10*time.Millisecond)))
		if err := rig.TopicCreated(adm.CreateTopic(ctx, 10, 1, nil, "spread")); err != nil {
			t.Fatal(err)
		}
		if err := two.Kill(); err != nil {
			t.Fatal(err)
		}
		rig.AwaitLeaderless(t, ctx, adm, "spread", 5)
		expectListed(q, true, 1, 2)
		unregister := func(id int32) error {
			req := kmsg.NewPtrUnregisterBrokerRequest()
			req.BrokerID = id
			return kerr.ErrorForCode(askQuorum(q, req).(*kmsg.UnregisterBrokerResponse).ErrorCode)
		}
		if err := unregister(2); err != nil && err != kerr.BrokerIDNotRegistered { // this error can occur if the leader changes and the request is repeated
			t.Fatal(err)
		}
		expectListed(q, true, 1)
		if err := unregister(2); err != kerr.BrokerIDNotRegistered {
			t.Errorf("a second time: %v", err)
		}
		rig.AwaitLeaderless(t, ctx, adm, "spread", 5)
		if err := two.Start(); err != nil {
			t.Fatal(err)
		}
		rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
		q.Judge()
	})
}

// A voter and a broker that have lost their metadata log start from the leader's snapshot.
func TestLaggingNodesBeginWithASnapshot(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		settings := maps.Clone(rig.QuickElections)
		settings["metadata.log.max.record.bytes.between.snapshots"] = "2000"
		q := rig.NewQuorumWith(t, false, settings)
		leads, _ := q.Leader(q.Controllers...)
		for _, s := range q.Controllers { // each of them may lead later
			rig.Until(t, fmt.Sprintf("a snapshot of %d", s.ID()), func() bool { return len(snapshotsOf(t, s)) > 0 })
		}
		for _, s := range []*node.Server{q.Controllers.Without(leads)[0], q.Broker} {
			if code, err := s.Term(time.Minute); err != nil || code != 0 {
				t.Fatalf("SIGTERM: code %d, %v", code, err)
			}
			if err := os.RemoveAll(s.MetadataDir()); err != nil {
				t.Fatal(err)
			}
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
			rig.Until(t, fmt.Sprintf("a snapshot instead of the first records on %d", s.ID()), func() bool {
				_, err := os.Stat(filepath.Join(s.MetadataDir(), "00000000000000000000.log"))
				return errors.Is(err, fs.ErrNotExist) && len(snapshotsOf(t, s)) > 0
			})
			q.GoesOn()
		}
		q.Judge()
	})
}

// snapshotsOf returns the snapshots of a node, except the first snapshot, which was written when the
// node was formatted.
func snapshotsOf(t *testing.T, s *node.Server) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(s.MetadataDir(), "*.checkpoint"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "/00000000000000000000-0000000000.checkpoint") })
}
