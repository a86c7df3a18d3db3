//go:build synctests

package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/consume"
)

// wantConsumed reads jobs with gregor consume --group, and checks the number of records.
func (c *orderCluster) wantConsumed(group string, want int, flags ...string) {
	c.T.Helper()
	root := &cobra.Command{}
	root.AddCommand(consume.Command())
	out, err := c.CommandAt(c.LeaderOf("jobs", 0), root, append([]string{"consume", "jobs", "--group", group}, flags...)...)
	if got := strings.Count(out, "\n"); err != nil || got != want {
		c.T.Fatalf("group %s got %d records, want %d: %v", group, got, want, err)
	}
}

// No reader runs until the log has grown past its former end.
func TestUncleanElectionSkipsNoNewRecord(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := rig.Start(t, rig.Options{Nodes: 5, Properties: map[string]string{"share.coordinator.state.topic.replication.factor": "5", "offsets.topic.replication.factor": "5"}})
		r.CreateTopic("jobs", map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}, []int32{4, 5})
		c := newOrderCluster(r, deliverAtSetting, "true")
		c.produceAt("a", msIn(time.Hour))
		c.produce("b")
		c.Stop(5)
		c.produce("cde")
		c.finishMany(4)
		c.leave("x")
		c.wantConsumed("reader", 5)
		_, err := c.CommandAt(1, cli.GroupCommand(), "reset", "was-reset", "jobs", "--to", "end", "--execute")
		c.Must(err)
		c.Stop(4)
		c.Restart(5)
		c.Client = c.client()
		c.produce("fghi")

		c.wantLag(4)
		c.poll("y", 2, 3, 4, 5)
		c.wantConsumed("reader", 4)
		c.wantConsumed("reader", 0)
		c.wantConsumed("was-reset", 4, "--follow", "-n", "4") // as a member, with franz-go's detection
	})
}

func TestLostTailOfTheOnlyNodeSkipsNoNewJob(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := rig.Start(t, rig.Options{Properties: map[string]string{"gregor.fsync.enable": "false"}})
		r.CreateTopic("jobs", nil, []int32{1})
		c := newOrderCluster(r)
		c.produce("a")
		c.finishMany(1)
		c.Stop(1)
		c.Restart(1)
		clear(c.epochs)
		c.configureTopic("__share_group_state", "flush.messages", "1")
		c.produce("bc")
		c.poll("x", 1, 2) // a clean restart repeats no job
		c.ack("x", kgo.AckAccept, 1, 2)
		c.PowerOff(1)
		c.Restart(1)
		clear(c.epochs)
		c.Client = c.client()
		c.produce("def")
		c.poll("x", 1, 2, 3)
	})
}
