package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/human"
)

// Copying is behind if several sealed segments wait, and the oldest one for this long. The age is that of its records,
// so a single segment would be reported whenever a producer writes old timestamps.
const (
	maxCopyWait   = 15 * time.Minute
	behindAtLeast = 2
)

const remoteCheck = "remote storage"

// remoteStorage is a check that reports brokers that have tiered replicas and no store, stores that fail or differ, copies
// that are late, gaps, or segments of lost topics. Of Apache Kafka's brokers it finds only the first.
func (e *examination) remoteStorage(ctx context.Context) {
	topics, names := e.answering[0].metadata.Topics, []string{}
	for _, t := range topics {
		names = append(names, *t.Topic)
	}
	unserved := slices.ContainsFunc(e.Findings, func(f Finding) bool { return f.State == NoLeader || f.State == UnderReplicated })
	hasMetadata := slices.Contains(names, ids.RemoteMetadataTopic)
	e.controllersWithoutStore(hasMetadata)
	if !unserved && !hasMetadata {
		return // clusters without tiered storage need not describe all their topics
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == ids.RemoteMetadataTopic }) // it cannot be tiered
	configs := e.configs(ctx, e.answering[0], remoteCheck, kmsg.ConfigResourceTypeTopic, names,
		prop.RemoteStorageEnable.Name(), prop.RemoteCopyLagMs.Name(), prop.RemoteCopyLagBytes.Name())
	byBroker := map[int32][]ids.TopicPartition{}
	for _, t := range topics {
		for i := 0; i < len(t.Partitions) && tiered.IsTiered(configs[*t.Topic]); i++ {
			for _, id := range t.Partitions[i].Replicas {
				byBroker[id] = append(byBroker[id], ids.TopicPartition{Topic: *t.Topic, Partition: t.Partitions[i].Partition})
			}
		}
	}
	if len(byBroker) == 0 && !hasMetadata {
		return
	}
	byStore, kept := map[string][]string{}, map[string]string{}
	stores := askEach(e.Report, e.answering, func(r *Report, v *visit) (none extensions.StoreStats) {
		if own := byBroker[v.broker]; own != nil && !r.answered(remoteCheck, r.tieredReplicas(ctx, v, own, configs)) {
			return none
		}
		s, err := tiered.StoreOf(ctx, v)
		r.answered(remoteCheck, err)
		return s
	})
	for i, v := range e.answering {
		if s := stores[i]; s.Store != "" {
			byStore[s.Store] = append(byStore[s.Store], fmt.Sprint(v.broker))
			for _, t := range s.Kept {
				kept[t.ID] = t.Topic
			}
		}
	}
	if len(byBroker) > 0 {
		e.compareStores(byStore)
	}
	for _, id := range slices.Sorted(maps.Keys(kept)) {
		e.add(RemoteKept, "topic "+kept[id], fmt.Sprintf("remote segments with its id %s are kept, "+
			"because the metadata has no record of the topic or its deletion", id),
			"Run gregor restore in another cluster, or remove the objects if the topic was deleted")
	}
}

// controllersWithoutStore reports the controllers that would refuse tiered topics, if the cluster is set up for them.
func (r nodeChecks) controllersWithoutStore(isInUse bool) {
	var refusing []nodeReport
	isSetUp := false
	for _, n := range r.nodes {
		switch {
		case n.AllowsTiering == nil:
		case *n.AllowsTiering:
			isSetUp = true
		case n.Controller:
			refusing = append(refusing, nodeReport{Node: n.Node}) // named as a controller, even if it is a broker too
		}
	}
	if len(refusing) == 0 || !isSetUp {
		return
	}
	const problem = "it has no remote storage, so no tiered topic can be created or changed while it is the active controller"
	fix := fmt.Sprintf("Set %s as on the other nodes, and restart it", prop.GregorRemoteStorageURL)
	if isInUse {
		r.addAt(NoStore, locationOf(refusing...), problem, fix)
	} else {
		r.note(locationOf(refusing...).name, problem, fix)
	}
}

func (r *Report) compareStores(brokersByStore map[string][]string) {
	if len(brokersByStore) < 2 {
		return
	}
	var uses []string
	for _, store := range slices.Sorted(maps.Keys(brokersByStore)) {
		uses = append(uses, fmt.Sprintf("%s on broker %s", store, firstOf(brokersByStore[store])))
	}
	r.add(StoresDiffer, "brokers", "they have different remote stores, so one may not find what another has copied: "+strings.Join(uses, "; "),
		fmt.Sprintf("Copy all objects to one store, and give every node the same %s", prop.GregorRemoteStorageURL))
}

func (r *Report) tieredReplicas(ctx context.Context, v *visit, own []ids.TopicPartition, configs map[string]map[string]string) error {
	settings, err := tiered.Settings(ctx, v, v.broker)
	if err != nil {
		return err
	}
	where := atNode("broker", v.broker)
	if !settings.HasRemoteStore() {
		r.addAt(NoStore, where, "it has no remote storage, so it does not serve its replicas of "+partitionsText(own),
			fmt.Sprintf("Set %s as on the other brokers and restart it, or move the replicas", prop.GregorRemoteStorageURL))
		return nil
	}
	replicas, err := tiered.Replicas(ctx, v, own)
	var failing, behind, gaps, hidden []ids.TopicPartition
	var cause string
	var bytes, missing int64
	for _, tp := range own {
		s := replicas[tp].Remote
		if s != nil && s.Error != "" {
			failing, cause = append(failing, tp), cmp.Or(cause, s.Error)
		}
		if s != nil && s.MissingOffsets > 0 {
			gaps, missing = append(gaps, tp), missing+s.MissingOffsets
		}
		if s != nil && s.HiddenSegments > 0 {
			hidden = append(hidden, tp)
		}
		if s != nil && s.CopyLagSegments >= behindAtLeast && isLate(s.CopyLagMs, configs[tp.Topic]) {
			behind, bytes = append(behind, tp), bytes+s.CopyLagBytes
		}
	}
	if failing != nil {
		r.addAt(StoreFailing, where, fmt.Sprintf("remote storage fails for %s: %s", partitionsText(failing), cause),
			"The broker keeps retrying; meanwhile its disk fills up, and reads of old records block")
	}
	if gaps != nil {
		problem := fmt.Sprintf("consumers stop before %d offsets of %s, "+
			"which are neither on disk nor in a known remote segment",
			missing, partitionNames(gaps))
		r.addAt(RemoteGap, where, problem, "If another replica is complete and in sync, stop this broker, "+
			"move the partition's directory out of its log directory, and start the broker. "+
			"Otherwise find the offsets with gregor check --store, and recover them with gregor restore")
	}
	if hidden != nil {
		r.addAt(RemoteGap, where,
			"remote storage has unreadable records, because their offsets were reused in "+partitionNames(hidden),
			"List the segments with gregor check --store, move them to another store, and restore them in another cluster")
	}
	if behind != nil {
		r.addAt(CopyBehind, where, fmt.Sprintf("%s of %s are waiting for upload to remote storage, and remain on disk",
			human.Bytes(bytes), partitionsText(behind)),
			fmt.Sprintf("Repair the store, end open transactions, or raise %s", prop.RemoteLogManagerCopyMaxBytesPerSecond))
	}
	return err
}

// isLate reports whether a segment of the given age has waited too long, beyond the lag that its topic asks for (KIP-1241).
func isLate(ageMs int64, topic map[string]string) bool {
	lagMs, _ := strconv.ParseInt(topic[prop.RemoteCopyLagMs.Name()], 10, 64) // the default is 0
	if topic[prop.RemoteCopyLagBytes.Name()] == "0" {
		lagMs = 0
	}
	return lagMs >= 0 && ageMs-lagMs > maxCopyWait.Milliseconds()
}

// partitionNames is like partitionsText, but names the partitions, for a fix that is applied to each.
func partitionNames(list []ids.TopicPartition) string {
	var names []string
	for _, tp := range list {
		names = append(names, tp.String())
	}
	slices.Sort(names)
	return countTiered(len(list), names)
}

// partitionsText counts partitions, and names their first topics.
func partitionsText(list []ids.TopicPartition) string {
	topics := map[string]bool{}
	for _, tp := range list {
		topics[tp.Topic] = true
	}
	return countTiered(len(list), slices.Sorted(maps.Keys(topics)))
}

func countTiered(partitions int, names []string) string {
	return fmt.Sprintf("%s (%s)", human.Count(partitions, "tiered partition", "tiered partitions"), firstOf(names))
}
