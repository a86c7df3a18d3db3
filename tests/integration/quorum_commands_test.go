//go:build synctests

package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
	"github.com/gregorbroker/gregor/tools/cli"
)

// voterCluster has the broker 1 and the controllers 2 to 4.
type voterCluster struct {
	*rig.Rig
	address string // that the commands ask
}

func startVoterCluster(t *testing.T) *voterCluster {
	own := map[string]string{"controller.quorum.auto.join.enable": "false"}
	r := rig.Start(t, rig.Options{Nodes: 1, Controllers: 3, NodeProperties: map[int]map[string]string{2: own, 3: own, 4: own}})
	return &voterCluster{r, r.Addr(1)}
}

// run returns the output of gregor quorum, and its error after "error: ".
func (c *voterCluster) run(line string) string {
	var out rig.Output
	cmd := cli.QuorumCommand()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(strings.Fields(line))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	to := dial.Connection{Brokers: []string{c.address}, Dialer: &conn.Dialer{Timeout: time.Minute, Connect: c.Dial}}
	if err := cmd.ExecuteContext(cli.WithConnection(c.Ctx, to)); err != nil {
		return out.String() + "error: " + err.Error()
	}
	return out.String()
}

// expect runs a command, and checks its output and the voters afterwards.
func (c *voterCluster) expect(line, want string, voters ...int32) {
	c.T.Helper()
	out := c.run(line)
	for part := range strings.SplitSeq(want, "…") {
		if !strings.Contains(out, part) || strings.Contains(out, "error: ") != strings.HasPrefix(want, "error: ") {
			c.T.Fatalf("gregor quorum %s prints:\n%s\nwant %q", line, out, want)
		}
	}
	var got []int32
	for _, r := range c.state().Replicas {
		if r.Role != "observer" {
			got = append(got, r.Node)
		}
	}
	if !slices.Equal(got, voters) {
		c.T.Fatalf("after gregor quorum %s the voters are %v, want %v", line, got, voters)
	}
}

func (c *voterCluster) state() (s *quorum.State) {
	c.Await(func() (err error) {
		s, err = quorum.Ask(c.Ctx, c.Client)
		return err
	})
	return s
}

// roles returns the leader and the two other controllers.
func (c *voterCluster) roles() (leader, a, b int32) {
	leader = c.state().Leader
	others := slices.DeleteFunc([]int32{2, 3, 4}, func(id int32) bool { return id == leader })
	return leader, others[0], others[1]
}

func TestQuorumCommandsRemoveAndAddTheLeader(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startVoterCluster(t)
		for _, throughController := range []bool{false, true} {
			leader, a, b := c.roles()
			if throughController {
				c.address = c.Addresses(int(a)).Controller
			}
			remove, add := fmt.Sprint("remove ", leader), fmt.Sprint("add ", leader)
			c.expect(remove+" --dry-run", "would be without a vote\nthen the quorum has 2 of 2 voters", 2, 3, 4)
			c.expect(remove, "is now without a vote\nthe quorum has 2 of 2 voters, and stops", a, b)
			c.expect(remove, "is not a voter", a, b)
			c.expect(add+" --dry-run", "would be a voter at "+c.Addresses(int(leader)).Controller, a, b)
			c.expect(add, "is now a voter at …3 of 3 voters, and survives the loss of 1 more", 2, 3, 4)
			c.expect(add, "is a voter already", 2, 3, 4)
		}
		var got quorum.Change
		c.Must(json.Unmarshal([]byte(c.run("add 3 -o json")), &got))
		if want := (quorum.Change{Node: 3, Address: c.Addresses(3).Controller, Voters: 3, Working: 3}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

// The controller has died just before each command, so the time of its last fetch still looks good.
func TestQuorumCommandsKeepARunningMajority(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startVoterCluster(t)
		leader, a, b := c.roles()
		c.Kill(int(a))
		refused := fmt.Sprint("error: …the quorum would stop…start or remove controller ", a)
		c.expect(fmt.Sprint("remove ", b), refused, 2, 3, 4)
		c.expect(fmt.Sprint("remove ", leader), refused, 2, 3, 4)
		c.expect(fmt.Sprint("add ", a), "error: …it is a voter, but does not follow", 2, 3, 4)
		c.expect(fmt.Sprint("remove ", a), "2 of 2 voters", min(leader, b), max(leader, b))
		c.expect(fmt.Sprint("remove ", b), "1 of 1 voter", leader)
		c.Kill(int(b))
		c.expect(fmt.Sprint("add ", b), "error: …no running node with this id", leader)
		c.expect(fmt.Sprint("remove ", leader), "error: …it is the only voter", leader)
		_, err := c.Admin.CreateTopic(c.Ctx, 1, 1, nil, "works")
		c.Must(err)
	})
}

// The command begins before the controller has started.
func TestQuorumAddReplacesALostDisk(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startVoterCluster(t)
		lost, _, _ := c.roles()
		c.Kill(int(lost))
		c.Must(c.WipeDisk(rig.Disk{Node: int(lost)}))
		started := make(chan error, 1)
		time.AfterFunc(6*time.Second, func() { started <- c.Launch([]int{int(lost)}) })
		c.expect(fmt.Sprint("add ", lost), "waiting: …in place of its former disk …3 of 3 voters", 2, 3, 4)
		c.Must(<-started)
		c.Kill(int(c.state().Leader)) // the next election needs the new vote
		c.Await(func() error { return rig.TopicCreated(c.Admin.CreateTopic(c.Ctx, 1, 1, nil, "works")) })
	})
}

func TestQuorumCommandsRefuseOtherNodes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startVoterCluster(t)
		c.expect("remove 9", "error: …knows no such controller", 2, 3, 4)
		c.expect("remove 1", "error: …knows no such controller", 2, 3, 4)
		c.expect("add 9", "error: …--no-initial-controllers", 2, 3, 4)
		c.expect("add 1", "error: …not registered as a controller", 2, 3, 4)
		c.expect("add x", "error: …write the id", 2, 3, 4)
		c.expect("remove 2 3", "error: …name one controller", 2, 3, 4)
	})
}
