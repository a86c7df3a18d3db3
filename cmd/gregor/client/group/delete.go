package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// Deleted is the result of gregor group delete. Its JSON names must not change, because scripts use them.
type Deleted struct {
	Group  string `json:"group"`
	Result string `json:"result"`
	// InternalTopics are the topics that --delete-internal-topics has deleted.
	InternalTopics []string `json:"internalTopics,omitempty"`
}

const internalTopicsHelp = "also delete the changelogs and repartition topics of a streams group, and so its state"

var errNotStreams = errors.New("it is no streams group, so its internal topics are not known; omit --delete-internal-topics")

func newDeleteCommand(o *client.Options) *cobra.Command {
	var internal bool
	cmd := &cobra.Command{
		Use: "delete GROUP...", Short: "Delete groups without members, and their committed offsets",
		Example:           "  gregor group delete payments -b broker:9092",
		Args:              command.Named("name a group: gregor group delete GROUP ('gregor group list' shows them)"),
		ValidArgsFunction: client.Complete(o, names),
		RunE: func(cmd *cobra.Command, names []string) error {
			ask := func(ctx context.Context, cl *kgo.Client) ([]Deleted, error) {
				return deleteGroups(ctx, cl, names, internal, command.DryRun(cmd))
			}
			lost := "committed offsets"
			if internal {
				lost += " and internal topics"
			}
			question := fmt.Sprintf("Delete %s with all %s?", strings.Join(names, ", "), lost)
			return client.Show(cmd, o, client.Destructive(cmd, o, question, ask), func(t io.Writer, list []Deleted) {
				for _, d := range list {
					fmt.Fprintf(t, "%s: %s\n", command.Text(d.Group), d.Result)
					printTopics(t, d.InternalTopics, d.Result)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&internal, "delete-internal-topics", false, internalTopicsHelp)
	return command.Acts(cmd)
}

func printTopics(t io.Writer, topics []string, done string) {
	for _, topic := range topics {
		fmt.Fprintf(t, "topic %s: %s\n", command.Text(topic), done)
	}
}

// deleteGroups spares share groups, because their settings would remain. So it deletes only groups that are listed.
func deleteGroups(ctx context.Context, cl *kgo.Client, names []string, internal, dryRun bool) ([]Deleted, error) {
	listed, unlisted := List(ctx, cl)
	isShare := map[string]bool{}
	for _, g := range listed {
		isShare[g.Group] = g.IsShare()
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	// The list lacks the groups that the user may not describe. FindCoordinator tells them from those that do not exist.
	var coordinators kadm.FindCoordinatorResponses
	if absent := slices.DeleteFunc(slices.Clone(names), func(name string) bool { _, ok := isShare[name]; return ok }); len(absent) > 0 {
		coordinators = kadm.NewClient(cl).FindGroupCoordinators(ctx, absent...)
	}
	var all []error
	names = slices.DeleteFunc(names, func(name string) bool {
		switch share, ok := isShare[name]; {
		case errors.Is(coordinators[name].Err, kerr.GroupAuthorizationFailed):
			all = append(all, failed(name, coordinators[name].Err))
		case !ok && unlisted != nil:
			all = append(all, failed(name, unlisted))
		case !ok:
			all = append(all, failed(name, errors.New("there is no such group; 'gregor group list' shows them")))
		case share:
			all = append(all, failed(name, errors.New("it is a share group; use 'gregor share delete'")))
		default:
			return false
		}
		return true
	})
	d := deletion{listed, dryRun}
	deleteAll := d.deleteListed
	if internal && unlisted != nil {
		return nil, unlisted // a group that is not listed may own one of the topics
	} else if internal {
		deleteAll = d.deleteWithTopics
	}
	out, err := deleteAll(ctx, cl, names)
	return out, errors.Join(append(all, err)...)
}

// deletion is one run of gregor group delete.
type deletion struct {
	listed []Listed // all groups of the cluster
	dryRun bool
}

// deleteWithTopics deletes streams groups, and then their internal topics. Only a group without members can be deleted,
// so the topics are no longer in use.
func (d deletion) deleteWithTopics(ctx context.Context, cl *kgo.Client, names []string) ([]Deleted, error) {
	var all []error
	described := map[string]*StreamsGroup{}
	names = slices.DeleteFunc(names, func(name string) bool {
		g, err := DescribeStreams(ctx, cl, name, false)
		if errors.Is(err, kerr.GroupIDNotFound) {
			err = errNotStreams
		}
		described[name], all = g, append(all, failed(name, err))
		return err != nil
	})
	out, err := d.deleteListed(ctx, cl, names)
	all = append(all, err)
	groups := NamesOf(d.listed)
	for i := range out {
		own, doubtful := described[out[i].Group].InternalTopics(groups)
		if out[i].InternalTopics = own; !d.dryRun {
			out[i].InternalTopics, err = DeleteTopics(ctx, cl, own)
			all = append(all, err)
		}
		all = append(all, keptError(out[i].Group, doubtful))
	}
	return out, errors.Join(all...)
}

// send returns the coordinators' answers. A dry run derives them from the states of the groups.
func (d deletion) send(ctx context.Context, cl *kgo.Client, names []string) (kadm.DeleteGroupResponses, error) {
	if !d.dryRun {
		return kadm.NewClient(cl).DeleteGroups(ctx, names...)
	}
	results := kadm.DeleteGroupResponses{}
	for _, g := range d.listed {
		var r kadm.DeleteGroupResponse
		if g.State != "Empty" && g.State != "" { // old brokers list no states
			r.Err = kerr.NonEmptyGroup
		}
		results[g.Group] = r
	}
	return results, nil
}

func (d deletion) deleteListed(ctx context.Context, cl *kgo.Client, names []string) ([]Deleted, error) {
	results, err := d.send(ctx, cl, names)
	var out []Deleted
	var all []error
	for _, name := range names {
		switch r, ok := results[name]; {
		case !ok && err != nil:
			all = append(all, failed(name, err))
		case !ok:
			all = append(all, failed(name, offsets.ErrNoAnswer))
		case errors.Is(r.Err, kerr.NonEmptyGroup):
			all = append(all, failed(name, &ActiveError{}))
		case r.Err != nil:
			all = append(all, failed(name, r.Err))
		default:
			out = append(out, Deleted{Group: name, Result: command.Result(d.dryRun, "deleted")})
		}
	}
	return out, errors.Join(all...)
}
