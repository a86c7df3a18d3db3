// Package quorum has the flags and the output of gregor quorum. Package admin/quorum does the work.
package quorum

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/quorum"
	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/cmd/gregor/human"
)

// askAnyNode is Ask for bootstrap servers that may be brokers or controllers (KIP-919).
func askAnyNode(ctx context.Context, o client.Options, cl *kgo.Client) (*quorum.State, error) {
	for _, seed := range cl.SeedBrokers() {
		versions, err := admin.Versions(ctx, seed)
		if err != nil {
			continue
		}
		if admin.Serves(versions, kmsg.Vote) {
			return askActive(ctx, o, seed)
		}
		break
	}
	return quorum.Ask(ctx, cl)
}

// askActive asks the active controller, which another controller names.
func askActive(ctx context.Context, o client.Options, controller kmsg.Requestor) (*quorum.State, error) {
	address, err := quorum.ActiveController(ctx, controller)
	if err != nil {
		return nil, err
	}
	if address == "" {
		return nil, errors.New("this controller knows no active controller: start a majority of the controllers, or try again; if most are lost, run gregor quorum recover")
	}
	o.Brokers = []string{address}
	cl, err := o.Open()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	return quorum.Ask(ctx, cl.SeedBrokers()[0])
}

// Command returns gregor quorum.
func Command() *cobra.Command {
	o := client.Options{Controllers: true}
	cmd := &cobra.Command{
		Use: "quorum", Short: "Show the controllers, and how far each node has replicated the metadata log", Args: command.NoArgs,
		Example: `  gregor quorum -b broker:9092
  gregor quorum -b controller:9093 -o json | jq 'select(.lag > 0)'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ask := func(ctx context.Context, cl *kgo.Client) ([]quorum.Replica, error) {
				s, err := askAnyNode(ctx, o, cl)
				if err != nil {
					return nil, err
				}
				return s.Replicas, nil
			}
			return client.Show(cmd, &o, ask, printReplicas)
		},
	}
	o.Register(cmd)
	return cmd
}

func printReplicas(t io.Writer, list []quorum.Replica) {
	now := int64(0) // time of the leader's clock
	for _, r := range list {
		now = max(now, r.LastFetch)
	}
	fmt.Fprintln(t, "NODE\tROLE\tADDRESS\tDIRECTORY\tEPOCH\tLOG END\tLAG\tLAST FETCH")
	for _, r := range list {
		ago := "-"
		if r.LastFetch >= 0 {
			ago = (time.Duration(now-r.LastFetch) * time.Millisecond).String() + " ago"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%d\t%d\t%d\t%s\n", r.Node, r.Role, human.OrDash(human.Text(r.Address)), r.Directory, r.Epoch, r.End, r.Lag, ago)
	}
}
