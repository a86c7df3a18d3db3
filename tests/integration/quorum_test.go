package integration

import (
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// When the leader is killed, another voter with every acknowledged record becomes the leader. The
// killed node comes back as a follower.
func TestQuorumOutlivesItsLeaders(t *testing.T) {
	t.Parallel()
	for name, static := range map[string]bool{"voters in the log": false, "static voters": true} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				q := rig.NewQuorum(t, static)
				for range 3 {
					q.GoesOn()
					dead, before := q.Leader(q.Controllers...)
					if err := dead.Kill(); err != nil {
						t.Fatal(err)
					}
					if _, now := q.Leader(q.Controllers.Without(dead)...); now.Epoch <= before.Epoch {
						t.Errorf("epoch %d after %d", now.Epoch, before.Epoch)
					}
					q.GoesOn()
					if err := dead.Start(); err != nil {
						t.Fatal(err)
					}
				}
				q.Judge()
			})
		})
	}
}

// Two of three controllers are killed, so no request can be acknowledged. When one of them runs again,
// topics are created again.
func TestQuorumWithoutAMajority(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := rig.NewQuorum(t, false)
		q.GoesOn()
		leads, _ := q.Leader(q.Controllers...)
		for _, s := range q.Controllers.Without(leads) {
			if err := s.Kill(); err != nil {
				t.Fatal(err)
			}
		}
		// The leader cannot reach a majority. Wait until it resigns.
		for ctx := rig.Context(t); ; {
			if s, _ := node.Leads(ctx, leads); s == nil {
				break
			}
			if ctx.Err() != nil {
				t.Fatal("it leads without a majority")
			}
		}
		if !leads.Alive() {
			t.Fatalf("it has ended:\n%s", leads.Output())
		}
		if err := q.Controllers.Without(leads)[0].Start(); err != nil {
			t.Fatal(err)
		}
		q.GoesOn()
		if err := q.Controllers.Without(leads)[1].Start(); err != nil {
			t.Fatal(err)
		}
		q.Judge()
	})
}
