package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/moves"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// Unregistered is a node that was removed. Its JSON names must not change, because scripts use them.
type Unregistered struct {
	ID   int32  `json:"id"`
	Kind string `json:"kind"` // broker or controller
}

func newUnregisterCommand(o *client.Options) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "unregister BROKER...", Short: "Remove a broker that is drained and has ended for good",
		Args:    command.Named("name the broker: gregor cluster unregister ID"),
		Example: "  gregor cluster unregister 4 -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			question := ""
			if force {
				question = "Remove broker " + strings.Join(args, ", ") + ", and give up the records that only it has?"
			}
			return unregisterEach(cmd, o, args, "broker", question, func(ctx context.Context, cl *kgo.Client, id int32) error {
				if !force {
					if err := checkRemovable(ctx, cl, id); err != nil {
						return err
					}
				}
				if command.DryRun(cmd) {
					return checkRegistered(ctx, cl, id)
				}
				return Unregister(ctx, cl, id)
			})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove a broker that runs or has replicas; records that only it has become unreachable")
	return command.Acts(cmd)
}

func newUnregisterControllerCommand(o *client.Options) *cobra.Command {
	return command.Acts(&cobra.Command{
		Use: "unregister-controller CONTROLLER...", Short: "Remove a controller that has ended for good",
		Args:    command.Named("name the controller: gregor cluster unregister-controller ID"),
		Example: "  gregor cluster unregister-controller 4 -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			return unregisterEach(cmd, o, args, "controller", "", func(ctx context.Context, cl *kgo.Client, id int32) error {
				if command.DryRun(cmd) {
					return nil // brokers do not list the registered controllers
				}
				return UnregisterController(ctx, cl, id)
			})
		},
	})
}

func unregisterEach(cmd *cobra.Command, o *client.Options, args []string, kind, question string, unregister func(context.Context, *kgo.Client, int32) error) error {
	ids := map[string]int32{}
	for _, text := range args {
		var err error
		if ids[text], err = parseID(text, kind); err != nil {
			return err
		}
	}
	each := client.Each(args, func(ctx context.Context, cl *kgo.Client, text string) (Unregistered, error) {
		if err := unregister(ctx, cl, ids[text]); err != nil {
			return Unregistered{}, fmt.Errorf("%s %s: %w", kind, text, err)
		}
		return Unregistered{ids[text], kind}, nil
	})
	result := "is no longer registered"
	if command.DryRun(cmd) {
		if result = "would be unregistered"; kind == "controller" {
			result += ", if it is registered and the quorum allows it"
		}
	}
	return client.Show(cmd, o, client.Destructive(cmd, o, question, each), func(t io.Writer, list []Unregistered) {
		for _, u := range list {
			fmt.Fprintf(t, "%s %d %s\n", u.Kind, u.ID, result)
		}
	})
}

func checkRegistered(ctx context.Context, cl *kgo.Client, id int32) error {
	brokers, err := Brokers(ctx, cl)
	if slices.ContainsFunc(brokers, func(b Broker) bool { return b.ID == id }) {
		return nil
	}
	return cmp.Or(err, errors.New("it is not registered ('gregor cluster brokers' shows the brokers)"))
}

// checkRemovable returns an error if a broker runs or has replicas.
func checkRemovable(ctx context.Context, cl *kgo.Client, id int32) error {
	s, err := moves.Open(ctx, cl)
	if err != nil {
		return err
	}
	var refusal error
	err = s.Retry(ctx, moves.BriefRetry, func() error {
		state, err := moves.ReadTopics(ctx, s, nil)
		if err == nil {
			err = state.Err()
		}
		if err != nil {
			return fmt.Errorf("its replicas are not known, and --force would remove it nevertheless: %w", err)
		}
		if has := replicasOn(state, id); has.leaderless > 0 && !state.IsLive(id) {
			refusal = fmt.Errorf("it has %v. %s no leader, and this broker may have records that the others lack. Start it; if it is lost, add --force, so that no election waits for it",
				has, client.Count(has.leaderless, "partition has", "partitions have"))
		} else if has.all > 0 {
			stop := ""
			if state.IsLive(id) {
				stop = " and stop it"
			}
			refusal = fmt.Errorf("it has %v. First run 'gregor cluster drain %d --execute'%s, or add --force", has, id, stop)
		} else if state.IsLive(id) { // retried, because the cluster may not yet know that it was just stopped
			return fmt.Errorf("it is running. Stop it after 'gregor cluster drain %d --execute', or add --force", id)
		}
		return nil
	})
	return errors.Join(refusal, err)
}

// replicaCount counts all replicas of a broker, those that are known to be the only complete ones, and those without a leader.
type replicaCount struct{ all, only, leaderless int }

func (n replicaCount) String() string {
	text := client.Count(n.all, "replica", "replicas")
	if n.only > 0 {
		text += fmt.Sprintf(", and the only complete copy of %s", client.Count(n.only, "partition", "partitions"))
	}
	return text
}

func replicasOn(state *moves.State, id int32) (n replicaCount) {
	for _, p := range state.Partitions {
		if slices.Contains(p.Replicas, id) {
			if n.all++; len(p.Replicas) == 1 || slices.Equal(p.InSync, []int32{id}) {
				n.only++
			}
			if p.Leader < 0 {
				n.leaderless++
			}
		}
	}
	return n
}
