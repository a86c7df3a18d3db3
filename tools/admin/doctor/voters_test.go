package doctor

import (
	"github.com/gregorbroker/gregor/gregortest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (p *examined) removeVoter(id int32) {
	p.Helper()
	p.eventually(func() error {
		quorum, err := describeQuorum().RequestWith(p.ctx, p.cl)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(quorum.ErrorCode); err != nil {
			return err
		}
		for _, v := range quorum.Topics[0].Partitions[0].CurrentVoters {
			if v.ReplicaID == id {
				_, _ = (&kmsg.RemoveRaftVoterRequest{VoterID: id, VoterDirectoryID: v.ReplicaDirectoryID}).RequestWith(p.ctx, p.cl) // the next attempt shows the result
				return kerr.DuplicateVoter
			}
		}
		return nil
	})
}

func controllersLoseVotes(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 3})
	p.has("")
	p.removeVoter(3)
	p.has(`controller 3: it has the controller role, but is not a voter; the quorum has 2 of 2 voters, `+
		`and stops if one more fails.*'gregor quorum add 3'`, ControllerWithoutVote)
	p.must(p.c.Close())

	p.start(gregortest.ClusterOptions{Nodes: 1, Controllers: 3, Properties: map[string]string{"controller.quorum.auto.join.enable": "false"}})
	p.has("")
	p.must(p.c.Stop(4))
	p.has(`controller 4: it does not follow.*2 of 3 voters, and stops`, ControllerBehind)
	p.must(p.c.WipeDisk(gregortest.Disk{Node: 4}))
	p.must(p.c.Restart(4))
	p.has(`controller 4: .*its disk was replaced.*'gregor quorum add 4'`, ControllerWithoutVote)
	p.removeVoter(4)
	p.has(`controller 4: it replicates the metadata log`, ControllerWithoutVote)
	p.must(p.c.Stop(4))
	p.has(`the quorum has only 2 voters, and is missing 127`, ControllerBehind)
}
