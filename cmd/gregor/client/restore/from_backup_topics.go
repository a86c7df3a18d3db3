package restore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/config"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/tiered"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/topic"
	"github.com/gregorbroker/gregor/cmd/gregor/client/backup"
	"github.com/gregorbroker/gregor/cmd/gregor/human"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// readCluster checks that every broker accepts the batches of a backup, and reads what new topics depend on.
func (r *fromBackup) readCluster(ctx context.Context) error {
	cluster, err := admin.Brokers(ctx, r.cl)
	if err != nil {
		return err
	}
	r.brokers, r.hasStore = len(cluster.Brokers), true
	for _, b := range cluster.Brokers {
		versions, err := admin.Versions(ctx, r.cl.Broker(int(b.NodeID)), extensions.RestoredBatches)
		if err != nil {
			return fmt.Errorf("broker %d: %w", b.NodeID, err)
		}
		if !extensions.Supports(extensions.PeerOf(versions), extensions.RestoredBatches) {
			return logread.Permanent(fmt.Errorf("broker %d runs Apache Kafka or an earlier gregor, which cannot give records their old offsets; all brokers must run this release", b.NodeID))
		}
		settings, err := tiered.Settings(ctx, r.cl.Broker(int(b.NodeID)), b.NodeID)
		if err != nil {
			return fmt.Errorf("broker %d: %w", b.NodeID, err)
		}
		r.hasStore = r.hasStore && settings.HasRemoteStore()
	}
	if err := r.checkRights(ctx); err != nil {
		return err
	}
	probe, err := topic.Create(ctx, r.cl, defaultsProbe("gregor-restore-"+rand.Text()), creating(true))
	r.defaults = map[string]string{}
	for _, c := range probe.Configs {
		r.defaults[c.Name] = *cmp.Or(c.Value, new(""))
	}
	return err
}

// checkRights asks for the keys of an unknown user, which needs the same rights as restored batches. A later refusal would
// leave topics that refuse producers.
func (r *fromBackup) checkRights(ctx context.Context) error {
	req := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: rand.Text()}}}
	extensions.CredentialTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, r.cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// noteDeleted names the topics that can return with all their records.
func (r *fromBackup) noteDeleted(ctx context.Context) {
	list, _ := topic.ListDeleted(ctx, r.cl) // the restore works without this advice
	for _, d := range list {
		if slices.ContainsFunc(r.topics, func(t *Copied) bool { return t.source.Name == d.Topic && ids.UUID(t.source.ID).String() == d.ID }) {
			r.note("The brokers keep the deleted topic %s until %s. 'gregor topic undelete %[1]s' also brings back the records after the backup.", d.Topic, d.KeptUntil.UTC().Format(time.RFC3339))
		}
	}
}

// idSuffix returns the second half of a restored topic's id, by which a repeated command recognizes the topic. The first half
// is random: disks and the store may still have data of the old id, or of an earlier restore.
func idSuffix(t *backup.Topic) []byte {
	sum := sha256.New()
	sum.Write(t.ID[:])
	for _, p := range t.Partitions {
		fmt.Fprintln(sum, p.Start, p.End)
		for _, s := range p.Segments {
			sum.Write(s.ID[:])
		}
	}
	return sum.Sum(nil)[:8]
}

// planTopic finds out whether a topic can be restored or continued. It changes nothing.
func (r *fromBackup) planTopic(ctx context.Context, t *Copied) error {
	found, err := admin.FindTopics(ctx, r.cl, t.Topic)
	if err != nil {
		return err
	}
	present := found[t.Topic]
	t.configs, t.leaders = r.finalConfigs(t.source, time.Now()), &admin.Leaders{Client: r.cl, Topic: t.Topic, ID: present.TopicID}
	if present.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		if t.leaders.ID, err = ids.RandomUUID(rand.Reader); err != nil {
			return err
		}
		copy(t.leaders.ID[8:], idSuffix(t.source))
		return r.create(ctx, t, t.configs, true)
	}
	own, err := config.Get(ctx, r.cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: t.Topic}, false)
	restored := bytes.Equal(present.TopicID[8:], idSuffix(t.source))
	switch err = cmp.Or(kerr.ErrorForCode(present.ErrorCode), err); {
	case err != nil:
		return err
	case restored && admin.IsRestoring(own):
		t.created = true
		return nil
	case restored || present.TopicID == t.source.ID:
		return r.compareExisting(ctx, t)
	case admin.IsRestoring(own):
		return logread.Permanent(errors.New("it has a part of another run; choose that one with --run, or delete the topic"))
	}
	return logread.Permanent(errors.New("the cluster has another topic of this name; delete it, or restore beside it with --as"))
}

// compareExisting leaves a topic as it is. It fails if the topic lacks records of the backup.
func (r *fromBackup) compareExisting(ctx context.Context, t *Copied) error {
	for i, p := range t.source.Partitions {
		if p.Start == p.End {
			continue
		}
		start, end, err := t.leaders.Range(ctx, int32(i), r.waitLimit())
		if err != nil {
			return err
		}
		same := start <= p.Start && end >= p.End
		if same && t.leaders.ID == t.source.ID {
			if same, err = backup.HasEndOf(ctx, t.leaders, int32(i), r.waitLimit(), &p); err != nil {
				return err
			}
		}
		if !same {
			return logread.Permanent(fmt.Errorf("it exists, but partition %d has deleted or lost some records of the backup; restore beside it with --as", i))
		}
		if t.leaders.ID != t.source.ID {
			if err := r.findLeftOut(ctx, t, i, p.End); err != nil {
				return err
			}
		}
	}
	t.Result = Exists
	return nil
}

// finalConfigs returns the settings that a topic gets when it has its records.
func (r *fromBackup) finalConfigs(t *backup.Topic, now time.Time) map[string]string {
	out := map[string]string{}
	for key, value := range t.Inherited {
		if r.defaults[key] != value {
			out[key] = value
		}
	}
	maps.Copy(out, t.Configs)
	maps.DeleteFunc(out, func(key, _ string) bool {
		tiers := strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.retention.")
		return tiers && !r.keepsTiers(t) || strings.HasSuffix(key, ".throttled.replicas") // these name brokers of the old cluster
	})
	if hasExpired(t, now) {
		out[prop.RetentionMs.Name()] = "-1"
	}
	maps.Copy(out, r.given)
	return out
}

func (r *fromBackup) keepsTiers(t *backup.Topic) bool {
	return r.hasStore && !strings.EqualFold(t.Setting(prop.RemoteLogCopyDisable.Name()), "true")
}

// hasExpired reports whether the topic's retention could delete restored records at once.
func hasExpired(t *backup.Topic, now time.Time) bool {
	ms, err := strconv.ParseInt(t.Setting(prop.RetentionMs.Name()), 10, 64)
	return err == nil && ms >= 0 && strings.Contains(t.Setting(prop.CleanupPolicy.Name()), "delete") && slices.ContainsFunc(t.Partitions, func(p backup.Partition) bool {
		return slices.ContainsFunc(p.Segments, func(s backup.Segment) bool { return s.OldestMs > 0 && now.UnixMilli()-s.OldestMs > ms })
	})
}

// noteChanges says in what a topic differs from the saved one, unless a flag has asked for it.
func (r *fromBackup) noteChanges(t *Copied) {
	if key := prop.RetentionMs.Name(); t.configs[key] == "-1" && t.source.Setting(key) != "-1" && r.given[key] == "" {
		r.note("%s gets unlimited retention, because its own would delete restored records at once. To set it again: gregor config set topic %[1]s %s=%s", t.Topic, key, t.source.Setting(key))
	}
	if tiered.IsTiered(t.source.Configs) && !r.keepsTiers(t.source) {
		r.note("%s gets no tiered storage, so the brokers' disks need room for all its records.", t.Topic)
	}
	if r.replicas == 0 && t.Replicas < t.source.Replicas {
		r.note("%s had %d replicas, but the cluster has only %s.", t.Topic, t.source.Replicas, human.Count(r.brokers, "broker", "brokers"))
	}
}

func (r *fromBackup) create(ctx context.Context, t *Copied, configs map[string]string, validateOnly bool) error {
	// Clients that have known the old topic ignore metadata with a lower leader epoch.
	as := &Topic{Topic: t.Topic, id: t.leaders.ID, epoch: ids.LeaderEpoch(t.source.Epoch), Partitions: make([]*Partition, len(t.Partitions))}
	a, err := topic.Create(ctx, r.cl, as.specification(t.Replicas, configs), creating(validateOnly))
	if err == nil && a.TopicID != as.id {
		return logread.Permanent(as.checkAnswer(&a, validateOnly))
	}
	return err
}

func (r *fromBackup) createTopic(ctx context.Context, t *Copied) error {
	if t.created {
		return nil
	}
	configs := maps.Clone(t.configs)
	maps.Copy(configs, admin.Restoring)
	err := r.create(ctx, t, configs, false)
	admin.AwaitTopic(ctx, r.cl, t.Topic)
	if errors.Is(err, kerr.TopicAlreadyExists) { // a repeated request, or a second command
		if again := r.planTopic(ctx, t); again != nil || t.created || t.Result == Exists {
			return again
		}
	}
	t.created = err == nil
	return err
}

// openTopic gives a topic its own settings, which admit producers.
func (r *fromBackup) openTopic(ctx context.Context, t *Copied) error {
	for i, p := range t.Partitions { // a partition with one replica may have lost its end in a power cut
		if _, end, err := t.leaders.Range(ctx, int32(i), r.waitLimit()); err != nil || end < p.End {
			return cmp.Or(err, logread.Permanent(fmt.Errorf("partition %d ends at offset %d instead of %d", i, end, p.End)))
		}
	}
	t.configs = r.finalConfigs(t.source, time.Now())
	remove := slices.DeleteFunc(slices.Sorted(maps.Keys(admin.Restoring)), func(key string) bool { _, set := t.configs[key]; return set })
	if err := config.Change(ctx, r.cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: t.Topic}, t.configs, remove); err != nil {
		return err
	}
	t.Result = Restored
	// A broker that has not seen the change would refuse a producer for good. One that fails here does not serve producers either.
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, b := range r.cl.DiscoveredBrokers() {
		_ = retry(ctx, func() error {
			if own, _ := config.Get(ctx, b, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: t.Topic}, false); admin.IsRestoring(own) {
				return admin.ErrNoAnswer
			}
			return nil
		})
	}
	return nil
}
