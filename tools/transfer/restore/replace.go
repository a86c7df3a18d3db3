package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// presentTopic is a topic of the cluster that has the name of a restored one.
type presentTopic struct {
	kmsg.MetadataResponseTopic
	configs  map[string]string // its own
	isUnused bool              // it never had a record, as when an installation has declared it
}

func (r *restorer) neverHadRecords(ctx context.Context, leaders *admin.Leaders, partitions int) (bool, error) {
	ranges, err := r.readRanges(ctx, leaders, partitions)
	return err == nil && !slices.ContainsFunc(ranges, func(p admin.OffsetRange) bool { return p.End > 0 }), err
}

// planReplacement plans a new topic in the place of another. What an unused one has declared is kept.
func (r *restorer) planReplacement(ctx context.Context, t *Copied, present *presentTopic) error {
	t.present, t.Replaces = present, ids.TopicID(present.TopicID).String()
	isOfAnotherRun := admin.HasSettings(present.configs, admin.Restoring) || admin.HasSettings(present.configs, admin.RestoringBySize)
	if present.isUnused && !isOfAnotherRun && t.declared == nil {
		t.declared = maps.Clone(present.configs)
		maps.DeleteFunc(t.declared, func(key, value string) bool { // closeUnused may have been interrupted
			return key == prop.GregorMirrorSource.Name() || key == prop.MaxMessageBytes.Name() && value == "0"
		})
		t.Partitions = append(t.Partitions, make([]admin.OffsetRange, max(len(present.Partitions)-len(t.Partitions), 0))...)
		t.Replicas = cmp.Or(r.Replicas, max(t.Replicas, int16(min(len(present.Partitions[0].Replicas), len(r.cluster.Brokers)))))
		t.configs = r.finalConfigs(t, time.Now())
	}
	if !present.isUnused {
		if err := r.checkNoMembers(ctx, t); err != nil {
			return err
		}
	}
	return r.planNewTopic(ctx, t)
}

// checkNoMembers keeps a topic from being deleted for a restore that cannot finish.
func (r *restorer) checkNoMembers(ctx context.Context, t *Copied) error {
	if len(t.Groups) == 0 {
		return nil
	}
	list, err := group.List(ctx, r.cl)
	for _, g := range list {
		isIdle := slices.Contains([]string{"Empty", "Dead"}, g.State)
		if !isIdle && slices.Contains(t.Groups, g.Group) {
			return fmt.Errorf("group %s: %w; or add --no-groups", human.Text(g.Group), errHasMembers)
		}
	}
	return err
}

func (r *restorer) deletePresent(ctx context.Context, t *Copied) error {
	if t.present.isUnused && !r.Replace {
		if err := r.closeUnused(ctx, t); err != nil {
			return err
		}
	}
	err := topic.DeleteByID(ctx, r.cl, t.present.TopicID)
	if errors.Is(err, kerr.UnknownTopicID) { // a repeated request
		return nil
	}
	return err
}

// closeUnused makes sure that no producer's first record is deleted with the topic. It also lifts the topic's protection,
// which the new topic gets again.
func (r *restorer) closeUnused(ctx context.Context, t *Copied) error {
	resource := config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: t.Topic}
	closed := map[string]string{prop.GregorMirrorSource.Name(): extensions.FromBackup, prop.GregorDeletionProtection.Name(): "false"}
	leaders := &admin.Leaders{Client: r.cl, Topic: t.Topic, ID: t.present.TopicID}
	if _, err := leaders.Describe(ctx); errors.Is(err, kerr.UnknownTopicID) { // an earlier attempt has deleted it
		return nil
	}
	err := config.Change(ctx, r.cl, resource, closed, nil)
	if errors.Is(err, kerr.InvalidConfig) { // the cluster cannot close topics
		delete(closed, prop.GregorMirrorSource.Name())
		closed[prop.MaxMessageBytes.Name()] = "0"
		err = config.Change(ctx, r.cl, resource, closed, nil)
	}
	if err != nil {
		return err
	}
	r.awaitSettings(ctx, t.Topic, func(own map[string]string) bool { return admin.HasSettings(own, closed) })
	isUnused, err := r.neverHadRecords(ctx, leaders, len(t.present.Partitions))
	if isUnused {
		return nil
	}
	former, unset := map[string]string{}, []string{}
	for key := range closed {
		if value, isSet := t.declared[key]; isSet {
			former[key] = value
		} else {
			unset = append(unset, key)
		}
	}
	err = cmp.Or(err, errors.New("it has just got its first record; stop its producers, and add --replace"))
	return logread.Permanent(errors.Join(err, config.Change(ctx, r.cl, resource, former, unset)))
}

func (r *restorer) noteReplacement(t *Copied) {
	switch {
	case t.Replaces == "":
	case t.declared != nil:
		r.note("%s never had a record, so it is created again with the saved ones. It keeps the settings that it has.", t.Topic)
	case r.Execute:
		r.note("The former %s is deleted. While the brokers keep it, 'gregor topic undelete %[1]s --id %s --as NAME' brings it back.", t.Topic, t.Replaces)
	default:
		r.note("The present %s will be deleted, and wait for its undeletion as usual.", t.Topic)
	}
}
