package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newClusterWaitCommand(o *Options) *cobra.Command {
	var timeout time.Duration
	var rack rackFlag
	cmd := &cobra.Command{
		Use: "wait", Short: "Wait until the next node or rack is safe to stop in a rolling restart", Args: command.NoArgs,
		Long: `Wait until every broker and controller says that it is in sync, as on its /insyncz:
it has all metadata, the other nodes can connect to it, all its replicas are in
sync, and as a controller it has joined the quorum and can connect to the other
voters. No two processes may use the same node.id. Replicas that a move is adding
do not count. A broker asks the controllers, so the command needs no access to them.
For Apache Kafka, only the metadata is checked, with a warning.

The exit code is 1 if the time runs out. Warnings name the nodes whose stop would block
writes nevertheless, and do not change the exit code. The causes are partitions
with one replica or with no more than min.insync.replicas, replicas on full disks,
and fewer than three controllers. Other warnings name the brokers on which long jobs
of queues run. In JSON these lines are in "warnings".

With --rack, the command then checks that all nodes of that rack may stop at once.
It exits with 1 if that would stop the quorum or the writes to a partition. Only a
topic with one replica and min.insync.replicas=1 gets a warning instead. This check needs
DESCRIBE and DESCRIBE_CONFIGS on the cluster and all topics.`,
		Example: "  gregor cluster wait --timeout 30m -b broker1:9092,broker2:9092\n  gregor cluster wait --rack zone-a -b broker1:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := command.WantsJSON(o.Output); err != nil {
				return err
			}
			if timeout <= 0 {
				return human.Usage("--timeout must be more than 0, such as 10m")
			}
			if _, err := o.Dialer(); err != nil { // waiting does not repair a file
				return err
			}
			o.SkipQuorumCheck = true
			open := func() (*kgo.Client, error) { return o.Open() }
			found, err := cluster.Wait(cmd.Context(), open, string(rack), timeout, func(missing string) {
				fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", human.Text(missing))
			})
			switch {
			case err != nil:
				return o.Error(err)
			case o.JSON():
				return command.JSON(cmd.OutOrStdout(), []cluster.InSync{found})
			}
			for _, line := range found.Warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", human.Text(line))
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "In sync: %s, %s and %s.\n", human.Count(found.Brokers, "broker", "brokers"),
				human.Count(found.Controllers, "controller", "controllers"), human.Count(found.Partitions, "partition", "partitions"))
			if err == nil && found.Rack != nil {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "Rack %s may stop: %s.\n", human.Text(found.Rack.Name), nodesOfRack(found.Rack))
			}
			return err
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "longest `time` to wait")
	cmd.Flags().Var(&rack, "rack", "check that all nodes of the rack with this `name` may stop at once")
	return cmd
}

func nodesOfRack(r *cluster.RackStop) string {
	var parts []string
	add := func(role string, nodes []int32) {
		if len(nodes) > 0 {
			parts = append(parts, fmt.Sprintf("%s (%s)", human.Count(len(nodes), role, role+"s"), human.Join(nodes, ", ")))
		}
	}
	add("broker", r.Brokers)
	add("controller", r.Controllers)
	return strings.Join(parts, " and ")
}

// rackFlag is the name of a rack. It refuses an empty one, so that an unset variable of a script does not skip a check.
type rackFlag string

func (f *rackFlag) String() string { return string(*f) }
func (f *rackFlag) Type() string   { return "string" }

func (f *rackFlag) Set(name string) error {
	switch {
	case name == "":
		return errors.New("name a rack ('gregor cluster brokers' shows them)")
	case *f != "" && string(*f) != name:
		return errors.New("name only one rack")
	}
	*f = rackFlag(name)
	return nil
}
