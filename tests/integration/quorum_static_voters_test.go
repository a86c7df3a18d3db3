package integration

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A voter of a static quorum would become an observer without controller.quorum.voters. Brokers need no voters, and
// neither does a controller that was down while the quorum became dynamic.
func TestVoterOfAStaticQuorumNeedsItsVoters(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		q := rig.NewQuorum(t, true)
		q.GoesOn()
		var addresses []string
		for _, c := range q.Controllers {
			addresses = append(addresses, c.Controller())
		}
		const noVoters = "controller.quorum.voters="
		bootstrap := "controller.quorum.bootstrap.servers=" + strings.Join(addresses, ",")
		rig.Must(t, q.Broker.Kill())
		rig.Must(t, q.Broker.Start(noVoters, bootstrap))
		q.GoesOn()

		leader, _ := q.Leader(q.Controllers...)
		follower := q.Controllers.Without(leader)[0]
		const refusal = "static quorum of the controllers [100 101 102]"
		expectUpgrade(q, true) // the leader now knows the directories of all voters
		rig.Must(t, follower.Kill())
		if err := follower.Start(noVoters, bootstrap); err == nil || !strings.Contains(err.Error(), refusal) {
			t.Fatalf("the start: %v", err)
		}

		expectUpgrade(q, false)
		rig.Must(t, follower.Start(noVoters, bootstrap))
		awaitVoters(q, q.Controllers...)
		rig.Must(t, leader.Kill())
		q.GoesOn() // the follower votes
		rig.Must(t, leader.Start(noVoters, bootstrap))
		q.Judge()
	})
}
