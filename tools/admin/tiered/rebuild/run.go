package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

const (
	// recordsPerRequest is half of what a controller writes for one request.
	recordsPerRequest = 5000
	// serveTimeout limits the wait for the leaders of the new topics.
	serveTimeout = 2 * time.Minute
)

// restorer restores topics in one cluster. Each step skips the topics that have failed or exist.
type restorer struct {
	cl       *kgo.Client
	topics   []*Topic
	replicas int16
	configs  map[string]string

	metadata   *tiered.Metadata
	records    []catalog.Record // to write
	onlyBroker *configs.Values  // set if __remote_log_metadata must be created first
}

func (r *restorer) with(result string) (out []*Topic) {
	for _, t := range r.topics {
		if t.Result == result {
			out = append(out, t)
		}
	}
	return out
}

func names(list []*Topic) []string {
	out := make([]string, len(list))
	for i, t := range list {
		out[i] = t.Topic
	}
	return out
}

// prepare finds out which topics can be restored. It changes nothing.
func (r *restorer) prepare(ctx context.Context) error {
	existing, err := admin.DescribeTopics(ctx, r.cl, names(r.with(Possible)))
	if err != nil {
		return err
	}
	for _, t := range r.with(Possible) {
		switch err := existing.Err(t.Topic); {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
		case err != nil:
			t.fail(err)
		case existing[t.Topic].TopicID == t.id && len(existing[t.Topic].Partitions) < len(t.Partitions):
			t.fail(fmt.Errorf("it exists with only %d of %d partitions; add the others with 'gregor topic add-partitions'", len(existing[t.Topic].Partitions), len(t.Partitions)))
		case existing[t.Topic].TopicID == t.id:
			t.Result = Exists
		default:
			t.fail(fmt.Errorf("the cluster has another topic of this name, with the id %s; delete it first", ids.TopicID(existing[t.Topic].TopicID)))
		}
	}
	if len(r.with(Possible)) == 0 {
		return nil
	}
	brokers, err := checkBrokers(ctx, r.cl)
	if err != nil {
		return err
	}
	if err := r.addDefaults(ctx); err != nil {
		return err
	}
	if r.create(ctx, true); len(r.with(Possible)) == 0 {
		return nil
	}
	if awaitsTieredTopic(ctx, r.cl, brokers) {
		r.onlyBroker = brokers[0]
		return nil
	}
	return r.planRecords(ctx)
}

// planRecords finds the records that __remote_log_metadata lacks.
func (r *restorer) planRecords(ctx context.Context) (err error) {
	if r.metadata, err = tiered.ReadMetadata(ctx, r.cl); err != nil {
		return err
	}
	for _, t := range r.with(Possible) {
		before := len(r.records)
		for _, p := range t.Partitions {
			more, err := p.records(r.metadata.Log(p.id), time.Now().UnixMilli())
			r.records = append(r.records, more...)
			t.fail(err)
		}
		if t.Result == Failed {
			r.records = r.records[:before]
		}
	}
	return nil
}

// addDefaults makes the retention unlimited, because the cluster's default would delete old records at once. That
// default then applies to the local disks, which would otherwise keep everything.
func (r *restorer) addDefaults(ctx context.Context) error {
	defaults, err := topic.Defaults(ctx, r.cl, r.with(Possible)[0].Topic)
	if _, isRefusal := errors.AsType[*kerr.Error](err); err != nil && !isRefusal { // the validation of the real request reports it
		return err
	}
	r.configs = withDefaults(r.configs, defaults)
	return nil
}

func withDefaults(given, cluster map[string]string) map[string]string {
	const unlimited, sameAsTotal = "-1", "-2"
	out := map[string]string{prop.RemoteStorageEnable.Name(): "true"}
	copies := !strings.EqualFold(given[prop.RemoteLogCopyDisable.Name()], "true") // otherwise both retentions must be equal
	for total, local := range map[string]string{prop.RetentionMs.Name(): prop.LocalRetentionMs.Name(), prop.RetentionBytes.Name(): prop.LocalRetentionBytes.Name()} {
		out[total] = unlimited
		if _, set := given[total]; !set && copies && cluster[local] == sameAsTotal && cluster[total] != unlimited {
			out[local] = cluster[total]
		}
	}
	maps.Copy(out, given)
	return out
}

// execute writes the records, and only then creates the topics: a leader that found no segment would begin at offset 0.
func (r *restorer) execute(ctx context.Context) error {
	if r.onlyBroker != nil {
		if err := createMetadataTopic(ctx, r.cl, r.onlyBroker); err != nil {
			return err
		}
		if err := r.planRecords(ctx); err != nil {
			return err
		}
	}
	if len(r.records) > 0 {
		byID := map[ids.TopicID]*Topic{}
		for _, t := range r.with(Possible) {
			byID[t.id] = t
		}
		for i, err := range r.metadata.Write(ctx, r.records) {
			byID[r.records[i].Partition.TopicID].fail(err)
		}
	}
	r.create(ctx, false)
	r.awaitLeaders(ctx)
	return nil
}

// create sends CreateTopics for the possible topics, with as few requests as the controller allows.
func (r *restorer) create(ctx context.Context, validateOnly bool) {
	for rest := slices.DeleteFunc(r.with(Possible), func(t *Topic) bool { return t.exists }); len(rest) > 0; {
		var specs []kmsg.CreateTopicsRequestTopic
		waiting := map[string]*Topic{}
		for size := 0; len(rest) > 0; rest = rest[1:] {
			size += 2 + len(r.configs) + len(rest[0].Partitions)
			if size > recordsPerRequest && len(waiting) > 0 || len(waiting) == admin.TagsPerRequest {
				break
			}
			t := rest[0]
			restored := topic.Restored{Name: t.Topic, ID: t.id, Epoch: t.epoch, Partitions: len(t.Partitions)}
			specs, waiting[t.Topic] = append(specs, restored.Specification(r.replicas, r.configs)), t
		}
		answers, err := topic.CreateAll(ctx, r.cl, specs, topic.Restoring(validateOnly))
		for i := range answers {
			if t := waiting[answers[i].Topic]; t != nil {
				t.fail(topic.CheckRestoredID(t.id, &answers[i], validateOnly))
				delete(waiting, t.Topic)
			}
		}
		for _, t := range waiting {
			t.fail(cmp.Or(err, admin.ErrNoAnswer))
		}
	}
}

// awaitLeaders waits until each partition continues after its restored records.
func (r *restorer) awaitLeaders(ctx context.Context) {
	last := map[*Topic]error{}
	err := logread.Retry(ctx, serveTimeout, func() (pending error) {
		found, err := admin.DescribeTopics(ctx, r.cl, names(r.with(Possible)))
		if err != nil {
			return err
		}
		var all []ids.TopicPartition
		for name := range found {
			all = append(all, found.Partitions(name)...)
		}
		ends := found.ListOffsets(ctx, r.cl, all, admin.LogEnd)
		for _, t := range r.with(Possible) {
			if last[t] = cmp.Or(found.Err(t.Topic), t.checkEnds(ends)); last[t] == nil {
				t.Result = Restored
			} else if kerr.IsRetriable(last[t]) {
				pending = last[t]
			}
		}
		return pending
	})
	for _, t := range r.with(Possible) {
		t.fail(fmt.Errorf("it exists, but does not serve its records: %w\n  run 'gregor doctor', and check that the brokers use this store", cmp.Or(last[t], err)))
	}
}

func (t *Topic) checkEnds(ends map[ids.TopicPartition]admin.Offset) error {
	for _, p := range t.Partitions {
		if end := ends[p.id.TopicPartition]; end.Err != nil {
			return admin.PartitionError(p.id.TopicPartition, end.Err)
		} else if end.Offset < p.End {
			return admin.PartitionError(p.id.TopicPartition, fmt.Errorf("the log ends at offset %d instead of %d", end.Offset, p.End))
		}
	}
	return nil
}

// checkComplete returns an error for each partition of which consumers cannot read all that the store has.
func (t *Topic) checkComplete() error {
	var errs []error
	for _, p := range t.Partitions {
		if errs = append(errs, p.checkManifests()); len(p.unreadable) > 0 {
			errs = append(errs, admin.PartitionError(p.id.TopicPartition, fmt.Errorf("consumers stop at the gap %v; recover its objects and run the command again, or move the consumers past it", p.unreadable[0])))
		}
	}
	return errors.Join(errs...)
}
