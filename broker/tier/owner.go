package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// An empty mount point or a mistyped prefix accepts uploads and deletions like the right store. So a broker first looks for its
// cluster's remote.Mark. A store without one gets it if it has segments that the catalog names, or if the cluster has never used another.

// storeFile, in a log directory, has the remote.OwnerName with which this broker has seen segments in a marked store.
const storeFile = privatefile.RemoteStore

const (
	minMarkPeriod, maxMarkPeriod = time.Second, 10 * time.Second
	// maxProbes is the number of segments that are looked for in a store without a mark.
	maxProbes = 16
)

var (
	errWrongStore = errors.New("this is not the store that the cluster has used")
	errTakenOver  = errors.New("another cluster has restored the topic")
)

// store is the remote store, and what this broker knows about its owner. mu guards the fields.
type store struct {
	*env
	metadata *metadata
	disks    *disks
	hasTasks func() bool // reports whether the broker has tiered replicas; is called with mu

	outcome        // has errWrongStore, or no error
	saved   string // the content of storeFile
	// recorded is the last owner that this process has set as gregor.remote.storage.owner, or was refused to.
	recorded string
	// needed is closed when this broker first leads a tiered partition.
	needed chan struct{}
	leads  bool
}

func newStore(e *env, md *metadata, d *disks, hasTasks func() bool) *store {
	return &store{env: e, metadata: md, disks: d, hasTasks: hasTasks,
		outcome: outcome{activity: &e.health.store}, needed: make(chan struct{})}
}

// owner returns the cluster's remote.OwnerName, or "" while there is no metadata topic.
func (st *store) owner() string {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.metadata.topic == nil {
		return ""
	}
	return remote.OwnerName(st.o.ClusterID, st.metadata.topic.ID)
}

// checkOwner must succeed before objects of a partition are written or deleted.
func (st *store) checkOwner(ctx context.Context, s *shard, p catalog.Partition) error {
	if err := st.check(ctx, true); err != nil {
		return err
	}
	st.mu.Lock()
	restored := s.catalog.Log(p.Key()).JustRestored()
	st.mu.Unlock()
	switch owner, err := st.o.Storage.TopicOwner(ctx, p.TopicID); {
	case err != nil || owner == st.owner():
		return err
	case restored:
		return st.o.Storage.TakeTopic(ctx, p.TopicID, st.owner())
	case owner != "":
		return fmt.Errorf("%w: the object %s names %q", errTakenOver, st.o.Storage.TopicOwnerKey(p.TopicID), owner)
	}
	return nil
}

// check returns errWrongStore if the cluster's segments are elsewhere. With `claim`, it marks the right store if necessary.
func (st *store) check(ctx context.Context, claim bool) error {
	owner := st.owner()
	if owner == "" {
		return errDropped
	}
	err := st.o.Storage.FindMark(ctx, owner)
	if errors.Is(err, objects.ErrNotFound) {
		err = st.checkUnmarked(ctx, owner, claim)
		if err == nil && claim {
			err = st.o.Storage.WriteMark(ctx, owner, st.newMark())
		} else if errors.Is(err, errWrongStore) {
			if st.o.Storage.FindMark(ctx, owner) == nil { // the first copy was made meanwhile
				err = nil
			}
		}
	}
	if err == nil || errors.Is(err, errWrongStore) {
		st.mu.Lock()
		st.report(err)
		st.mu.Unlock()
	}
	return err
}

// checkUnmarked judges a store by its segments. With `thorough`, it reads all shards if those of this broker have no segment.
func (st *store) checkUnmarked(ctx context.Context, owner string, thorough bool) error {
	probes := st.probes()
	if len(probes) == 0 && thorough {
		if err := st.metadata.readAll(ctx); err != nil {
			return err
		}
		probes = st.probes()
	}
	for _, seg := range probes {
		if has, err := st.o.Storage.Has(ctx, seg); has || err != nil {
			return err
		}
	}
	st.mu.Lock()
	used := len(probes) > 0 || st.saved == owner || st.o.Config().String(prop.GregorRemoteStorageOwner) == owner
	backup := !st.disks.own && st.disks.copied
	st.mu.Unlock()
	if !used && !backup {
		return nil
	}
	if !used { // a backup from before the first copy may lack the metadata topic, and then the owner's name has changed
		if has, err := st.o.Storage.HasMarkOf(ctx, st.o.ClusterID); has || err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: %s has neither its segments nor the object %s",
		errWrongStore, st.o.Storage, st.o.Storage.MarkKey(owner))
}

// probes returns some finished segments that the right store has.
func (st *store) probes() (out []*catalog.Segment) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, s := range st.metadata.shards {
		if s == nil || s.reached == 0 {
			continue
		}
		for _, l := range s.catalog.Logs() {
			beingRestored := l.Witnessed() == ids.NoOffset && st.o.Image().Topics.ByID(l.Partition.TopicID) == nil
			if beingRestored {
				continue
			}
			out = append(out, l.LastFinished(2)...)
			if len(out) >= maxProbes {
				return out
			}
		}
	}
	return out
}

func (st *store) markPeriod() time.Duration {
	return min(max(st.interval(), minMarkPeriod), maxMarkPeriod)
}

func (st *store) newMark() remote.Mark {
	return remote.Mark{Broker: st.o.Node, TimeMs: st.nowMs(), PeriodMs: st.markPeriod().Milliseconds()}
}

// needsMark is called by leaders. The store is marked before the first copy, so that each backup with tiered records can insist on
// the mark. The caller holds mu.
func (st *store) needsMark() {
	if !st.leads {
		st.leads = true
		close(st.needed)
	}
}

func (st *store) isUsed() bool {
	st.mu.Lock()
	leads := st.leads && st.hasTasks()
	st.mu.Unlock()
	return leads || len(st.probes()) > 0
}

// renewMarks shows gregor restore that the cluster runs. A broker writes only if no other one has since its last look, so
// usually one of them does. Failures are left to the jobs that need the store.
func (st *store) renewMarks() {
	var seen remote.Mark
	for pause, needed := minMarkPeriod, st.needed; ; {
		select {
		case <-needed:
			needed = nil
		case <-time.After(pause):
		case <-st.ctx.Done():
		}
		if st.ctx.Err() != nil {
			break
		}
		owner := st.owner()
		if owner == "" || !st.isUsed() {
			continue
		}
		pause = st.markPeriod()
		if st.check(st.ctx, true) != nil {
			continue
		}
		mark, err := st.o.Storage.ReadMark(st.ctx, owner)
		if err == nil && (mark == seen || mark.Broker == st.o.Node || seen == remote.Mark{}) {
			mark = st.newMark()
			_ = st.o.Storage.WriteMark(st.ctx, owner, mark)
		}
		seen = mark
		if len(st.probes()) > 0 {
			st.saveFile(owner)
			_ = st.recordOwner(st.ctx)
		}
	}
	if owner := st.owner(); st.o.Image().Cluster.Brokers() == 1 && st.isUsed() { // a restore then need not wait
		ctx, cancel := context.WithTimeout(context.Background(), minMarkPeriod)
		defer cancel()
		if st.o.Storage.FindMark(ctx, owner) == nil {
			_ = st.o.Storage.WriteMark(ctx, owner, remote.Mark{Broker: st.o.Node, TimeMs: st.nowMs()})
		}
	}
}

// recordOwner notes in the cluster's metadata that a marked store has segments. Brokers that have lost all their disks then still
// recognize a wrong store. A refusal is no error, because brokers need this permission for nothing else.
func (st *store) recordOwner(ctx context.Context) error {
	owner, key := st.owner(), prop.GregorRemoteStorageOwner
	st.mu.Lock()
	done := st.recorded == owner
	st.mu.Unlock()
	if done || st.o.Config().String(key) == owner {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: key.Name(), Op: kmsg.IncrementalAlterConfigOpSet, Value: &owner},
		},
	}}
	resp, err := st.o.Controller.Do(ctx, req)
	answer, _ := resp.(*kmsg.IncrementalAlterConfigsResponse)
	if err != nil || answer == nil || len(answer.Resources) != 1 {
		return fmt.Errorf("%w: %w", errController, cmp.Or(err, logread.ErrNoAnswer))
	}
	if err = kerr.ErrorForCode(answer.Resources[0].ErrorCode); kerr.IsRetriable(err) {
		return fmt.Errorf("%w: %w", errController, err)
	} else if err != nil {
		st.o.Logger.Warn("A broker that loses its disks cannot tell an empty bucket from this cluster's, "+
			"because the controller refuses to set "+key.Name()+": set it for all brokers with gregor config",
			zap.String("value", owner), zap.Error(err))
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	st.recorded = owner
	return nil
}

func (st *store) loadFile() {
	for _, dir := range st.o.Dirs() {
		if text, err := vfs.ReadFile(st.o.FS, filepath.Join(dir, storeFile), 4<<10); err == nil {
			st.mu.Lock()
			st.saved = string(text)
			st.mu.Unlock()
			return
		}
	}
}

// saveFile lets a later process recognize a wrong store although all segments have expired, or their records are lost.
func (st *store) saveFile(owner string) {
	dirs := st.o.Dirs()
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.saved == owner || len(dirs) == 0 {
		return
	}
	st.saved = owner
	st.spawn(func() { // the marks must not wait for a disk
		if err := partlog.ReplaceFile(st.o.FS, filepath.Join(dirs[0], storeFile), []byte(owner)); err != nil {
			st.o.Logger.Warn("After a restart, the broker can identify the remote store only by its segments",
				zap.Error(err))
		}
	})
}
