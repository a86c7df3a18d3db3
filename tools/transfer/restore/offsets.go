package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// SavedOffset is a line of gregor restore --offsets-only. Its JSON names must not change, because scripts use them.
type SavedOffset struct {
	Group     string `json:"group"`
	Queue     bool   `json:"queue"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Saved     int64  `json:"saved"`
	Present   int64  `json:"present"` // -1 if the group has none, or if it is not known
	Result    string `json:"result"`  // possible, restored, exists or failed
}

func (r *restorer) isChosenGroup(name string) bool {
	return len(r.Groups) == 0 || slices.Contains(r.Groups, name)
}

// hasOffsets returns an error unless a run has offsets in each named topic, and of each named group.
func (r *restorer) hasOffsets(run *archive.Run, names []string) error {
	topics, groups := map[string]bool{}, map[string]bool{}
	for _, t := range run.Select(names) {
		for _, o := range t.Offsets {
			if r.isChosenGroup(o.Group) && !t.Time.IsZero() {
				topics[t.Name], groups[o.Group] = true, true
			}
		}
	}
	lacksTopic := slices.ContainsFunc(names, func(name string) bool { return !topics[name] })
	lacksGroup := slices.ContainsFunc(r.Groups, func(name string) bool { return !groups[name] })
	if len(topics) == 0 || lacksTopic || lacksGroup {
		return errors.New(strings.TrimSpace("offsets of groups " + human.Text(strings.Join(slices.Concat(r.Groups, names), " "))))
	}
	return nil
}

func (r *restorer) restoreOffsets(ctx context.Context, selected []*archive.Selection) (*Report, error) {
	if r.Execute {
		if err := r.BeforeChange(ctx, r.cl); err != nil {
			return nil, r.Cluster.Error(err)
		}
	}
	var list []SavedOffset
	var errs []error
	for _, text := range r.run.GroupLacks {
		errs = append(errs, errors.New("the backup is missing "+text))
	}
	for _, s := range selected {
		lines, err := r.restoreOffsetsIn(ctx, s)
		list = append(list, lines...)
		if err != nil {
			errs = append(errs, fmt.Errorf("topic %s: %w", s.Name, err))
		}
	}
	errs = append(errs, r.restoreGroupSettings(ctx, func(group string) bool {
		return slices.ContainsFunc(list, func(o SavedOffset) bool {
			hasGotSettings := o.Queue && (o.Result != Exists || r.Replace)
			return o.Group == group && o.Result != Failed && !hasGotSettings
		})
	}))
	if slices.ContainsFunc(list, func(o SavedOffset) bool { return o.Result == Exists && o.Present != o.Saved }) && !r.Replace {
		r.note("Groups keep the offsets that they have, unless you add --replace.")
	}
	return &Report{Offsets: list, Notes: r.notes}, errors.Join(errs...)
}

// restoreOffsetsIn restores the offsets of the chosen groups in one topic. It returns their lines also with an error.
func (r *restorer) restoreOffsetsIn(ctx context.Context, s *archive.Selection) (lines []SavedOffset, _ error) {
	t := &Copied{Topic: s.Name, source: s}
	for _, o := range s.Offsets {
		if r.isChosenGroup(o.Group) && !s.Time.IsZero() {
			lines = append(lines, SavedOffset{o.Group, o.Queue, s.Name, o.Partition, o.Offset, -1, Failed})
		}
	}
	if len(lines) == 0 {
		return nil, nil
	}
	if err := retry(ctx, func() error { return r.checkSameLog(ctx, t) }); err != nil {
		return lines, err
	}
	byGroup := map[string]map[int32]*SavedOffset{}
	for i, line := range lines {
		if byGroup[line.Group] == nil {
			byGroup[line.Group] = map[int32]*SavedOffset{}
		}
		byGroup[line.Group][line.Partition] = &lines[i]
	}
	step := func(group string, saved []archive.Offset) error {
		return r.restoreOffsetsOf(ctx, t, saved, byGroup[group])
	}
	saved := t.offsetsByGroup()
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(byGroup)) { // a group that has members does not stop the others
		err := logread.Retry(ctx, r.waits.Next(), func() error { return r.runGroupStep(ctx, name, saved[name], step) })
		r.waits.Ended(err)
		errs = append(errs, err)
	}
	return lines, errors.Join(errs...)
}

// restoreOffsetsOf restores the offsets of one group in a topic, and writes the result of each partition into its line.
func (r *restorer) restoreOffsetsOf(ctx context.Context, t *Copied, saved []archive.Offset, lines map[int32]*SavedOffset) error {
	group, isQueue := saved[0].Group, saved[0].Queue
	present, err := r.presentOffsets(ctx, t.Topic, saved[0])
	if err != nil {
		return err
	}
	var changes []archive.Offset
	for _, o := range saved {
		own, hasOffset := present[o.Partition]
		if hasOffset {
			lines[o.Partition].Present = own.Offset
		}
		hasSameJobs := o.State == nil || own.State == nil || bytes.Equal(own.State, o.State)
		if hasOffset && (!r.Replace || own.Offset == o.Offset && hasSameJobs) {
			lines[o.Partition].Result = Exists
		} else {
			changes = append(changes, o)
		}
	}
	if isQueue {
		r.noteMissingQueueTopics(ctx, group)
	}
	if len(changes) > 0 {
		err = r.commit(ctx, t, group, changes)
	} else if isQueue && r.Replace {
		err = r.restoreQueueSettings(ctx, group)
	}
	if err != nil {
		return err
	}
	for _, o := range changes {
		line := lines[o.Partition]
		line.Result = Possible
		if r.Execute {
			line.Result = Restored
		}
		if o.Offset > line.Saved {
			r.note("%s has deleted records after the saved offsets of %s, which therefore continues at the log start.", t.Topic, group)
		}
	}
	return nil
}

// checkSameLog fails unless the cluster's topic is the saved one or a restored copy, because in any other topic the saved
// offsets point to other records. It sets t.existingRanges.
func (r *restorer) checkSameLog(ctx context.Context, t *Copied) error {
	found, err := admin.FindTopics(ctx, r.cl, t.Topic)
	if err != nil {
		return err
	}
	present := found[t.Topic]
	if present.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return logread.Permanent(errors.New("it does not exist; undelete it, or restore it without --offsets-only"))
	}
	if err := kerr.ErrorForCode(present.ErrorCode); err != nil {
		return err
	}
	isSame := present.TopicID == t.source.ID.InCluster()
	for i := 0; !isSame && i <= slices.Index(r.runs, r.run.Name); i++ { // it may have been restored from a later run
		run, err := r.store.Run(ctx, r.runs[i])
		if err != nil && !archive.IsDamage(err) {
			return logread.Permanent(err)
		}
		if err == nil {
			later := run.Topic(t.Topic)
			isSame = later != nil && later.IsSameLog(t.source.Topic) && later.IsRestoredAs(present.TopicID)
		}
	}
	if !isSame {
		return logread.Permanent(errors.New("the cluster has another topic of this name, in which these offsets mean other records"))
	}
	t.existingRanges, err = r.compareLogs(ctx, &admin.Leaders{Client: r.cl, Topic: t.Topic, ID: present.TopicID}, t.source.Topic)
	return err
}
