package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/tools/admin/moves"
)

// DrainJob returns the job of gregor cluster drain, for at least one broker.
func DrainJob(brokers ...int32) moves.Job {
	job := moves.Job{Drain: slices.Compact(slices.Sorted(slices.Values(brokers)))}
	job.Check = func(_ context.Context, _ *moves.Session, v *moves.Survey, _ func(string, ...any)) error {
		for _, id := range job.Drain {
			if _, registered := v.Racks[id]; !registered && replicasOn(v.State, id).all == 0 {
				return fmt.Errorf("broker %d is not registered and has no replicas ('gregor cluster brokers' shows the brokers)", id)
			}
		}
		return nil
	}
	return job
}
