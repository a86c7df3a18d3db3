package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// Aborted is a result of gregor txn abort. Its JSON names must not change, because scripts use them.
type Aborted struct {
	ID           string           `json:"transactionalId"` // empty for a hanging transaction that no coordinator knows
	ProducerID   int64            `json:"producerId"`
	Aborted      bool             `json:"aborted"` // false if no transaction was open
	Fenced       bool             `json:"fenced"`
	State        string           `json:"state,omitempty"`        // of an id that was left unchanged
	Hanging      string           `json:"hanging,omitempty"`      // the partition, if the transaction was hanging
	DryRun       bool             `json:"dryRun,omitempty"`       // the transaction is open, and would be aborted
	Consequences consequence.List `json:"consequences,omitempty"` // only in a dry run
}

// describeAbort returns the consequences of an abort. The basis tells a producer's transactions apart.
func describeAbort(subject, where, more string, basis int64) consequence.List {
	return consequence.List{{Kind: consequence.Deletes, Subject: subject, Of: "records", Count: consequence.Unknown, IsFinal: true, Basis: fmt.Sprint(basis),
		Text: fmt.Sprintf("Consumers with read_committed never get the transaction's records in %s. %s This cannot be undone.", where, more)}}
}

// AbortIDs first checks that the transactional ids exist, because aborting an unknown id would create it.
// startedMs is 0 if any transaction may be aborted.
func AbortIDs(ctx context.Context, cl *kgo.Client, names []string, startedMs int64, dryRun bool) (out []Aborted, _ error) {
	known, err := describeIDs(ctx, cl, names, false)
	all := []error{err}
	slices.SortFunc(known, compareTransactions)
	// The search comes first, because fencing may give the transactional id another producer id.
	hanging := hangingProducers(ctx, cl, known)
	for _, t := range known {
		if startedMs != 0 { // the search may have taken seconds, and Kafka has no conditional abort
			if err := CheckOngoing(ctx, cl, t.ID, startedMs); err != nil {
				return nil, err
			}
		}
		if t.State != "Ongoing" { // in the states Prepare…, the end is already decided
			out = append(out, Aborted{ID: t.ID, ProducerID: t.ProducerID, State: t.State})
		} else if dryRun {
			list := describeAbort(t.ID, human.Count(len(t.Partitions), "partition", "partitions"), "Its producer is fenced, and must be restarted.", t.StartedMs)
			out = append(out, Aborted{ID: t.ID, ProducerID: t.ProducerID, DryRun: true, Consequences: list})
		} else if aborted, err := Abort(ctx, cl, t.ID); err != nil {
			all = append(all, failed(t.ID, err))
			continue
		} else {
			out = append(out, Aborted{ID: t.ID, ProducerID: t.ProducerID, Aborted: aborted, Fenced: true})
		}
		if hanging[t.ProducerID] {
			all = append(all, failed(t.ID, fmt.Errorf("an earlier transaction still hangs; end it with 'gregor txn abort --hanging %d'", t.ProducerID)))
		}
	}
	return out, errors.Join(all...)
}

// hangingProducers returns the producers with a hanging transaction. Errors only cost a hint, so they are ignored.
func hangingProducers(ctx context.Context, cl *kgo.Client, known []Transaction) map[int64]bool {
	out := map[int64]bool{}
	if len(known) > 0 {
		ctx, cancel := context.WithTimeout(ctx, hintLimit)
		defer cancel()
		found, _ := FindHanging(ctx, cl, nil, Leaders)
		for _, h := range found {
			out[h.ProducerID] = true
		}
	}
	return out
}

// hintLimit is the longest time by which a broker that does not answer delays an abort.
const hintLimit = 10 * time.Second

// AbortProducers aborts the hanging transactions of producers, and fences nobody.
func AbortProducers(ctx context.Context, cl *kgo.Client, producers []int64, dryRun bool) (out []Aborted, _ error) {
	if len(producers) == 0 {
		return nil, nil
	}
	hanging, unsearched := FindCertain(ctx, cl, time.Now())
	all := []error{unsearched}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(producers))) {
		found := false
		for _, h := range hanging {
			if h.ProducerID != id {
				continue
			}
			found = true
			if dryRun {
				where := h.TopicPartition.String()
				list := describeAbort(fmt.Sprint("producer ", id, " in ", where), where, "That holds even if it was committed in other partitions.", int64(h.StartOffset))
				out = append(out, Aborted{ID: h.ID, ProducerID: id, Hanging: where, DryRun: true, Consequences: list})
			} else if err := AbortHanging(ctx, cl, h); err != nil {
				all = append(all, fmt.Errorf("producer %d: %w", id, admin.PartitionError(h.TopicPartition, err)))
			} else {
				out = append(out, Aborted{ID: h.ID, ProducerID: id, Aborted: true, Hanging: h.TopicPartition.String()})
			}
		}
		if !found {
			all = append(all, fmt.Errorf("producer %d: no hanging transaction was found; 'gregor txn list' shows those in topics that the user may read", id))
		}
	}
	return out, errors.Join(all...)
}
