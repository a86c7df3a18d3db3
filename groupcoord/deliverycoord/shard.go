package deliverycoord

import (
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

// shard is the machine of one partition of __share_group_state. Its methods run on the
// shard's goroutine.
type shard struct {
	s            *Service
	partition    int32
	store        *deliverystate.Store
	prunedBefore ids.Offset // this shard has deleted the records before this offset; 0 = none yet
	nextPrune    int64      // ms
	nextCold     int64      // ms; when old snapshots are written again
	nextLetters  int64      // ms; when Options.LettersWait is called next
}

// letterInterval is the time between two calls of Options.LettersWait for a shard, in ms.
const letterInterval = 2000

func newShard(s *Service, partition int32) *shard {
	return &shard{s: s, partition: partition, store: deliverystate.NewStore(s.o.Config.UpdatesPerSnapshot)}
}

// Replay implements runtime.Machine.
func (sh *shard) Replay(e runtime.Entry, _ bool) error {
	return sh.store.Replay(e.Offset, e.Key, e.Value)
}

// EndTransaction implements runtime.Machine: this log has no transactions.
func (sh *shard) EndTransaction(int64, bool) {}

// Loaded implements runtime.Machine. It deletes the states of topics that were deleted while the
// partition had no leader, and adds missing epochs.
func (sh *shard) Loaded(now int64) runtime.Outcome {
	sh.nextPrune, sh.nextCold = now+sh.s.o.Config.PruneInterval, now+sh.s.o.Config.ColdInterval
	out := sh.deleteTopics()
	out.Records = append(sh.store.AddEpochs(sh.s.o.LeaderEpoch, now), out.Records...)
	return out
}

func (sh *shard) deleteTopics() runtime.Outcome {
	records := sh.store.DeleteTopics(func(id ids.TopicID) bool { return sh.s.o.TopicPartitions(id) > 0 })
	return runtime.Outcome{Records: records, Split: true}
}

// Deadline implements runtime.Machine. There is a deadline only while the log has redundant records, or dead
// letters wait.
func (sh *shard) Deadline() (int64, bool) {
	at, ok := sh.nextCleanup()
	if sh.hasLetters() && (!ok || sh.nextLetters < at) {
		return sh.nextLetters, true
	}
	return at, ok
}

func (sh *shard) hasLetters() bool { return sh.s.o.LettersWait != nil && sh.store.MayHaveArchiving() }

func (sh *shard) nextCleanup() (int64, bool) {
	prune, cold := sh.store.RedundantBefore() > sh.prunedBefore, sh.store.HoldsRedundant()
	switch {
	case prune && cold:
		return min(sh.nextPrune, sh.nextCold), true
	case prune:
		return sh.nextPrune, true
	}
	return sh.nextCold, cold
}

// Expire implements runtime.Machine.
func (sh *shard) Expire(now int64) runtime.Outcome {
	if now >= sh.nextLetters && sh.hasLetters() {
		sh.nextLetters = now + letterInterval
		sh.s.o.LettersWait(sh.store.Archiving())
		return runtime.Outcome{}
	}
	if now >= sh.nextCold && sh.store.HoldsRedundant() {
		sh.nextCold = now + sh.s.o.Config.ColdInterval
		return runtime.Outcome{Records: sh.store.SnapshotOld(now-sh.s.o.Config.ColdInterval, now), Split: true}
	}
	sh.nextPrune = now + sh.s.o.Config.PruneInterval
	before := sh.store.RedundantBefore()
	return runtime.Outcome{Done: func(_ int64, err error) {
		if err == nil {
			sh.prune(before)
		}
	}}
}

// prune deletes the records before an offset. The caller must ensure that newer records have made them
// redundant, and that these newer records are committed.
func (sh *shard) prune(before ids.Offset) {
	if err := sh.s.o.Log.DeleteRecords(sh.partition, before); err != nil {
		sh.s.o.Logger.Warn("could not delete old records of share state, trying again later", zap.Int32("partition", sh.partition), zap.Error(err))
		return
	}
	sh.prunedBefore = before
}

// ShiftDeadlines implements runtime.Machine.
func (sh *shard) ShiftDeadlines(ms int64) {
	sh.nextPrune += ms
	sh.nextCold += ms
	sh.nextLetters += ms
}

// Unloaded implements runtime.Machine.
func (sh *shard) Unloaded() {}
