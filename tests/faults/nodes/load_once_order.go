package nodes

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// onceOrder is the order of the share group with transactions. Half of the seeds have one.
type onceOrder struct {
	scope, perKey string // the group's settings
	shape         func(*kgo.Record)
	jobs          map[history.Value]orderedJob
}

type orderedJob struct {
	key    string // with its partition
	offset int64
}

func newOnceOrder(r *run) onceOrder {
	rnd := random(r.seed, "order of once")
	if rnd.IntN(2) == 0 {
		return onceOrder{scope: "none", perKey: "1"}
	}
	return onceOrder{"key", []string{"1", "10"}[rnd.IntN(2)], func(job *kgo.Record) { job.Key = []byte{byte(1 + rnd.IntN(200))} }, map[history.Value]orderedJob{}}
}

func (o *onceOrder) note(job *kgo.Record) {
	if o.jobs != nil {
		o.jobs[load.Seen(job).Value] = orderedJob{fmt.Sprint(job.Key, " of partition ", job.Partition), job.Offset}
	}
}

// check returns an error unless the committed results of each key are in the order of their jobs.
func (o *onceOrder) check(results []history.Value) error {
	last := map[string]int64{}
	for _, result := range results {
		job := o.jobs[result]
		if job.offset < last[job.key] {
			return fmt.Errorf("key %s has the result of offset %d after that of offset %d", job.key, job.offset, last[job.key])
		}
		last[job.key] = job.offset
	}
	return nil
}
