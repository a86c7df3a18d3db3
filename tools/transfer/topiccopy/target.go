package topiccopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// target is the topic that gets the records.
type target struct {
	Side
	leaders    *admin.Leaders // nil until the topic exists
	partitions int32
	replicas   int16
	isGregor   bool

	defaults, final map[string]string
	provisional     map[string]string // of an existing topic, its own settings
	// ends has the log end of each partition, after the batches that are built. Each element belongs to one lane.
	ends            []int64
	existingRecords int64
}

func (t *target) resource() config.Resource {
	return config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: t.Topic}
}

// planTarget finds an unfinished copy, and chooses the final settings.
func (j *job) planTarget(ctx context.Context, source *kmsg.MetadataResponseTopic) error {
	t := &j.target
	t.Side, t.partitions = j.Target, cmp.Or(j.Partitions, int32(len(source.Partitions)))
	settings := transfer.ReadSettings(ctx, j.Source.Client, []string{j.Source.Topic})[j.Source.Topic]
	switch {
	case settings.Err != nil:
		return fmt.Errorf("read the settings of %s: %w", j.Source.Topic, settings.Err)
	case isUnfinished(settings.Own) || admin.IsRestoring(settings.Own):
		return fmt.Errorf("%s is itself an unfinished copy or restore: finish that first", j.Source.Topic)
	case admin.IsInternalTopic(t.Topic):
		return fmt.Errorf("%s is the name of an internal topic: choose another", t.Topic)
	}
	setting := func(key string) string { return cmp.Or(settings.Own[key], settings.Inherited[key]) }
	j.tombstoneLife = continuity.TombstoneLifeOf(setting(prop.CleanupPolicy.Name()), setting(prop.DeleteRetentionMs.Name()))
	if err := t.find(ctx); err != nil {
		return err
	}
	if err := j.chooseSettings(ctx, settings, source); err != nil {
		return fmt.Errorf("topic %s cannot be created: %w", t.Topic, err)
	}
	// Brokers check the right before they look for the topic.
	err := config.Validate(ctx, t.Client, t.resource(), map[string]string{markKey: markOf("")})
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("the copy needs ALTER_CONFIGS on %s, because that topic gets its settings at the end: %w", t.Topic, err)
	}
	return nil
}

// find accepts an existing topic only if it is an unfinished copy.
func (t *target) find(ctx context.Context) error {
	found, err := admin.FindTopics(ctx, t.Client, t.Topic)
	existing := found[t.Topic]
	if err != nil || existing.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return err
	}
	if err := admin.TopicError(existing); err != nil {
		return err
	}
	if t.provisional, err = config.Get(ctx, t.Client, t.resource(), false); err != nil {
		return fmt.Errorf("read the settings of %s: %w", t.Topic, err)
	}
	if !isUnfinished(t.provisional) {
		return fmt.Errorf("topic %s exists, and is no unfinished copy: choose another name, or delete it first", t.Topic)
	}
	t.leaders, t.replicas = &admin.Leaders{Client: t.Client, Topic: t.Topic, ID: existing.TopicID}, replicasOf(&existing)
	if len(existing.Partitions) != int(t.partitions) {
		return t.errOtherCopy()
	}
	return nil
}

func (t *target) errOtherCopy() error {
	return fmt.Errorf("topic %s is an unfinished copy of another topic, or with other flags: repeat that command, or delete the topic first", t.Topic)
}

func (j *job) chooseSettings(ctx context.Context, source transfer.Settings, metadata *kmsg.MetadataResponseTopic) error {
	t := &j.target
	cluster, err := admin.Brokers(ctx, t.Client)
	if err != nil {
		return err
	}
	if t.leaders == nil {
		t.replicas = cmp.Or(j.Replicas, min(replicasOf(metadata), int16(len(cluster.Brokers))))
		if j.Source.Client == t.Client { // a broker that is down must not cost the copy a replica
			t.replicas = cmp.Or(j.Replicas, replicasOf(metadata))
		} else if usual, err := t.validate(ctx, -1, nil); err == nil && j.Replicas == 0 {
			t.replicas = max(t.replicas, usual.ReplicationFactor)
		}
	}
	if err := t.readDefaults(ctx); err != nil {
		return err
	}
	if t.leaders != nil {
		j.findHiddenDefaults(ctx, source)
	}
	if t.isGregor, err = runsGregor(ctx, t.Client); err != nil {
		return err
	}
	for _, hasStore := range []bool{true, false} {
		t.final, j.result.Notes = transfer.Destination{HasStore: hasStore, Defaults: t.defaults}.Translate(source)
		j.result.Notes = append([]string{}, j.result.Notes...)
		j.fitSettings(int64(len(metadata.Partitions)))
		maps.Copy(t.final, j.Settings)
		if t.isGregor {
			transfer.KeepLettersPrivate(source.Own, t.final)
		}
		if err = t.validateFinal(ctx); !errors.Is(err, kerr.InvalidConfig) {
			break
		}
	}
	return err
}

// readDefaults asks for the settings that the target would get without any of its own.
func (t *target) readDefaults(ctx context.Context) error {
	if t.leaders == nil {
		answer, err := t.validate(ctx, t.replicas, nil)
		t.defaults = topic.SettingsOf(answer)
		return cmp.Or(err, kerr.ErrorForCode(answer.ConfigErrorCode))
	}
	// The provisional settings hide some defaults. An empty value equals none of the source's, so those become the target's own.
	all, err := config.Get(ctx, t.Client, t.resource(), true)
	for key := range t.provisional {
		if _, exists := all[key]; exists {
			all[key] = ""
		}
	}
	t.defaults = all
	return err
}

// findHiddenDefaults keeps a continued copy from getting a default as its own setting. An own retention.ms would delete old records
// at once, which the default keeps for a while after their arrival.
func (j *job) findHiddenDefaults(ctx context.Context, source transfer.Settings) {
	t, usual := &j.target, source.Inherited
	if j.Source.Client != t.Client {
		probe := t.spec(t.replicas, nil)
		probe.Topic = fmt.Sprintf("%.240s-probe", t.Topic)
		answer, _ := topic.Create(ctx, t.Client, probe, topic.How{ValidateOnly: true}) // after an error, the defaults stay unknown
		usual = topic.SettingsOf(answer)
	}
	for key := range t.provisional {
		if value, isKnown := usual[key]; isKnown {
			t.defaults[key] = value
		}
	}
}

// runsGregor asks the first broker that answers.
func runsGregor(ctx context.Context, cl *kgo.Client) (bool, error) {
	cluster, failed := admin.Brokers(ctx, cl)
	for _, id := range cluster.IDs() {
		versions, err := admin.Versions(ctx, cl.Broker(int(id)), extensions.GregorPeer)
		if failed = err; err == nil {
			return extensions.Supports(extensions.PeerOf(versions), extensions.GregorPeer), nil
		}
	}
	return false, failed
}

// fitSettings changes the settings with which the target would lose records, or accept none.
func (j *job) fitSettings(sourcePartitions int64) {
	t := &j.target
	for _, key := range slices.Sorted(maps.Keys(t.final)) {
		if _, exists := t.defaults[key]; !exists && !t.isGregor && len(t.defaults) > 0 {
			delete(t.final, key)
			j.note("%s is dropped, because the target's brokers have no such setting.", key)
		}
	}
	bytesKey, factor := prop.RetentionBytes.Name(), (sourcePartitions+int64(t.partitions)-1)/int64(t.partitions)
	if limit := number(t.final, t.defaults, bytesKey); limit > 0 && factor > 1 && j.Settings[bytesKey] == "" {
		t.final[bytesKey] = strconv.FormatInt(min(limit, math.MaxInt64/factor)*factor, 10)
		j.note("%s becomes %s, because it applies to each partition, and the copy has fewer.", bytesKey, t.final[bytesKey])
	}
	inSyncKey := prop.MinInsyncReplicas.Name()
	if !t.isGregor && number(t.final, t.defaults, inSyncKey) > int64(t.replicas) { // Kafka before 4 would reject every write
		t.final[inSyncKey] = fmt.Sprint(t.replicas)
		j.note("%s becomes %d, because the copy has no more replicas.", inSyncKey, t.replicas)
	}
}

func (t *target) spec(replicas int16, settings map[string]string) kmsg.CreateTopicsRequestTopic {
	values := map[string]*string{}
	for key, value := range settings {
		values[key] = &value
	}
	return topic.Spec(t.Topic, t.partitions, replicas, values)
}

func (t *target) validate(ctx context.Context, replicas int16, settings map[string]string) (kmsg.CreateTopicsResponseTopic, error) {
	return topic.Create(ctx, t.Client, t.spec(replicas, settings), topic.How{ValidateOnly: true})
}

func (t *target) validateFinal(ctx context.Context) error {
	if t.leaders != nil {
		return t.setFinal(ctx, true)
	}
	_, err := t.validate(ctx, t.replicas, t.final)
	return err
}

func (t *target) setFinal(ctx context.Context, validateOnly bool) error {
	var remove []string
	for key := range provisionalSettings(nil, t.defaults, "", true) {
		_, isFinal := t.final[key]
		if _, isSet := t.provisional[key]; isSet && !isFinal {
			remove = append(remove, key)
		}
	}
	return config.Alter(ctx, t.Client, t.resource(), t.final, remove, validateOnly)
}

// identify chooses the provisional settings of a new topic. An existing one must have the mark of this copy.
func (t *target) identify(ctx context.Context, identity string) (err error) {
	mark := markOf(identity)
	if t.leaders != nil {
		exposesLetters := image.KeepsLettersPrivate(t.final) && !image.KeepsLettersPrivate(t.provisional)
		if t.provisional[markKey] != mark || exposesLetters {
			return t.errOtherCopy()
		}
		t.ends, err = t.listEnds(ctx)
		t.existingRecords = sum(t.ends)
		return err
	}
	t.ends = make([]int64, t.partitions)
	for _, keepsAll := range []bool{true, false} { // the rules of a cluster may forbid an unlimited retention
		t.provisional = provisionalSettings(t.final, t.defaults, mark, keepsAll)
		if _, err = t.validate(ctx, t.replicas, t.provisional); err == nil {
			return nil
		}
	}
	return fmt.Errorf("topic %s cannot be created with the settings that it needs during the copy: %w", t.Topic, err)
}

func (t *target) create(ctx context.Context) error {
	if t.leaders != nil {
		return nil
	}
	spec := t.spec(t.replicas, t.provisional)
	extensions.CopyTag.Set(&spec.UnknownTags)
	answer, err := topic.Create(ctx, t.Client, spec, topic.How{})
	if err != nil {
		return fmt.Errorf("create topic %s: %w\nNo record was copied. Repeat the command", t.Topic, err)
	}
	admin.AwaitTopic(ctx, t.Client, t.Topic)
	t.leaders = &admin.Leaders{Client: t.Client, Topic: t.Topic, ID: answer.TopicID}
	return nil
}

// listEnds includes the records that only the leader has so far, because they will be committed later.
func (t *target) listEnds(ctx context.Context) ([]int64, error) {
	cursors := make([]*transfer.Cursor, t.partitions)
	for p := range cursors {
		cursors[p] = &transfer.Cursor{Leaders: t.leaders, Partition: int32(p)}
	}
	listed := transfer.List(ctx, t.Client, cursors, &transfer.Waits{Full: transfer.DefaultWait}, logread.LogEnd)
	ends := make([]int64, len(cursors))
	for p, c := range cursors {
		ends[p] = listed[c]
	}
	return ends, cursorError(cursors)
}

func (t *target) newProducerID(ctx context.Context) (p batch.Producer, _ error) {
	err := logread.Retry(ctx, transfer.DefaultWait, func() error {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, t.Client)
		if err != nil {
			return err
		}
		p = batch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	if err != nil {
		return p, fmt.Errorf("start a producer, which needs WRITE on %s: %w", t.Topic, err)
	}
	return p, nil
}

// finish checks that the target has only this copy's records, and gives it its final settings.
func (t *target) finish(ctx context.Context) error {
	ends, err := t.listEnds(ctx)
	if err != nil {
		return err
	}
	for p, end := range ends {
		if end != t.ends[p] {
			return t.errOtherOffset(int32(p), end, t.ends[p])
		}
	}
	if err := t.setFinal(ctx, false); err != nil {
		return fmt.Errorf("all records are copied, but the change of the settings has failed: %w", err)
	}
	t.awaitFinal(ctx)
	return nil
}

// awaitFinal lets the next command see the final settings. The controller confirms them before the brokers know them.
func (t *target) awaitFinal(ctx context.Context) {
	_ = logread.Retry(ctx, graceTime, func() error {
		if own, err := config.Get(ctx, t.Client, t.resource(), false); err != nil || isUnfinished(own) {
			return admin.ErrNoAnswer
		}
		return nil
	})
}

func (t *target) errOtherOffset(partition int32, found, expected int64) error {
	return restartError{fmt.Errorf("%s-%d ends at offset %d instead of %d, because another client has written to it, or it has lost records",
		t.Topic, partition, found, expected)}
}
