package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

func topicResource(name string) config.Resource {
	return config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}
}

func (r *restorer) readCluster(ctx context.Context) (err error) {
	if r.cluster, err = transfer.CheckDestination(ctx, r.cl); err != nil {
		return err
	}
	return r.findStoppedBrokers(ctx)
}

// noteDeleted points out the topics that can still be undeleted, which loses no record.
func (r *restorer) noteDeleted(ctx context.Context) {
	list, _ := topic.ListDeleted(ctx, r.cl) // the restore works without this advice
	for _, d := range list {
		if slices.ContainsFunc(r.topics, func(t *Copied) bool { return t.source.Name == d.Topic && ids.UUID(t.source.ID).String() == d.ID }) {
			r.note("The brokers keep the deleted topic %s until %s. 'gregor topic undelete %[1]s' also brings back the records after the backup.", d.Topic, d.KeptUntil.UTC().Format(time.RFC3339))
		}
	}
}

// planTopic decides whether a topic is created, continued after an interruption, replaced, or left as it is. It changes
// nothing in the cluster.
func (r *restorer) planTopic(ctx context.Context, t *Copied) error {
	found, err := admin.FindTopics(ctx, r.cl, t.Topic)
	if err != nil {
		return err
	}
	present := found[t.Topic]
	t.toDelete, t.Replaces, t.leaders = nil, "", &admin.Leaders{Client: r.cl, Topic: t.Topic, ID: present.TopicID}
	t.configs = r.finalConfigs(t, time.Now())
	isSaved := present.TopicID == t.source.ID || t.source.IsRestoredAs(present.TopicID)
	if t.Topic == r.auditTopic && (t.mayReplace || !isSaved) {
		return errAuditTopic
	}
	if present.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return r.planNewTopic(ctx, t)
	}
	own, err := config.Get(ctx, r.cl, topicResource(t.Topic), false)
	if err = cmp.Or(kerr.ErrorForCode(present.ErrorCode), err); err != nil {
		return err
	}
	isRestored := t.source.IsRestoredAs(present.TopicID)
	switch {
	case isRestored && admin.IsRestoring(own):
		t.created = true
		return nil
	case isRestored && !t.mayReplace:
		return r.compareExisting(ctx, t)
	}
	other := &existingTopic{MetadataResponseTopic: present, configs: own}
	if other.isUnused, err = r.neverHadRecords(ctx, t.leaders, len(present.Partitions)); err != nil {
		return err
	}
	isMirrored := own[prop.GregorMirrorSource.Name()] != "" && !admin.IsRestoring(own)
	other.isUnused = other.isUnused && !isMirrored
	isOriginal := present.TopicID == t.source.ID
	isUnchanged := isOriginal && t.source.Span() == 0
	switch {
	case t.mayReplace || (other.isUnused && !isUnchanged):
		return r.planReplacement(ctx, t, other)
	case isOriginal && !r.Until.IsZero():
		return logread.Permanent(errors.New("it exists; --replace puts the earlier state in its place, and --as beside it"))
	case isOriginal:
		return r.compareExisting(ctx, t)
	case admin.IsRestoring(own):
		return logread.Permanent(errors.New("it has a part of another run; choose that one with --run, or add --replace"))
	}
	return logread.Permanent(errors.New("the cluster has another topic of this name; add --replace, restore beside it with --as, or use --offsets-only"))
}

// planNewTopic chooses the topic's id, and lets the controller validate the creation.
func (r *restorer) planNewTopic(ctx context.Context, t *Copied) error {
	id, err := ids.RandomUUID(rand.Reader)
	if err = cmp.Or(err, r.checkReplicas(t)); err != nil {
		return err
	}
	copy(id[8:], t.source.Fingerprint())
	t.leaders = &admin.Leaders{Client: r.cl, Topic: t.Topic, ID: id}
	err = r.create(ctx, t, t.configs, true)
	if t.toDelete != nil && errors.Is(err, kerr.TopicAlreadyExists) {
		// The controller validates nothing else if the name exists, so the settings are validated under a random name.
		spec := r.specification(t, t.configs)
		spec.Topic += "-" + rand.Text()[:4]
		_, err = topic.Create(ctx, r.cl, spec, topic.Restoring(true))
		if errors.Is(err, kerr.InvalidTopicException) || errors.Is(err, kerr.PolicyViolation) { // the random name may be the cause
			return nil
		}
	}
	return err
}

// compareExisting handles a topic that the restore leaves as it is. It reports saved records that the topic lacks.
func (r *restorer) compareExisting(ctx context.Context, t *Copied) error {
	ranges, err := r.compareLogs(ctx, t.leaders, t.source.Topic)
	if err != nil {
		return err
	}
	for i, p := range t.source.Partitions {
		if p.Start < p.End && ranges[i].Start > p.Start {
			t.err = errors.Join(t.err, fmt.Errorf("topic %s: it exists, but partition %d has deleted or lost some records of the backup; "+
				"restore beside it with --as, or use --offsets-only", t.Topic, i))
			break
		}
	}
	if t.leaders.ID != t.source.ID {
		if err := r.reportSkippedRanges(ctx, t, ranges); err != nil {
			return err
		}
	}
	t.existingRanges, t.Result = ranges, Exists
	return nil
}

// compareLogs returns the log starts and ends of the original topic, or of a restored copy. It fails if a log was truncated
// below its saved end, or has diverged from the backup.
func (r *restorer) compareLogs(ctx context.Context, leaders *admin.Leaders, saved *archive.Topic) ([]admin.OffsetRange, error) {
	ranges, err := r.readRanges(ctx, leaders, len(saved.Partitions))
	if err != nil {
		return nil, err
	}
	var cursors []*transfer.Cursor
	for i, p := range saved.Partitions {
		c := &transfer.Cursor{Leaders: leaders, Partition: int32(i),
			Cursor: continuity.Cursor{Next: p.End, LastEpoch: p.LastEpoch, LastCRC: p.LastCRC}}
		if ranges[i].End < p.End {
			c.Err = continuity.ErrDiverged
		}
		c.Compare = leaders.ID == saved.ID.InCluster() && max(p.Start, ranges[i].Start) < p.End
		cursors = append(cursors, c)
	}
	dialer, err := r.Cluster.Dialer()
	if err != nil {
		return nil, err
	}
	reader := transfer.NewReader(r.cl, dialer, &r.waits)
	defer reader.Close()
	reader.Read(ctx, cursors, nil) // this only compares the last saved batch of each partition
	for i, c := range cursors {
		if errors.Is(c.Err, continuity.ErrDiverged) {
			return nil, logread.Permanent(fmt.Errorf("it exists, but partition %d has deleted or lost some records of the backup; add --replace, or restore beside it with --as", i))
		}
		err = cmp.Or(err, c.Err)
	}
	return ranges, err
}

func (r *restorer) readRanges(ctx context.Context, leaders *admin.Leaders, partitions int) (ranges []admin.OffsetRange, _ error) {
	cursors := make([]*transfer.Cursor, partitions)
	for i := range cursors {
		cursors[i] = &transfer.Cursor{Leaders: leaders, Partition: int32(i)}
	}
	starts := transfer.List(ctx, r.cl, cursors, &r.waits, logread.Start)
	ends := transfer.List(ctx, r.cl, cursors, &r.waits, logread.End)
	for i, c := range cursors {
		if c.Err != nil {
			return nil, fmt.Errorf("partition %d: %w", i, c.Err)
		}
		ranges = append(ranges, admin.OffsetRange{Start: starts[c], End: ends[c]})
	}
	return ranges, nil
}

// finalConfigs returns the settings that a topic gets after its records are copied. It turns retention off if that would
// delete restored records at once.
func (r *restorer) finalConfigs(copied *Copied, now time.Time) map[string]string {
	out, _ := r.translate(copied)
	maps.Copy(out, copied.keptConfigs)
	planned := archive.Topic{Configs: out, Inherited: r.cluster.Defaults, Logs: copied.source.Logs}
	if planned.HasExpired(now) {
		out[prop.RetentionMs.Name()] = "-1"
	}
	maps.Copy(out, r.Configs)
	transfer.KeepLettersPrivate(copied.source.Configs, out)
	return out
}

// noteChanges reports the differences from the saved topic that the user has not asked for.
func (r *restorer) noteChanges(t *Copied) {
	key := prop.RetentionMs.Name()
	if own := cmp.Or(t.keptConfigs[key], t.source.Setting(key)); t.configs[key] == "-1" && own != "-1" && r.Configs[key] == "" {
		undo := fmt.Sprintf("set topic %s %s=%s", t.Topic, key, own)
		if saved, _ := r.translate(t); cmp.Or(t.keptConfigs[key], saved[key]) == "" { // the topic has followed the brokers' default
			undo = fmt.Sprintf("unset topic %s %s", t.Topic, key)
		}
		r.note("%s gets unlimited retention, because its own would delete restored records at once. To set it again: gregor config %s", t.Topic, undo)
	}
	if r.Replicas == 0 && t.Replicas < t.source.Replicas {
		r.note("%s had %d replicas, but the cluster has only %s.", t.Topic, t.source.Replicas, human.Count(len(r.cluster.Brokers), "broker", "brokers"))
	}
	r.noteReplacement(t)
}

func (r *restorer) specification(t *Copied, configs map[string]string) kmsg.CreateTopicsRequestTopic {
	// Clients that have known the old topic ignore metadata with a lower leader epoch.
	as := topic.Restored{Name: t.Topic, ID: t.leaders.ID, Epoch: ids.LeaderEpoch(t.source.Epoch), Partitions: len(t.Partitions)}
	if t.toDelete != nil {
		for _, p := range t.toDelete.Partitions {
			as.Epoch = max(as.Epoch, ids.LeaderEpoch(p.LeaderEpoch))
		}
	}
	return as.Specification(t.Replicas, configs)
}

func (r *restorer) create(ctx context.Context, t *Copied, configs map[string]string, validateOnly bool) error {
	a, err := topic.Create(ctx, r.cl, r.specification(t, configs), topic.Restoring(validateOnly))
	if err == nil && a.TopicID != t.leaders.ID {
		return logread.Permanent(topic.CheckRestoredID(t.leaders.ID, &a, validateOnly))
	}
	return err
}

// createTopic creates a topic that is closed to producers, after deleting the topic that it replaces.
func (r *restorer) createTopic(ctx context.Context, t *Copied) error {
	if t.created {
		return nil
	}
	if t.toDelete != nil {
		if err := r.deleteExisting(ctx, t); err != nil {
			return err
		}
	}
	createWith := func(closed map[string]string) error {
		configs := maps.Clone(t.configs)
		maps.Copy(configs, closed)
		return r.create(ctx, t, configs, false)
	}
	err := createWith(admin.Restoring)
	if errors.Is(err, kerr.InvalidConfig) { // only the controller knows whether all nodes can close topics
		err = createWith(admin.RestoringBySize)
	}
	if errors.Is(err, kerr.TopicAlreadyExists) { // a repeated request, a second command, or a client that creates topics
		admin.AwaitTopic(ctx, r.cl, t.Topic)
		replaces := t.Replaces
		again := r.planTopic(ctx, t)
		t.Replaces = cmp.Or(replaces, t.Replaces)
		if again != nil || t.created || t.Result == Exists {
			return again
		}
		return errors.New("clients create it again and again; stop them")
	}
	if err == nil {
		err = r.awaitCreation(ctx, t)
	}
	return err
}

// awaitCreation waits until the brokers' metadata shows the new topic id instead of that of a replaced topic.
func (r *restorer) awaitCreation(ctx context.Context, t *Copied) error {
	t.created = true
	admin.AwaitTopic(ctx, r.cl, t.Topic)
	return retry(ctx, func() error {
		_, err := t.leaders.Describe(ctx)
		return err
	})
}

// openTopic checks that all records are there, and then sets the final settings, which admit producers.
func (r *restorer) openTopic(ctx context.Context, t *Copied) error {
	ranges, err := r.readRanges(ctx, t.leaders, len(t.Partitions))
	if err != nil {
		return err
	}
	for i, p := range t.Partitions { // a partition with one replica may have lost its end in a power cut
		if ranges[i].End < p.End {
			return logread.Permanent(fmt.Errorf("partition %d ends at offset %d instead of %d", i, ranges[i].End, p.End))
		}
	}
	t.configs = r.finalConfigs(t, time.Now())
	remove := append(slices.Sorted(maps.Keys(admin.Restoring)), prop.MaxMessageBytes.Name())
	remove = slices.DeleteFunc(remove, func(key string) bool { _, set := t.configs[key]; return set })
	if err := config.Change(ctx, r.cl, topicResource(t.Topic), t.configs, remove); err != nil {
		return err
	}
	t.Result = Restored
	r.awaitSettings(ctx, topicResource(t.Topic), func(own map[string]string) bool { return !admin.IsRestoring(own) })
	return nil
}

// awaitSettings waits up to 5 s until all brokers show changed settings. It ignores a broker that does not answer, because
// that broker serves no clients either.
func (r *restorer) awaitSettings(ctx context.Context, resource config.Resource, hasChanged func(own map[string]string) bool) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, b := range r.cl.DiscoveredBrokers() {
		_ = retry(ctx, func() error {
			own, err := config.Get(ctx, b, resource, false)
			if err == nil && !hasChanged(own) {
				return admin.ErrNoAnswer
			}
			return nil
		})
	}
}
