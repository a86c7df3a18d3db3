package image

import (
	"errors"
	"fmt"
	"maps"
	"reflect"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ErrReplay is wrapped by all errors of Replay and FinishSnapshot. It means that a record contradicts
// the image, so either the log is corrupt or the code is wrong.
var ErrReplay = errors.New("metadata record does not fit the image")

func replayErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrReplay, fmt.Sprintf(format, args...))
}

// Delta collects the changes that records make to a base image. After Apply it lists each change with
// the old and the new value.
//
// If nothing has changed in one part of the image, such as the topics, its list is nil. All lists are
// sorted, so that publishers process the changes in the same order on every node.
type Delta struct {
	base     *Image
	snapshot bool

	topicsEdit     *topicsEdit
	brokers        *mapEdit[ids.NodeID, *Broker]
	controllers    *mapEdit[ids.NodeID, *Controller]
	values         *mapEdit[string, map[string]string]
	levels         *mapEdit[string, int16]
	quotas         *mapEdit[string, *Quota]
	acls           *mapEdit[string, *ACL]
	scram          *mapEdit[string, *ScramCredential]
	tokens         *mapEdit[string, *Token]
	producerIDs    ProducerIDs
	hasProducerIDs bool

	topics   *TopicsDelta
	cluster  *ClusterDelta
	configs  *ConfigsDelta
	features *FeaturesDelta
	other    otherChanges

	transfers []records.LeaderTransfer
}

type otherChanges struct {
	quotas []Change[*Quota]
	acls   []Change[*ACL]
	scram  []Change[*ScramCredential]
	tokens []Change[*Token]
}

// NewDelta returns a delta for the records that follow the base image in the log.
func NewDelta(base *Image) *Delta {
	return &Delta{
		base:        base,
		topicsEdit:  newTopicsEdit(base.Topics, false),
		brokers:     newMapEdit(base.Cluster.brokers),
		controllers: newMapEdit(base.Cluster.controllers),
		values:      newMapEdit(base.Configs.byResource),
		levels:      newMapEdit(base.Features.levels),
		quotas:      newMapEdit(base.ClientQuotas.byEntity),
		acls:        newMapEdit(base.ACLs.byID),
		scram:       newMapEdit(base.Scram.byUser),
		tokens:      newMapEdit(base.Tokens.byID),
		producerIDs: base.ProducerIDs,
	}
}

// NewSnapshotDelta returns a delta for the records of a snapshot that replaces the base image. Call
// FinishSnapshot after the last record.
func NewSnapshotDelta(base *Image) *Delta {
	d := NewDelta(base)
	d.snapshot = true
	d.topicsEdit = newTopicsEdit(base.Topics, true)
	return d
}

// Base returns the image that the delta changes.
func (d *Delta) Base() *Image { return d.base }

// IsSnapshot reports whether the delta replaces its base by a snapshot.
func (d *Delta) IsSnapshot() bool { return d.snapshot }

// Transfers returns the leadership transfers that the records have announced. No image contains them.
func (d *Delta) Transfers() []records.LeaderTransfer { return d.transfers }

// FinishSnapshot is called after the last record of a snapshot. It marks everything as removed that is
// in the base image but not in the snapshot.
func (d *Delta) FinishSnapshot() error {
	d.brokers.removeUnseen()
	d.controllers.removeUnseen()
	d.values.removeUnseen()
	d.levels.removeUnseen()
	d.quotas.removeUnseen()
	d.acls.removeUnseen()
	d.scram.removeUnseen()
	d.tokens.removeUnseen()
	if !d.hasProducerIDs {
		d.producerIDs = ProducerIDs{}
	}
	return d.topicsEdit.finishSnapshot()
}

// Apply returns the next image. The delta must not be used for further records.
func (d *Delta) Apply(p Provenance) *Image {
	next := *d.base
	next.Provenance = p
	next.ProducerIDs = d.producerIDs
	next.Topics, d.topics = d.topicsEdit.apply()
	d.applyCluster(&next)
	d.applyConfigs(&next)
	if len(d.quotas.to) > 0 {
		next.ClientQuotas = &ClientQuotas{}
		next.ClientQuotas.byEntity, d.other.quotas = applyEdit(d.quotas, sameIf[*Quota](d.snapshot))
	}
	if len(d.acls.to) > 0 {
		next.ACLs = d.applyACLs()
	}
	if len(d.scram.to) > 0 {
		next.Scram = &Scram{}
		next.Scram.byUser, d.other.scram = applyEdit(d.scram, sameIf[*ScramCredential](d.snapshot))
	}
	if len(d.tokens.to) > 0 {
		next.Tokens = &Tokens{}
		next.Tokens.byID, d.other.tokens = applyEdit(d.tokens, sameIf[*Token](d.snapshot))
	}
	return &next
}

// sameIf returns a function that reports whether two values are equal. A delta for a snapshot needs
// this function to find the changes, because a snapshot repeats all values. For records of the log,
// sameIf returns nil: every record counts as a change, even if it repeats a value.
func sameIf[V any](snapshot bool) func(a, b V) bool {
	if !snapshot {
		return nil
	}
	return func(a, b V) bool { return reflect.DeepEqual(a, b) }
}

func (d *Delta) applyCluster(next *Image) {
	if len(d.brokers.to)+len(d.controllers.to) == 0 {
		return
	}
	cluster, delta := &Cluster{}, &ClusterDelta{}
	cluster.brokers, delta.Brokers = applyEdit(d.brokers, sameIf[*Broker](d.snapshot))
	cluster.controllers, delta.Controllers = applyEdit(d.controllers, sameIf[*Controller](d.snapshot))
	next.Cluster = cluster
	if len(delta.Brokers)+len(delta.Controllers) > 0 {
		d.cluster = delta
	}
}

func (d *Delta) applyConfigs(next *Image) {
	if len(d.values.to) > 0 {
		configs, delta := &Configs{}, &ConfigsDelta{}
		for _, k := range sortedKeys(d.values.to) {
			if s := d.values.to[k]; s.present && len(s.v) == 0 {
				d.values.remove(k)
			}
		}
		var same func(a, b map[string]string) bool
		if d.snapshot {
			same = maps.Equal[map[string]string, map[string]string]
		}
		configs.byResource, _ = applyEdit(d.values, same)
		for _, k := range sortedKeys(d.values.to) {
			old, _ := sortedmap.Read(d.base.Configs.byResource).Get(k)
			now, _ := sortedmap.Read(configs.byResource).Get(k)
			if old == nil && now == nil || d.snapshot && maps.Equal(old, now) {
				continue
			}
			delta.Changed = append(delta.Changed, ConfigChange{resourceOf(k), old, now})
		}
		next.Configs = configs
		if len(delta.Changed) > 0 {
			d.configs = delta
		}
	}
	if len(d.levels.to) > 0 {
		features, delta := &Features{Changed: next.Provenance.Last.Offset}, &FeaturesDelta{}
		features.levels, _ = applyEdit(d.levels, nil)
		for _, k := range sortedKeys(d.levels.to) {
			if old, now := d.base.Features.Level(k), features.Level(k); old != now {
				delta.Changed = append(delta.Changed, FeatureChange{k, old, now})
			}
		}
		next.Features = features
		if len(delta.Changed) > 0 {
			d.features = delta
		}
	}
}

// Replay applies one record. It ignores the boundaries of metadata transactions, and ZooKeeper migration.
// The caller must delay the records of a transaction until its end.
func (d *Delta) Replay(rec records.Record) error {
	switch r := rec.(type) {
	case *records.TopicRecord:
		return d.topicsEdit.create(r)
	case *records.PartitionRecord:
		return d.topicsEdit.partition(r)
	case *records.PartitionChangeRecord:
		return d.topicsEdit.change(r)
	case *records.RemoveTopicRecord:
		return d.removeTopic(r)
	case *records.ClearELRRecord:
		return d.topicsEdit.clearELR(r.TopicName)
	case *records.ConfigRecord:
		return d.replayConfig(r)
	case *records.FeatureLevelRecord:
		return d.replayFeature(r)
	case *records.ProducerIDsRecord:
		return d.replayProducerIDs(r)
	case *records.NoOpRecord:
		d.transfers = append(d.transfers, r.Transfers...)
		return nil
	case *records.BeginTransactionRecord, *records.EndTransactionRecord,
		*records.AbortTransactionRecord, *records.ZKMigrationStateRecord:
		return nil
	}
	if known, err := d.replayNode(rec); known {
		return err
	}
	return d.replaySecurity(rec)
}

func (d *Delta) replayNode(rec records.Record) (known bool, err error) {
	switch r := rec.(type) {
	case *records.RegisterBrokerRecord:
		return true, d.registerBroker(r)
	case *records.UnregisterBrokerRecord:
		return true, d.unregisterBroker(r)
	case *records.FenceBrokerRecord:
		return true, d.fence(r.ID, r.Epoch, true)
	case *records.UnfenceBrokerRecord:
		return true, d.fence(r.ID, r.Epoch, false)
	case *records.BrokerRegistrationChangeRecord:
		return true, d.changeRegistration(r)
	case *records.RegisterControllerRecord:
		return true, d.registerController(r)
	case *records.UnregisterControllerRecord:
		return true, d.unregisterController(r)
	}
	return false, nil
}

func (d *Delta) replaySecurity(rec records.Record) error {
	switch r := rec.(type) {
	case *records.ClientQuotaRecord:
		return d.replayQuota(r)
	case *records.AccessControlEntryRecord:
		return d.replayACL(r)
	case *records.RemoveAccessControlEntryRecord:
		return d.removeACL(r)
	case *records.UserScramCredentialRecord:
		return d.replayScram(r)
	case *records.RemoveUserScramCredentialRecord:
		return d.removeScram(r)
	case *records.DelegationTokenRecord:
		return d.replayToken(r)
	case *records.RemoveDelegationTokenRecord:
		return d.removeToken(r)
	}
	return replayErrorf("unknown record %T", rec)
}
