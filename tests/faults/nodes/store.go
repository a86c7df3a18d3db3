package nodes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/protocol/ids"
	_ "github.com/gregorbroker/gregor/storage/objects/cloud" // adds the stores of the clouds
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// The ERROR lines of tiered storage end with the fix for their cause.
const (
	tierLacksCluster = `fails, and will be retried\. .*: ` +
		`check that (the topic __remote_log_metadata has leaders|a majority of the controllers is running)`
	tierLacksStore = `fails, and will be retried\. .*: check the store's address`
	tierSeesDamage = `fails, and will be retried\. .*: ` +
		`an object is damaged or missing.*corrupt batch in remote storage|Finding the copies of local segments fails`
	tierHasWrongStore = `fails, and will be retried\. .*(gregor-owners|fautls/)`
	tierLacksDisk     = `fails, and will be retried\. .*: check the log directory`
)

const storeKey, storeURL = "gregor.remote.storage.url", "s3://bucket/faults"

// startStore starts an S3 server on loopback, and adds the properties with which the nodes use it. In virtual time they call the store directly.
func (r *run) startStore(o *cluster.Options) {
	props := o.Properties
	if r.size.on(virtual) {
		r.objects = objectstest.NewMemory()
		r.faultyStore = objectstest.NewFaulty(r.objects)
		o.Store, props[storeKey] = r.faultyStore, storeURL
	} else {
		r.store = objectstest.StartS3()
		r.objects = r.store.Objects
		maps.Copy(props, r.store.Settings("faults"))
	}
	rnd := random(r.seed, "store")
	maps.Copy(props, map[string]string{
		"rsm.config.chunk.size":          fmt.Sprint(logUniform(rnd, 512, 256<<10)),
		"rsm.config.compression.enabled": fmt.Sprint(rnd.IntN(6) == 0),

		"gregor.remote.storage.cache.bytes":                    "1048576",
		"gregor.remote.storage.orphan.age.ms":                  ms(8 * r.tierInterval()),
		"rlmm.config.remote.log.metadata.topic.num.partitions": "2",
		"remote.log.manager.task.interval.ms":                  ms(r.tierInterval()),
		"remote.log.manager.task.retry.backoff.ms":             ms(r.timeout / 10),
		"remote.log.manager.task.retry.backoff.max.ms":         ms(r.timeout),
		"log.retention.check.interval.ms":                      ms(r.tierInterval() * 2 / 5),
		"follower.fetch.last.tiered.offset.enable":             fmt.Sprint(rnd.IntN(2) == 0),
	})
	r.logs.tolerate(tierLacksCluster) // every change of a leader may cause it
}

// tierInterval is the time between two copies of a partition. Runs in virtual time are long, and would have thousands of segments.
func (r *run) tierInterval() time.Duration { return r.timeout / 2 << (2 * r.size[virtual]) }

func (r *run) closeStore() {
	if r.store != nil {
		r.store.Close()
	}
}

// objectsPerSegment counts the records, the indexes and the manifest.
const objectsPerSegment = 3

// remoteSegment is the first record of a segment, with its latest state.
type remoteSegment struct {
	catalog.Record
	deletedBySuccessor bool // another broker began the deletion before the copy was finished
}

// remoteSegments has the segments by their ids.
type remoteSegments map[string]remoteSegment

func (all remoteSegments) apply(change catalog.Record) {
	s, known := all[change.ID.String()]
	if !known {
		s.Record = change
	}
	if s.State == catalog.CopyStarted && change.State == catalog.DeleteStarted {
		s.deletedBySuccessor = change.Broker != s.Broker
	}
	s.State = max(s.State, change.State) // a deposed leader may finish a copy whose deletion has begun
	all[change.ID.String()] = s
}

// isLateUpload reports whether a replaced leader may have uploaded the whole segment after its deletion. The brokers cannot tell it
// from a segment whose record was lost, so they keep it until the log start passes it.
func (s remoteSegment) isLateUpload(objects int, starts kadm.ListedOffsets) bool {
	start, listed := starts.Lookup(s.Partition.Topic, s.Partition.Partition)
	return s.deletedBySuccessor && s.State == catalog.DeleteFinished && objects == objectsPerSegment && listed && int64(s.Last) >= start.Offset
}

// checkStore waits until the store has the objects of the finished segments, and no others except for late uploads. Every other segment,
// and each one below its log start, must be deleted.
func (r *run) checkStore(starts kadm.ListedOffsets) error {
	cl := r.newClient(kgo.ConsumeTopics(ids.RemoteMetadataTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	segments := remoteSegments{}
	return r.await("the store to match "+ids.RemoteMetadataTopic, func(ctx context.Context) (int, error) {
		ctx, cancel := context.WithTimeout(ctx, r.timeout/5)
		defer cancel()
		cl.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			change, err := catalog.Decode(record.Value)
			if err != nil {
				r.violate("bad-remote-metadata: partition %d, offset %d: %v", record.Partition, record.Offset, err)
			}
			segments.apply(change)
		})
		wrong := compareStore(r.segmentKeys(), segments, starts)
		if r.store != nil && r.store.Uploads() > 0 {
			wrong = append(wrong, fmt.Errorf("unfinished-upload: the store has %d", r.store.Uploads()))
		}
		return len(wrong), errors.Join(wrong[:min(len(wrong), 5)]...)
	})
}

const marksFolder = "/gregor-owners/"

// segmentKeys returns the keys in the store, except for the cluster's mark.
func (r *run) segmentKeys() []string {
	return slices.DeleteFunc(r.objects.Keys(), func(key string) bool { return strings.Contains(key, marksFolder) })
}

func compareStore(keys []string, segments remoteSegments, starts kadm.ListedOffsets) (wrong []error) {
	stored := map[string][]string{}
	for _, key := range keys {
		_, id, _ := strings.Cut(strings.TrimSuffix(path.Base(key), path.Ext(key)), "-")
		stored[id] = append(stored[id], key)
	}
	for _, id := range slices.Sorted(maps.Keys(stored)) {
		if s := segments[id]; s.State == catalog.CopyFinished || s.isLateUpload(len(stored[id]), starts) {
			continue
		}
		for _, key := range stored[id] {
			wrong = append(wrong, fmt.Errorf("orphan: %s belongs to no finished segment", key))
		}
	}
	for id, s := range segments {
		name := fmt.Sprintf("segment %s of %v, from %d to %d,", id, s.Partition.TopicPartition, s.Start, s.Last)
		switch start, _ := starts.Lookup(s.Partition.Topic, s.Partition.Partition); {
		case s.State == catalog.DeleteFinished:
		case s.State != catalog.CopyFinished:
			wrong = append(wrong, fmt.Errorf("unfinished-segment: %s stays in %v", name, s.State))
		case int64(s.Last) < start.Offset:
			wrong = append(wrong, fmt.Errorf("undeleted-segment: %s is below the log start %d", name, start.Offset))
		case len(stored[id]) != objectsPerSegment:
			wrong = append(wrong, fmt.Errorf("lost-object: %s has %d objects", name, len(stored[id])))
		}
	}
	return wrong
}

// awaitEmptyStore waits until the objects of the deleted topics are gone.
func (r *run) awaitEmptyStore() error {
	if !r.hasStore() || r.tailsLost { // the records of some objects may be lost then
		return nil
	}
	return r.await("the objects of deleted topics to be deleted", func(context.Context) (int, error) {
		if keys := r.segmentKeys(); len(keys) > 0 {
			return len(keys), fmt.Errorf("%d remain, such as %s", len(keys), keys[0])
		}
		return 0, nil
	})
}
