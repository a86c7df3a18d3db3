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
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// An empty mount point or a mistyped prefix accepts uploads and deletions like the right store. So a broker first looks for its
// cluster's remote.Mark. A store without one gets it if it has segments that the catalog names, or if the cluster has never used another.

// storeFile, in a log directory, has the remote.OwnerName with which this broker has seen segments in a marked store.
const storeFile = "gregor-remote-store"

const (
	minMarkPeriod, maxMarkPeriod = time.Second, 10 * time.Second
	// maxProbes is the number of segments that are looked for in a store without a mark.
	maxProbes = 16
)

var (
	errWrongStore = errors.New("this is not the store that the cluster has used")
	errTakenOver  = errors.New("another cluster has restored the topic")
)

// ownership is what this broker knows about its store.
type ownership struct {
	outcome        // has errWrongStore, or no error
	saved   string // the content of storeFile
	// recorded is the last owner that this process has set as gregor.remote.storage.owner, or was refused to.
	recorded string
	// needed is closed when this broker first leads a tiered partition.
	needed chan struct{}
	leads  bool
}

// owner returns the cluster's remote.OwnerName, or "" while there is no metadata topic.
func (m *Manager) owner() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.metadata.topic == nil {
		return ""
	}
	return remote.OwnerName(m.o.ClusterID, m.metadata.topic.ID)
}

// checkOwner must succeed before objects of a partition are written or deleted.
func (m *Manager) checkOwner(ctx context.Context, s *shard, p catalog.Partition) error {
	if err := m.checkStore(ctx, true); err != nil {
		return err
	}
	m.mu.Lock()
	restored := s.catalog.Log(p.Key()).JustRestored()
	m.mu.Unlock()
	switch owner, err := m.o.Storage.TopicOwner(ctx, p.TopicID); {
	case err != nil || owner == m.owner():
		return err
	case restored:
		return m.o.Storage.TakeTopic(ctx, p.TopicID, m.owner())
	case owner != "":
		return fmt.Errorf("%w: the object %s names %q", errTakenOver, m.o.Storage.TopicOwnerKey(p.TopicID), owner)
	}
	return nil
}

// checkStore returns errWrongStore if the cluster's segments are elsewhere. With `claim`, it marks the right store if necessary.
func (m *Manager) checkStore(ctx context.Context, claim bool) error {
	owner := m.owner()
	if owner == "" {
		return errDropped
	}
	err := m.o.Storage.FindMark(ctx, owner)
	if errors.Is(err, objects.ErrNotFound) {
		if err = m.checkUnmarked(ctx, owner, claim); err == nil && claim {
			err = m.o.Storage.WriteMark(ctx, owner, m.newMark())
		} else if errors.Is(err, errWrongStore) {
			if m.o.Storage.FindMark(ctx, owner) == nil { // the first copy was made meanwhile
				err = nil
			}
		}
	}
	if err == nil || errors.Is(err, errWrongStore) {
		m.mu.Lock()
		m.report(&m.store.outcome, err)
		m.mu.Unlock()
	}
	return err
}

// checkUnmarked judges a store by its segments. With `thorough`, it reads all shards if those of this broker have no segment.
func (m *Manager) checkUnmarked(ctx context.Context, owner string, thorough bool) error {
	probes := m.probes()
	if len(probes) == 0 && thorough {
		if err := m.readAllShards(ctx); err != nil {
			return err
		}
		probes = m.probes()
	}
	for _, seg := range probes {
		if has, err := m.o.Storage.Has(ctx, seg); has || err != nil {
			return err
		}
	}
	m.mu.Lock()
	used := len(probes) > 0 || m.store.saved == owner || m.o.Config().String(prop.GregorRemoteStorageOwner) == owner
	backup := !m.ownDisks && m.copiedDisks
	m.mu.Unlock()
	if !used && !backup {
		return nil
	}
	if !used { // a backup from before the first copy may lack the metadata topic, and then the owner's name has changed
		if has, err := m.o.Storage.HasMarkOf(ctx, m.o.ClusterID); has || err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: %s has neither its segments nor the object %s", errWrongStore, m.o.Storage, m.o.Storage.MarkKey(owner))
}

// probes returns some finished segments that the right store has.
func (m *Manager) probes() (out []*catalog.Segment) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.metadata.shards {
		if s == nil || s.reached == 0 {
			continue
		}
		for _, l := range s.catalog.Logs() {
			if l.Witnessed() == ids.NoOffset && m.o.Image().Topics.ByID(l.Partition.TopicID) == nil { // of a restore that has not ended
				continue
			}
			if out = append(out, l.LastFinished(2)...); len(out) >= maxProbes {
				return out
			}
		}
	}
	return out
}

func (m *Manager) readAllShards(ctx context.Context) error {
	barriers := map[*shard]int64{}
	m.mu.Lock()
	for i := range m.metadata.shards {
		s := m.shardAt(int32(i))
		barriers[s] = m.askBarrier(s)
	}
	m.mu.Unlock()
	for s, barrier := range barriers {
		if err := m.await(ctx, s, func() bool { return s.reached >= barrier }); err != nil {
			return err
		}
	}
	return nil
}

func (m *Manager) markPeriod() time.Duration {
	return min(max(m.interval(), minMarkPeriod), maxMarkPeriod)
}

func (m *Manager) newMark() remote.Mark {
	return remote.Mark{Broker: m.o.Node, TimeMs: m.nowMs(), PeriodMs: m.markPeriod().Milliseconds()}
}

// needsMark is called by leaders. The store is marked before the first copy, so that each backup with tiered records can insist on
// the mark. The caller holds mu.
func (m *Manager) needsMark() {
	if !m.store.leads {
		m.store.leads = true
		close(m.store.needed)
	}
}

func (m *Manager) usesStore() bool {
	m.mu.Lock()
	leads := m.store.leads && len(m.tasks) > 0
	m.mu.Unlock()
	return leads || len(m.probes()) > 0
}

// renewMarks shows gregor restore that the cluster runs. A broker writes only if no other one has since its last look, so
// usually one of them does. Failures are left to the jobs that need the store.
func (m *Manager) renewMarks() {
	var seen remote.Mark
	for pause, needed := minMarkPeriod, m.store.needed; ; {
		select {
		case <-needed:
			needed = nil
		case <-time.After(pause):
		case <-m.ctx.Done():
		}
		if m.ctx.Err() != nil {
			break
		}
		owner := m.owner()
		if owner == "" || !m.usesStore() {
			continue
		}
		pause = m.markPeriod()
		if m.checkStore(m.ctx, true) != nil {
			continue
		}
		mark, err := m.o.Storage.ReadMark(m.ctx, owner)
		if err == nil && (mark == seen || mark.Broker == m.o.Node || seen == remote.Mark{}) {
			mark = m.newMark()
			_ = m.o.Storage.WriteMark(m.ctx, owner, mark)
		}
		if seen = mark; len(m.probes()) > 0 {
			m.saveStoreFile(owner)
			_ = m.recordOwner(m.ctx)
		}
	}
	if owner := m.owner(); m.o.Image().Cluster.Brokers() == 1 && m.usesStore() { // a restore then need not wait
		ctx, cancel := context.WithTimeout(context.Background(), minMarkPeriod)
		defer cancel()
		if m.o.Storage.FindMark(ctx, owner) == nil {
			_ = m.o.Storage.WriteMark(ctx, owner, remote.Mark{Broker: m.o.Node, TimeMs: m.nowMs()})
		}
	}
}

// recordOwner notes in the cluster's metadata that a marked store has segments. Brokers that have lost all their disks then still
// recognize a wrong store. A refusal is no error, because the brokers of earlier releases needed no such permission.
func (m *Manager) recordOwner(ctx context.Context) error {
	owner, key := m.owner(), prop.GregorRemoteStorageOwner
	m.mu.Lock()
	done := m.store.recorded == owner
	m.mu.Unlock()
	if done || m.o.Config().String(key) == owner {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version, req.Resources = 1, []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key.Name(), Op: kmsg.IncrementalAlterConfigOpSet, Value: &owner}}}}
	resp, err := m.o.Controller.Do(ctx, req)
	answer, _ := resp.(*kmsg.IncrementalAlterConfigsResponse)
	if err != nil || answer == nil || len(answer.Resources) != 1 {
		return fmt.Errorf("%w: %w", errController, cmp.Or(err, logread.ErrNoAnswer))
	}
	if err = kerr.ErrorForCode(answer.Resources[0].ErrorCode); kerr.IsRetriable(err) {
		return fmt.Errorf("%w: %w", errController, err)
	} else if err != nil {
		m.o.Logger.Warn("Brokers that lose their disks will take an empty store for the right one, because the controller refuses to set "+key.Name()+
			": set it for all brokers with gregor config", zap.String("value", owner), zap.Error(err))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.store.recorded = owner
	return nil
}

func (m *Manager) loadStoreFile() {
	for _, dir := range m.o.Dirs() {
		if text, err := vfs.ReadFile(m.o.FS, filepath.Join(dir, storeFile), 4<<10); err == nil {
			m.mu.Lock()
			m.store.saved = string(text)
			m.mu.Unlock()
			return
		}
	}
}

// saveStoreFile lets a later process recognize a wrong store although all segments have expired, or their records are lost.
func (m *Manager) saveStoreFile(owner string) {
	dirs := m.o.Dirs()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.store.saved == owner || len(dirs) == 0 {
		return
	}
	m.store.saved = owner
	m.spawn(func() { // the marks must not wait for a disk
		if err := partlog.ReplaceFile(m.o.FS, filepath.Join(dirs[0], storeFile), []byte(owner)); err != nil {
			m.o.Logger.Warn("The next start recognizes the remote store only by its segments", zap.Error(err))
		}
	})
}
