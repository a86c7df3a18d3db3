package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/acl"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/config"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/group"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/quota"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/tiered"
	"github.com/gregorbroker/gregor/cmd/gregor/human"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// inheritedKeys decide which records a topic keeps and accepts. They are saved even if the topic has them from the brokers,
// because those of another cluster may have other values.
var inheritedKeys = []string{prop.CleanupPolicy.Name(), prop.RetentionMs.Name(), prop.RetentionBytes.Name(), prop.DeleteRetentionMs.Name(),
	prop.MinCompactionLagMs.Name(), prop.MaxMessageBytes.Name(), prop.MessageTimestampType.Name()}

// describe reads everything but the records. The order matters: the offsets of groups must belong to the topics' ids, and must
// not be later than the records. So the topics are listed before and after them: an application may have written its results
// to a new topic or partition.
func (j *job) describe(ctx context.Context, names []string) error {
	if err := logread.Retry(ctx, j.wait, func() error { return j.listTopics(ctx, names) }); err != nil {
		return err
	}
	if !j.noSecrets {
		if err := logread.Retry(ctx, j.wait, func() error { return j.readUsers(ctx) }); err != nil {
			return fmt.Errorf("%w\n  the users' credentials cannot be read; --no-secrets leaves them out", err)
		}
	}
	j.read(ctx, "the ACLs", func() (err error) {
		if j.run.ACLs, err = ACLs(ctx, j.cl); errors.Is(err, kerr.SecurityDisabled) {
			return nil
		}
		return err
	})
	j.read(ctx, "the quotas", func() (err error) {
		j.run.Quotas, err = quota.Describe(ctx, j.cl, nil, false)
		return err
	})
	if len(names) == 0 {
		j.read(ctx, "any topics that its user may not describe", func() error { return j.checkSeesAllTopics(ctx) })
	}
	others, before := len(j.run.Lacks), &Run{Topics: j.run.Topics}
	j.readGroups(ctx)
	j.run.Lacks, j.run.GroupLacks = j.run.Lacks[:others:others], j.run.Lacks[others:]
	if err := logread.Retry(ctx, j.wait, func() error { return j.listTopics(ctx, names) }); err != nil {
		return err
	}
	tiered.InParallel(len(j.run.Topics), func(i int) {
		j.read(ctx, "the topic "+j.run.Topics[i].Name, func() error { return j.readSettings(ctx, j.run.Topics[i]) })
	})
	j.run.Topics = slices.DeleteFunc(j.run.Topics, func(t *Topic) bool { return t.Configs == nil })
	for i, t := range j.run.Topics {
		t.setOffsets(j.offsets[t.Name], before.Topic(t.Name))
		j.results[t.Name] = &Result{Topic: t.Name, Partitions: len(t.Partitions), Result: possible}
		if len(names) == 0 || slices.Contains(names, t.Name) || t.Name == ids.SchemasTopic { // records are unreadable without their schemas
			t.Time = j.run.Time
			continue
		}
		j.results[t.Name].Result = skipped
		if old := j.last.Topic(t.Name); old != nil && old.ID == t.ID && !old.Time.IsZero() {
			j.run.Topics[i] = old // with the offsets that belong to its records
		}
	}
	return ctx.Err()
}

// setOffsets takes the offsets that were read for the topic's name. `before` is the topic that had the name earlier, or nil.
func (t *Topic) setOffsets(list []Offset, before *Topic) {
	for _, o := range list {
		if before == nil || before.ID != t.ID { // the offset may be that of a former topic
			o.Offset = 0
		}
		if o.Partition >= 0 && int(o.Partition) < len(t.Partitions) {
			t.Offsets = append(t.Offsets, o)
		}
	}
}

// checkSeesAllTopics asks for a random name and for those in the ACLs, because the list of all topics omits forbidden ones.
func (j *job) checkSeesAllTopics(ctx context.Context) error {
	names := []string{"gregor-backup-" + rand.Text()}
	for _, a := range j.run.ACLs {
		if a.Resource == int8(kmsg.ACLResourceTypeTopic) && a.Name != "*" {
			names = append(names, a.Name)
		}
	}
	slices.Sort(names)
	found, err := admin.FindTopics(ctx, j.cl, slices.Compact(names)...)
	for _, t := range found {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return logread.Permanent(errors.New("allow DESCRIBE on all topics, or name the topics to save"))
		}
	}
	return err
}

// read repeats f. If it keeps failing, the run goes on without that part, because the rest is still worth a backup.
func (j *job) read(ctx context.Context, what string, f func() error) {
	if err := logread.Retry(ctx, max(j.wait-time.Since(j.run.Time), j.wait/20), f); err != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.run.Lacks = append(j.run.Lacks, fmt.Sprintf("%s: %v", human.Text(what), err))
	}
}

func (j *job) listTopics(ctx context.Context, names []string) error {
	resp, err := admin.Metadata(ctx, j.cl, nil)
	if err != nil {
		return err
	}
	j.run.Cluster, j.run.Topics = *cmp.Or(resp.ClusterID, new("")), nil
	if other := j.last.Cluster; other != "" && other != j.run.Cluster {
		return logread.Permanent(fmt.Errorf("%s has a backup of the cluster %s, and this is %s; choose another place", j.store, other, j.run.Cluster))
	}
	for _, m := range resp.Topics {
		if m.Topic == nil || m.IsInternal || *m.Topic == ids.RemoteMetadataTopic {
			continue
		}
		if err := admin.TopicError(m); err != nil {
			return err
		}
		t := &Topic{Name: *m.Topic, ID: m.TopicID, Replicas: math.MaxInt16, Partitions: make([]Partition, len(m.Partitions))}
		for _, p := range m.Partitions {
			t.Replicas, t.Epoch = min(t.Replicas, int16(len(p.Replicas))), max(t.Epoch, p.LeaderEpoch) // a partition that moves has more replicas
		}
		j.run.Topics = append(j.run.Topics, t)
	}
	slices.SortFunc(j.run.Topics, func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
	for _, name := range names {
		if j.run.Topic(name) == nil {
			return logread.Permanent(fmt.Errorf("the topic %q does not exist, or is internal; 'gregor topic list' shows the topics", name))
		}
	}
	return nil
}

// readSettings leaves Topic.Configs nil if the topic was deleted.
func (j *job) readSettings(ctx context.Context, t *Topic) error {
	entries, err := config.Describe(ctx, j.cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: t.Name}, true)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		if found, failed := admin.FindTopics(ctx, j.cl, t.Name); failed == nil && found[t.Name].ErrorCode == kerr.UnknownTopicOrPartition.Code {
			j.notice("%s: %v.", t.Name, admin.ErrDeleted)
			return nil
		}
	}
	if err != nil {
		return err
	}
	own, inherited := map[string]string{}, map[string]string{}
	for _, e := range entries {
		switch {
		case e.Value == nil:
		case e.Source == kmsg.ConfigSourceDynamicTopicConfig.String():
			own[e.Key] = *e.Value
		case slices.Contains(inheritedKeys, e.Key):
			inherited[e.Key] = *e.Value
		}
	}
	if admin.IsRestoring(own) { // a later restore would take this part for the whole
		return logread.Permanent(errors.New("its restore is not finished"))
	}
	t.Configs, t.Inherited = own, inherited
	return nil
}

// readUsers asks the brokers in turn, because those of Apache Kafka return no keys.
func (j *job) readUsers(ctx context.Context) (err error) {
	cluster, err := admin.Brokers(ctx, j.cl)
	err = cmp.Or(err, admin.ErrNoAnswer)
	for i := 0; i < len(cluster.Brokers) && err != nil; i++ {
		j.run.Users, err = Credentials(ctx, j.cl.Broker(int(cluster.Brokers[i].NodeID)))
	}
	return err
}

// ACLs returns all access control entries. Unlike acl.List, it keeps operations for which kmsg has no name.
func ACLs(ctx context.Context, cl kmsg.Requestor) (out []ACL, _ error) {
	f := acl.AnyEntry()
	req := &kmsg.DescribeACLsRequest{ResourceType: f.ResourceType, ResourcePatternType: f.ResourcePatternType, Operation: f.Operation, PermissionType: f.PermissionType}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			out = append(out, ACL{int8(r.ResourceType), r.ResourceName, int8(r.ResourcePatternType), a.Principal, a.Host, int8(a.Operation), int8(a.PermissionType)})
		}
	}
	return out, admin.NewError(resp.ErrorCode, resp.ErrorMessage)
}

// Credentials returns the credentials of all users.
func Credentials(ctx context.Context, broker kmsg.Requestor) (out []Credential, _ error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	extensions.CredentialTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, kerr.ErrorForCode(r.ErrorCode))
		for _, c := range r.CredentialInfos {
			keys, ok := extensions.CredentialTag.Get(&c.UnknownTags)
			if !ok {
				return nil, logread.Permanent(errors.New("the brokers run Apache Kafka or an earlier gregor, which return no credentials"))
			}
			out = append(out, Credential{r.User, c.Mechanism, c.Iterations, keys})
		}
	}
	return out, cmp.Or(admin.NewError(resp.ErrorCode, resp.ErrorMessage), err)
}

func (j *job) readGroups(ctx context.Context) {
	var list []group.Listed
	j.read(ctx, "some groups", func() (err error) {
		list, err = group.List(ctx, j.cl)
		return err
	})
	for _, g := range list {
		j.run.Groups[g.Group] = nil
	}
	tiered.InParallel(len(list), func(i int) {
		j.read(ctx, "the offsets of the group "+list[i].Group, func() error { return j.readOffsets(ctx, list[i]) })
	})
	var names []string
	j.read(ctx, "the settings of groups", func() (err error) {
		names, err = config.Names(ctx, j.cl, kmsg.ConfigResourceTypeGroupConfig) // also those that have never had a member
		return err
	})
	tiered.InParallel(len(names), func(i int) {
		j.read(ctx, "the settings of the group "+names[i], func() error {
			own, err := config.Get(ctx, j.cl, config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: names[i]}, false)
			j.mu.Lock()
			defer j.mu.Unlock()
			j.run.Groups[names[i]] = own
			return err
		})
	})
}

// readOffsets keeps the offsets of a group only if they are complete.
func (j *job) readOffsets(ctx context.Context, g group.Listed) error {
	found, err := ReadOffsets(ctx, j.cl, g.Group, g.IsShare())
	for name, failed := range found.Errs {
		if j.run.Topic(name) != nil { // others are deleted, or newer than the run
			err = failed
		}
	}
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for name, list := range found.ByTopic {
		j.offsets[name] = append(j.offsets[name], list...)
	}
	return nil
}
