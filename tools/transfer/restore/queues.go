package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// A queue consists of its start offsets and states, its settings, and its dead-letter topic. Without the settings, scheduled
// jobs would run at once. Older releases kept the notes of redrive in a further topic, which a backup may therefore have.

// restoreQueueSettings gives a queue the saved settings that it lacks, and with Replace also those whose values differ.
// It removes no setting, because jobs that are newer than the run may rely on it.
func (r *restorer) restoreQueueSettings(ctx context.Context, queue string) error {
	saved := r.run.Groups[queue]
	if len(saved) == 0 {
		return nil
	}
	var changes map[string]string
	rule := func(wanted, present map[string]string) (map[string]string, []string, error) {
		changes = r.chooseQueueSettings(queue, wanted, present)
		if len(changes) > 0 && r.Execute {
			if active, err := r.findActiveGroup(ctx, queue); active != "" || err != nil {
				return nil, nil, cmp.Or(err, errHasMembers)
			}
		}
		return changes, nil, nil
	}
	isChanged, err := transfer.SetSettingsOfGroup(ctx, r.cl, queue, saved, r.Execute, rule)
	switch {
	case errors.Is(err, errHasMembers):
		return errHasMembers
	case err != nil:
		return fmt.Errorf("its settings: %w", err)
	case !isChanged:
		return nil
	case r.Execute:
		resource := config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: queue}
		r.awaitSettings(ctx, resource, func(own map[string]string) bool { return admin.HasSettings(own, changes) })
	}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		pairs = append(pairs, key+"="+changes[key])
	}
	r.note("The queue %s gets the saved settings %s.", queue, strings.Join(pairs, ", "))
	return nil
}

// chooseQueueSettings returns the saved settings that a queue gets, and adds a note for each different value that it keeps.
func (r *restorer) chooseQueueSettings(queue string, saved, present map[string]string) map[string]string {
	changes := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(saved)) {
		switch value, isSet := present[key]; {
		case value == saved[key]:
		case isSet && !r.Replace:
			r.note("The queue %s keeps %s=%s; the backup has %s.", queue, key, value, saved[key])
		default:
			changes[key] = saved[key]
		}
	}
	return changes
}

// queuesOf returns the queues that get offsets in a topic.
func queuesOf(t *Copied) (queues []string) {
	for _, o := range t.source.Offsets {
		if o.Queue && slices.Contains(t.Groups, o.Group) && !slices.Contains(queues, o.Group) {
			queues = append(queues, o.Group)
		}
	}
	return queues
}

// planQueueSettings lets a dry run report the settings that commitOffsets would change.
func (r *restorer) planQueueSettings(ctx context.Context, t *Copied) error {
	byGroup := t.offsetsByGroup()
	for _, queue := range queuesOf(t) {
		r.noteRepeatedJobs(ctx, t, queue, byGroup[queue])
		if err := r.restoreQueueSettings(ctx, queue); err != nil {
			return r.groupError(queue, err)
		}
	}
	return nil
}

// noteRepeatedJobs warns if a queue gets start offsets without states before the end of a topic. A single scheduled job can
// hold them back for days.
func (r *restorer) noteRepeatedJobs(ctx context.Context, t *Copied, queue string, starts []archive.Offset) {
	later := 0
	takesStates := sync.OnceValue(func() bool { return transfer.TakesStates(ctx, r.cl) })
	for _, o := range starts {
		jobs := int(t.source.Partitions[o.Partition].End - o.Offset - 1)
		if jobs > 0 && (o.State == nil || !takesStates()) {
			later += jobs
		}
	}
	if later > 0 {
		r.note("The queue %s begins at its first unfinished job in %s. Up to %s will run too, even if finished or skipped.",
			queue, t.Topic, human.Count(later, "later job", "later jobs"))
	}
}

func (r *restorer) deadLetterTopicOf(queue string) string {
	return r.run.Groups[queue][prop.ErrorsDeadletterqueueTopicName.Name()]
}

// addQueueTopics adds the topics that the named topics need, if the cluster lacks them: the dead-letter topics of their queues,
// and the notes of each dead-letter topic.
func (r *restorer) addQueueTopics(ctx context.Context) error {
	for i := 0; i < len(r.topics); i++ { // an added topic may need further ones
		t := r.topics[i]
		for _, queue := range queuesOf(t) {
			if name := r.deadLetterTopicOf(queue); name != "" {
				if _, _, err := r.addIfMissing(ctx, name, name, "the dead letters of the queue "+queue); err != nil {
					return err
				}
			}
		}
		if err := r.addRedriveNotes(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// addRedriveNotes leaves the notes that the cluster has, also with Replace. Newer notes are valid for older letters too.
func (r *restorer) addRedriveNotes(ctx context.Context, letters *Copied) error {
	savedName, name := letters.source.Name+jobformat.NotesSuffix, letters.Topic+jobformat.NotesSuffix
	if letters.source.Setting(prop.ErrorsDeadletterqueueGroupEnable.Name()) == "" && r.run.Topic(savedName) == nil {
		return nil
	}
	saved, keptID, err := r.addIfMissing(ctx, savedName, name, "the notes of redrive for "+letters.Topic)
	var problem string
	switch {
	case err != nil || saved == nil || letters.source.Span() == 0:
		return err
	case keptID == nil && saved.Time.IsZero():
		problem = "the backup is missing the records of " + savedName + "; choose the letters with --since"
	case keptID != nil && *keptID != saved.ID && !saved.IsRestoredAs(*keptID) && saved.Span() > 0:
		problem = "the cluster's " + name + " is not the saved topic; restore that one with --replace, unless it has newer notes"
	default:
		return nil
	}
	letters.err = errors.Join(letters.err, fmt.Errorf("topic %s: redrive may send its letters again, because %s", letters.Topic, problem))
	return nil
}

// addIfMissing adds a saved topic to the restore, unless the cluster uses a topic of that name, whose id it then returns.
// The selection is nil if the backup lacks the topic, or if the restore already includes it.
func (r *restorer) addIfMissing(ctx context.Context, savedName, name, content string) (_ *archive.Selection, keptID *[16]byte, err error) {
	if slices.ContainsFunc(r.topics, func(t *Copied) bool { return t.Topic == name }) {
		return nil, nil, nil
	}
	found := r.run.Select([]string{savedName})
	if !r.Until.IsZero() {
		_, found, err = r.selectUntil(ctx, []string{savedName})
	}
	if err != nil || len(found) == 0 {
		return nil, nil, err
	}
	saved := found[0]
	err = retry(ctx, func() (err error) {
		keptID, err = r.findTopicInUse(ctx, name, saved)
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("topic %s, which contains %s: %w", name, content, err)
	}
	if keptID == nil {
		r.note("The restore includes %s, which contains %s.", name, content)
		r.addTopic(saved, name)
		r.noteLosses(r.lossesOf([]string{savedName}))
	}
	return saved, keptID, nil
}

// findTopicInUse returns the id of a topic. It returns nil if the topic is missing, unfinished, or can be filled without a loss.
func (r *restorer) findTopicInUse(ctx context.Context, name string, saved *archive.Selection) (*[16]byte, error) {
	found, err := admin.FindTopics(ctx, r.cl, name)
	if err != nil || found[name].ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return nil, err
	}
	present := found[name]
	own, err := config.Get(ctx, r.cl, topicResource(name), false)
	if err = cmp.Or(kerr.ErrorForCode(present.ErrorCode), err); err != nil || admin.IsRestoring(own) {
		return nil, err
	}
	isUnused, err := r.neverHadRecords(ctx, &admin.Leaders{Client: r.cl, Topic: name, ID: present.TopicID}, len(present.Partitions))
	if err != nil || (isUnused && saved.Span() > 0) {
		return nil, err
	}
	return &present.TopicID, nil
}

// noteMissingQueueTopics is for OffsetsOnly, which creates no topic.
func (r *restorer) noteMissingQueueTopics(ctx context.Context, queue string) {
	letters := r.deadLetterTopicOf(queue)
	for _, name := range []string{letters, letters + jobformat.NotesSuffix} {
		if r.run.Topic(name) == nil {
			continue
		}
		found, err := admin.FindTopics(ctx, r.cl, name)
		if err == nil && found[name].ErrorCode == kerr.UnknownTopicOrPartition.Code {
			r.note("The queue %s needs the topic %s, which the cluster does not have. 'gregor restore %[2]s' brings it back.", queue, name)
			return
		}
	}
}
