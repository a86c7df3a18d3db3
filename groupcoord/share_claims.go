package groupcoord

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Errors of a claim, besides those of the runtime.
var (
	// errClaimRefused tells the producer to abort. Java, librdkafka and franz-go do so after ILLEGAL_GENERATION in all
	// versions of TxnOffsetCommit. For Java, INVALID_RECORD_STATE and OFFSET_METADATA_TOO_LARGE are fatal.
	errClaimRefused = kerr.IllegalGeneration
	// errClaimUndecided tells the producer to send the request again, to the same coordinator.
	errClaimUndecided = kerr.CoordinatorLoadInProgress
)

// claimRequest accepts records of a share group in a transaction. It does not depend on how a client names the records.
type claimRequest struct {
	group     string
	producer  claims.Producer
	accepted  []claims.Accepted
	confirmed func() error // as in TxnOffsetCommit
	done      func(error)

	sh      *shard          // the shard that has the reservations
	entries []*claims.Entry // the reservations
}

// reserve begins the request. From now until the records are appended, no other transaction can claim the
// records, so the answers of the leaders stay true.
func (r *claimRequest) reserve(sh *shard) runtime.Outcome {
	var err error
	if slices.ContainsFunc(r.accepted, func(a claims.Accepted) bool { return !sh.hasShareState(a.Key) }) {
		err = errClaimRefused
	} else if err = r.checkTransaction(); err == nil {
		r.entries, err = sh.claims.Reserve(r.producer, r.accepted, rand.Int64)
	}
	if err != nil || len(r.entries) == 0 {
		o := runtime.Outcome{Done: func(_ int64, uncommitted error) { r.done(claimError(cmp.Or(uncommitted, err))) }}
		if again := sh.claims.Repeat(r.producer); err == nil && again != nil {
			// The request is repeated. It still needs an append, because a deposed coordinator may have missed a marker.
			o.Records, o.Producer = again, &batch.Producer{ID: r.producer.ID, Epoch: r.producer.Epoch}
		}
		return o
	}
	r.sh = sh
	all := newFanIn(len(r.entries), func(replies []claims.Reply) {
		sh.s.resume(r.group, func(now *shard, _ int64) runtime.Outcome { return r.open(now, replies) }, r.done)
	})
	for i, e := range r.entries {
		sh.s.share.Leaders(e.Request(claims.Hold), func(a claims.Reply) { all.set(i, a) })
	}
	return runtime.Outcome{}
}

// open appends the claims if all leaders hold the records.
func (r *claimRequest) open(sh *shard, replies []claims.Reply) runtime.Outcome {
	if sh != r.sh { // the shard was loaded again, without the reservations
		r.done(errClaimUndecided)
		return runtime.Outcome{}
	}
	err := r.checkTransaction()
	for i, a := range replies {
		if a.Status == claims.Refused || !r.entries[i].Follows(a.Claims) {
			err = errClaimRefused
		} else if err == nil && (a.Status != claims.Done || !r.entries[i].Reserved()) {
			err = errClaimUndecided
		}
	}
	if err != nil {
		r.cancel(err)
		return runtime.Outcome{}
	}
	records := make([]runtime.Record, len(r.entries))
	for i, e := range r.entries {
		records[i] = e.Record(replies[i].StateEpoch)
	}
	return runtime.Outcome{Records: records, Producer: &batch.Producer{ID: r.producer.ID, Epoch: r.producer.Epoch}, Done: func(_ int64, err error) {
		if r.entries[0].Reserved() { // the append has failed
			r.cancel(err)
		} else {
			r.done(err)
		}
	}}
}

func (r *claimRequest) checkTransaction() error {
	if r.confirmed == nil {
		return nil
	}
	return r.confirmed()
}

// cancel ends a request of which nothing was appended.
func (r *claimRequest) cancel(err error) {
	for _, e := range r.entries {
		r.sh.claims.Cancel(e)
		r.sh.release(e)
	}
	r.done(claimError(err))
}

// claimError returns the error for the producer.
func claimError(err error) error {
	switch {
	case errors.Is(err, claims.ErrTaken), errors.Is(err, runtime.ErrTooLarge):
		return errClaimRefused
	case errors.Is(err, claims.ErrPending):
		return errClaimUndecided
	}
	return err
}

// hasShareState reports whether the topic exists, and the group has a state for the partition.
func (sh *shard) hasShareState(k deliverystate.Key) bool {
	g := sh.share.Get(k.Group)
	_, exists := sh.s.topics.NameOf(k.TopicID)
	return exists && g != nil && g.HasState(ids.TopicIDPartition{Topic: k.TopicID, Partition: k.Partition})
}

// keepsShareState is hasShareState, but also holds while the topic is deleted and can return.
func (sh *shard) keepsShareState(k deliverystate.Key) bool {
	g := sh.share.Get(k.Group)
	return sh.hasShareState(k) || sh.keptPartitions(k.TopicID) > 0 && g != nil && g.HasState(ids.TopicIDPartition{Topic: k.TopicID, Partition: k.Partition})
}

func (sh *shard) keptPartitions(id ids.TopicID) int32 {
	if sh.s.share.Partitions == nil {
		return 0
	}
	return sh.s.share.Partitions(id)
}

// ListClaims answers a leader's request of the kind claims.List.
func (s *Service) ListClaims(k deliverystate.Key, done func(claims.Reply)) {
	readGroup(s, k.Group,
		func(sh *shard) claims.Reply { return claims.Reply{Status: claims.Done, Claims: sh.claims.List(k)} },
		func(error) claims.Reply { return claims.Reply{} }, done)
}
