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

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// describe reads everything but the records, and begins the first round. What it cannot read is taken from the last run.
func (j *job) describe(ctx context.Context) error {
	if err := j.listTopics(ctx); err != nil {
		return err
	}
	if !j.NoSecrets {
		if err := logread.Retry(ctx, j.Wait, func() error { return j.readUsers(ctx) }); err != nil {
			return fmt.Errorf("%w\n  the users' credentials cannot be read; --no-secrets leaves them out", err)
		}
	}
	if !j.read(ctx, &j.run.Lacks, "the present ACLs", func() error { return j.readACLs(ctx) }) {
		j.run.ACLs = j.last.ACLs
	}
	if !j.read(ctx, &j.run.Lacks, "the present quotas", func() error { return j.readQuotas(ctx) }) {
		j.run.Quotas = j.last.Quotas
	}
	if len(j.Topics) == 0 {
		j.read(ctx, &j.run.Lacks, "any topics that its user may not describe", func() error { return j.checkSeesAllTopics(ctx) })
	}
	return j.beginRound(ctx)
}

// beginRound reads the offsets of groups, and the range of each partition. The order matters. A restored group continues at its
// offset, or at the log start if that is later. So both are read before any end, and before the topics are listed again: an
// application may have written its results to a new topic or partition.
func (j *job) beginRound(ctx context.Context) error {
	j.roundTime = time.Now().UTC()
	found := j.readGroups(ctx)
	before, cursors := slices.Clone(j.topics), map[*topicCopy][]*transfer.Cursor{}
	for _, t := range before {
		cursors[t] = t.addCursors(nil)
	}
	starts := transfer.List(ctx, j.cl, inOrder(before, cursors), &j.waits, logread.Start)
	if err := j.listTopics(ctx); err != nil {
		return err
	}
	for _, t := range j.topics {
		_, wasListed := cursors[t]
		t.setOffsets(found, wasListed)
		cursors[t] = t.addCursors(cursors[t])
	}
	ends := transfer.List(ctx, j.cl, inOrder(j.topics, cursors), &j.waits, logread.End)
	for _, t := range j.topics {
		t.cursors, t.starts, t.result.NewOffsets = cursors[t], nil, 0
		for i, c := range t.cursors {
			t.starts, c.End = append(t.starts, starts[c]), ends[c] // a new partition has begun at offset 0
			if i == len(t.firstNew) {
				t.firstNew = append(t.firstNew, max(starts[c], t.Partitions[i].End))
			}
			t.result.NewOffsets += max(c.End-t.firstNew[i], 0)
			j.noteError(t, c)
		}
	}
	return ctx.Err()
}

func inOrder(topics []*topicCopy, cursors map[*topicCopy][]*transfer.Cursor) (all []*transfer.Cursor) {
	for _, t := range topics {
		all = append(all, cursors[t]...)
	}
	return all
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

// read repeats f, and reports whether it has succeeded. Otherwise the run goes on without that part, because the rest is still
// worth a backup.
func (j *job) read(ctx context.Context, lacks *[]string, what string, f func() error) bool {
	err := logread.Retry(ctx, max(j.Wait-time.Since(j.run.Time), j.Wait/20), f)
	if err != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		*lacks = append(*lacks, fmt.Sprintf("%s: %v", human.Text(what), err))
	}
	return err == nil
}

// listTopics finds the present topics and partitions, and reads the settings of new topics.
func (j *job) listTopics(ctx context.Context) error {
	var found []kmsg.MetadataResponseTopic
	if err := logread.Retry(ctx, j.Wait, func() (err error) { found, err = j.askTopics(ctx); return err }); err != nil {
		return err
	}
	var added []*topicCopy
	j.mu.Lock()
	for _, t := range j.topics {
		t.result.Result = deleted // unless it is listed again
	}
	j.topics = nil
	for _, m := range found {
		id := j.idOf(m)
		t := j.known[id]
		if t == nil {
			t = &topicCopy{Topic: &archive.Topic{ID: id}}
		}
		if t.leaders == nil || t.Name != *m.Topic {
			t = j.addTopic(t, *m.Topic)
			added = append(added, t)
		}
		t.update(m)
		j.topics, j.results[t.Name] = append(j.topics, t), t.result
	}
	j.mu.Unlock()
	tiered.InParallel(len(added), func(i int) { j.describeTopic(ctx, added[i]) })
	for _, t := range j.topics {
		if t.Configs == nil {
			delete(j.results, t.Name)
		}
	}
	j.topics = slices.DeleteFunc(j.topics, func(t *topicCopy) bool { return t.Configs == nil })
	return nil
}

// idOf returns the id of a topic in the backup. A topic without one is taken for the former topic of its name, unless it has
// fewer partitions. The comparison of each log then shows whether that is true.
func (j *job) idOf(m kmsg.MetadataResponseTopic) archive.ID {
	if m.TopicID != [16]byte{} {
		return m.TopicID
	}
	former := j.known[j.madeUpIDs[*m.Topic]]
	if former == nil || len(m.Partitions) < len(former.Partitions) {
		j.madeUpIDs[*m.Topic] = archive.MakeUpID()
	}
	return j.madeUpIDs[*m.Topic]
}

// addTopic prepares a topic that the run sees for the first time.
func (j *job) addTopic(t *topicCopy, name string) *topicCopy {
	if t.Name != name { // it may have been undeleted with another name, and the keys of its objects have the old one
		t = &topicCopy{Topic: &archive.Topic{Name: name, ID: t.ID}}
	}
	t.leaders, t.result = &admin.Leaders{Client: j.cl, Topic: name, ID: t.ID.InCluster()}, &Result{Topic: name}
	t.isChosen = j.copiesRecordsOf(name)
	if t.isChosen {
		t.Time = j.run.Time
	}
	if old := j.last.Topic(name); old != nil && old.ID == t.ID {
		t.last, t.Offsets = old, old.Offsets
	}
	j.known[t.ID] = t
	return t
}

// copiesRecordsOf also chooses the topics that the named ones need. Records are unreadable without their schemas, and dead
// letters would be sent again without the notes of redrive.
func (j *job) copiesRecordsOf(name string) bool {
	isNamed := slices.Contains(j.Topics, name) || slices.Contains(j.Topics, strings.TrimSuffix(name, jobformat.NotesSuffix))
	return len(j.Topics) == 0 || isNamed || name == ids.SchemasTopic
}

func (t *topicCopy) update(m kmsg.MetadataResponseTopic) {
	t.Replicas, t.result.Result = math.MaxInt16, skipped
	if t.isChosen {
		t.result.Result = possible
	}
	for _, p := range m.Partitions {
		t.Replicas = min(t.Replicas, int16(len(p.Replicas))) // a partition that moves has more replicas
		t.Epoch = max(t.Epoch, p.LeaderEpoch)
	}
	// A broker with old metadata may know fewer partitions.
	t.Partitions = append(t.Partitions, make([]archive.Partition, max(len(m.Partitions)-len(t.Partitions), 0))...)
	t.leaders.Learn(m)
}

// askTopics returns the topics that a backup saves, sorted by name.
func (j *job) askTopics(ctx context.Context) ([]kmsg.MetadataResponseTopic, error) {
	resp, err := admin.Metadata(ctx, j.cl, nil)
	if err != nil {
		return nil, err
	}
	j.run.Cluster = *cmp.Or(resp.ClusterID, new(""))
	if other := j.last.Cluster; other != "" && other != j.run.Cluster {
		return nil, logread.Permanent(fmt.Errorf("%s has a backup of the cluster %s, and this is %s; choose another place", j.store, other, j.run.Cluster))
	}
	found := slices.DeleteFunc(resp.Topics, func(m kmsg.MetadataResponseTopic) bool {
		return m.Topic == nil || m.IsInternal || *m.Topic == ids.RemoteMetadataTopic
	})
	for _, m := range found {
		if err := admin.TopicError(m); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(found, func(a, b kmsg.MetadataResponseTopic) int { return strings.Compare(*a.Topic, *b.Topic) })
	for _, name := range j.Topics {
		if !slices.ContainsFunc(found, func(m kmsg.MetadataResponseTopic) bool { return *m.Topic == name }) {
			return nil, logread.Permanent(fmt.Errorf("the topic %q does not exist, or is internal; 'gregor topic list' shows the topics", name))
		}
	}
	return found, nil
}

// describeTopic leaves Topic.Configs nil if the run must leave the topic out.
func (j *job) describeTopic(ctx context.Context, t *topicCopy) {
	what := "the topic " + t.Name
	if t.last != nil {
		what = "the present settings of " + what
	}
	lacks := &j.run.Lacks
	if !t.isChosen {
		lacks = new([]string) // the user has not asked for this topic
	}
	if !j.read(ctx, lacks, what, func() error { return j.readSettings(ctx, t.Topic) }) && t.last != nil {
		t.Configs, t.Inherited = t.last.Configs, t.last.Inherited
	}
	if t.isChosen && t.last == nil && j.last.Topic(t.Name) != nil {
		j.notice("%s is another topic than in the last run. Earlier runs still have the former one.", t.Name)
	}
}

// readSettings leaves Topic.Configs nil if the topic was deleted.
func (j *job) readSettings(ctx context.Context, t *archive.Topic) error {
	s := transfer.ReadSettings(ctx, j.cl, []string{t.Name})[t.Name]
	if errors.Is(s.Err, kerr.UnknownTopicOrPartition) {
		if found, failed := admin.FindTopics(ctx, j.cl, t.Name); failed == nil && found[t.Name].ErrorCode == kerr.UnknownTopicOrPartition.Code {
			j.notice("%s: %v.", t.Name, admin.ErrDeleted)
			return nil
		}
	}
	if s.Err != nil {
		return s.Err
	}
	if admin.IsRestoring(s.Own) { // a later restore would take this part for the whole
		return logread.Permanent(errors.New("its restore is not finished"))
	}
	delete(s.Own, prop.GregorMirrorSource.Name()) // the restored topic copies nothing
	t.Configs, t.Inherited = s.Own, s.Inherited
	return nil
}

func (j *job) readUsers(ctx context.Context) error {
	users, err := transfer.Credentials(ctx, j.cl)
	j.run.Users = transfer.SavedUsers(users)
	return j.unlessUnavailable("SCRAM users", err)
}

func (j *job) readACLs(ctx context.Context) error {
	acls, err := transfer.ACLs(ctx, j.cl)
	j.run.ACLs = transfer.SavedACLs(acls)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	return j.unlessUnavailable("ACLs", err)
}

func (j *job) readQuotas(ctx context.Context) error {
	quotas, err := transfer.Quotas(ctx, j.cl)
	j.run.Quotas = transfer.SavedQuotas(quotas)
	return j.unlessUnavailable("quotas", err)
}

// unlessUnavailable lets a run of an old or hosted cluster be complete without what no run can read.
func (j *job) unlessUnavailable(what string, err error) error {
	if !errors.Is(err, transfer.ErrUnavailable) {
		return err
	}
	j.notice("The cluster does not show its %s, so the backup has none.", what)
	return nil
}
