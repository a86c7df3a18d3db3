package group

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// Deleted is the result of gregor group delete. Its JSON names must not change, because scripts use them.
type Deleted struct {
	Group  string `json:"group"`
	Result string `json:"result"`
	// InternalTopics are the topics that --delete-internal-topics has deleted.
	InternalTopics []string         `json:"internalTopics,omitempty"`
	Consequences   consequence.List `json:"consequences,omitempty"` // only in a dry run
}

var errNotStreams = errors.New("it is not a streams group, so its internal topics are not known; omit --delete-internal-topics")

// DeleteUnlessShared deletes groups, and with `internal` their internal topics. It spares share groups, because their settings would remain. So it deletes only groups that are listed.
func DeleteUnlessShared(ctx context.Context, cl *kgo.Client, names []string, internal, dryRun bool) ([]Deleted, error) {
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
func (d deletion) send(ctx context.Context, cl *kgo.Client, names []string) map[string]error {
	if !d.dryRun {
		return Delete(ctx, cl, names)
	}
	results := map[string]error{}
	for _, g := range d.listed {
		results[g.Group] = nil
		if g.State != "Empty" && g.State != "" { // old brokers list no states
			results[g.Group] = kerr.NonEmptyGroup
		}
	}
	return results
}

func (d deletion) deleteListed(ctx context.Context, cl *kgo.Client, names []string) ([]Deleted, error) {
	results := d.send(ctx, cl, names)
	var out []Deleted
	var all []error
	for _, name := range names {
		switch err := admin.ResultOf(results, name); {
		case errors.Is(err, kerr.NonEmptyGroup):
			all = append(all, failed(name, &ActiveError{}))
		case err != nil:
			all = append(all, failed(name, err))
		default:
			out = append(out, Deleted{Group: name, Result: human.Result(d.dryRun, "deleted")})
		}
	}
	return out, errors.Join(all...)
}

// Delete deletes groups of any type, and returns a result for each name.
func Delete(ctx context.Context, cl *kgo.Client, names []string) map[string]error {
	req, out := kmsg.NewPtrDeleteGroupsRequest(), map[string]error{}
	req.Groups = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) == 0 {
		return nil
	}
	for _, name := range names {
		out[name] = admin.ErrNoAnswer
	}
	admin.EachShard(ctx, cl, req, func(_ kgo.BrokerMetadata, resp *kmsg.DeleteGroupsResponse) {
		for _, g := range resp.Groups {
			out[g.Group] = kerr.ErrorForCode(g.ErrorCode)
		}
	}, func(req *kmsg.DeleteGroupsRequest, err error) {
		for _, name := range req.Groups {
			out[name] = err
		}
	})
	return out
}

// DeleteOffsets deletes the committed offsets of a group in some partitions, and returns the result of each.
func DeleteOffsets(ctx context.Context, cl *kgo.Client, name string, partitions kadm.TopicsSet) (kadm.DeleteOffsetsResponses, error) {
	return kadm.NewClient(cl).DeleteOffsets(ctx, name, partitions)
}
