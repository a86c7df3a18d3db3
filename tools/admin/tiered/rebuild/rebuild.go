// Package rebuild restores tiered topics from the objects in their store, for gregor restore --store. It copies no record.
//
//	plan        scans the store, and chooses the segments of each partition
//	histories   separates two logs of one partition
//	unreadable  accounts for the segments that the scan could not describe
//	brokers     checks that the brokers can serve tiered topics
//	owners      refuses the store of a cluster that runs, and a store that the brokers do not use
//	run         writes the segments' records to __remote_log_metadata, and creates the topics with their old ids
//	close_gaps  finds the segments that close gaps in topics that exist
//	verify      checks the objects, and rebuilds missing indexes
package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
)

// Options say which topics are restored, and how.
type Options struct {
	Cluster    dial.Connector
	Topics     []string // none means all
	IDs        []string // choose among several topics of one name
	History    string   // Older or Newer chooses between two logs of a partition
	Partitions int32    // 0 means up to the last one with a segment
	Replicas   int16    // 0 means the broker's default
	Configs    map[string]string
	Execute    bool // without it, nothing is changed
	TakeOver   bool // restore although another cluster uses the store
	SameStore  bool // restore although the brokers have another name for the store
	Deep       bool // verify every batch
	// BeforeChange is called before the first change of the cluster. Its error ends the restore.
	BeforeChange func(context.Context, *kgo.Client) error
	// Notice receives lines for the user while the restore runs.
	Notice func(line string)
}

// Run restores the chosen topics of a store, or only plans that. It returns the topics also with an error.
func Run(ctx context.Context, store *remote.Storage, o Options) ([]*Topic, error) {
	list, err := o.plan(ctx, store, slices.Compact(slices.Sorted(slices.Values(o.Topics))))
	if len(list) == 0 {
		return nil, err
	}
	errs, r := []error{err}, &restorer{topics: list, replicas: o.Replicas, configs: o.Configs}
	if err := o.restore(ctx, r, store); err != nil {
		errs = append(errs, err)
		for _, t := range r.with(Possible) {
			t.Result = Failed
		}
	}
	for i, t := range list {
		if i == 0 || t.Topic != list[i-1].Topic { // topics of one name have the same error
			errs = append(errs, t.err)
		}
	}
	errs = append(errs, o.verify(ctx, store, slices.Concat(r.with(Possible), r.with(Restored), r.with(Exists))))
	for _, t := range slices.Concat(r.with(Possible), r.with(Restored), r.with(Exists)) {
		errs = append(errs, t.checkComplete())
	}
	return list, errors.Join(errs...)
}

// plan returns the chosen topics of the store, with the errors of damaged segments.
func (o *Options) plan(ctx context.Context, store *remote.Storage, names []string) (list []*Topic, _ error) {
	unreadable := unreadableSegments{}
	damage := tiered.Scan(ctx, store, names, func(s *catalog.Segment) { list = addSegment(list, s) }, unreadable.add)
	switch {
	case damage != nil && !errors.Is(damage, partlog.ErrCorrupt):
		return nil, fmt.Errorf("%s: %w", store, damage)
	case damage == nil && len(list)+len(names)+len(unreadable) == 0:
		return nil, fmt.Errorf("%s has no segments; check the bucket and the prefix, or use --from for what gregor backup has written", store)
	}
	leftOut := unreadable.assign(list, o.IDs)
	list, unknown := o.selectTopics(list, names)
	return list, errors.Join(damage, leftOut, unknown, chooseAll(ctx, list, store, o.History))
}

// restore returns an error that concerns all topics. Those of single topics are in the topics.
func (o *Options) restore(ctx context.Context, r *restorer, store *remote.Storage) (err error) {
	if r.cl, err = o.Cluster.Open(tiered.WriterOptions()...); err != nil {
		return err
	}
	defer r.cl.Close()
	if err = r.prepare(ctx); err == nil {
		err = r.planRefills(ctx)
	}
	if err == nil && !o.SameStore && len(r.with(Possible)) > 0 {
		err = checkSameStore(ctx, r.cl, store)
	}
	if err == nil && o.Execute && !o.TakeOver {
		if err := r.checkOwners(ctx, store, o.Notice); err != nil {
			return err
		}
	}
	if err == nil && o.Execute {
		if err = o.BeforeChange(ctx, r.cl); err == nil {
			err = r.execute(ctx)
		}
	}
	if err != nil {
		return o.Cluster.Error(err)
	}
	return nil
}
