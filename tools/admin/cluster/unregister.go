package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

// CheckRegistered returns an error unless a broker is registered.
func CheckRegistered(ctx context.Context, cl *kgo.Client, id int32) error {
	brokers, err := Brokers(ctx, cl)
	if slices.ContainsFunc(brokers, func(b Broker) bool { return b.ID == id }) {
		return nil
	}
	return cmp.Or(err, errors.New("it is not registered ('gregor cluster brokers' shows the brokers)"))
}

// CheckRemovable returns an error if a broker runs or has replicas.
func CheckRemovable(ctx context.Context, cl *kgo.Client, id int32) error {
	s, err := moves.Open(ctx, cl)
	if err != nil {
		return err
	}
	var refusal error
	err = s.Retry(ctx, moves.BriefRetry, func() error {
		state, err := moves.ReadTopics(ctx, s, nil)
		if err == nil {
			err = state.Err()
		}
		if err != nil {
			return fmt.Errorf("its replicas are not known, and --force would remove it nevertheless: %w", err)
		}
		if has := replicasOn(state, id); has.leaderless > 0 && !state.IsLive(id) {
			refusal = fmt.Errorf("it has %v. %s no leader, and this broker may have records that the others do not have. Start it; if it is lost, add --force, so that no election waits for it",
				has, human.Count(has.leaderless, "partition has", "partitions have"))
		} else if has.all > 0 {
			stop := ""
			if state.IsLive(id) {
				stop = " and stop it"
			}
			refusal = fmt.Errorf("it has %v. First run 'gregor cluster drain %d --execute'%s, or add --force", has, id, stop)
		} else if state.IsLive(id) { // retried, because the cluster may not yet know that it was just stopped
			return fmt.Errorf("it is running. Stop it after 'gregor cluster drain %d --execute', or add --force", id)
		}
		return nil
	})
	return errors.Join(refusal, err)
}

// PreviewForcedRemoval returns the consequences of unregistering a broker without CheckRemovable.
func PreviewForcedRemoval(ctx context.Context, cl *kgo.Client, id int32) (consequence.List, error) {
	if err := CheckRegistered(ctx, cl, id); err != nil {
		return nil, err
	}
	c := consequence.Consequence{Kind: consequence.Deletes, Subject: fmt.Sprint(id), Of: "partitions", Count: consequence.Unknown,
		IsUpperBound: true, IsFinal: true, Text: fmt.Sprintf("The replicas of broker %d are not known.", id)}
	if state, err := moves.ReadTopics(ctx, cl, nil); err == nil && state.Err() == nil {
		has := replicasOn(state, id)
		c.Count = int64(has.only + has.leaderless)
		c.Text = fmt.Sprintf("Broker %d has %v, and %s no leader.", id, has, human.Count(has.leaderless, "of its partitions has", "of its partitions have"))
	}
	c.Text += " No election waits for it any more, so the records that only it has are lost."
	return consequence.List{c}, nil
}

// replicaCount counts all replicas of a broker, those that are known to be the only complete ones, and those without a leader.
type replicaCount struct{ all, only, leaderless int }

func (n replicaCount) String() string {
	text := human.Count(n.all, "replica", "replicas")
	if n.only > 0 {
		text += fmt.Sprintf(", and the only complete copy of %s", human.Count(n.only, "partition", "partitions"))
	}
	return text
}

func replicasOn(state *moves.State, id int32) (n replicaCount) {
	for _, p := range state.Partitions {
		if slices.Contains(p.Replicas, id) {
			if n.all++; len(p.Replicas) == 1 || slices.Equal(p.InSync, []int32{id}) {
				n.only++
			}
			if p.Leader < 0 {
				n.leaderless++
			}
		}
	}
	return n
}

// Unregistered is a node that was removed. Its JSON names must not change, because scripts use them.
type Unregistered struct {
	ID           int32            `json:"id"`
	Kind         string           `json:"kind"`                   // broker or controller
	Consequences consequence.List `json:"consequences,omitempty"` // only in a dry run
}
