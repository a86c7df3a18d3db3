package nodes

import (
	"context"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
	saved "github.com/gregorbroker/gregor/tools/transfer/archive"
)

const jobsTopic, resultsTopic = "backup-jobs", "backup-results"

// purgingApp writes a result for the jobs that it has read, and then deletes them, as Kafka Streams does.
type purgingApp struct {
	r *run

	mu      sync.Mutex
	results []appResult
}

// appResult is the record for the jobs from the previous result up to an end.
type appResult struct{ jobsEnd, offset int64 }

func startPurgingApp(r *run) (*purgingApp, error) {
	jobs, err := r.newStream(jobsTopic, 1)
	if err != nil {
		return nil, err
	}
	results, err := r.newStream(resultsTopic, 1)
	if err != nil {
		return nil, err
	}
	a := &purgingApp{r: r}
	jobs.newProducer("", load.AcksAll).produce(1)
	position := jobs.follow()
	r.write(func(ctx context.Context) { a.process(ctx, position, results.newProducer("", load.AcksAll)) })
	jobs.deleteRecords(100*time.Millisecond, a.processed)
	return a, nil
}

func (a *purgingApp) process(ctx context.Context, position func(int32) int64, p *producer) {
	p.connect()
	defer p.cl.Close()
	for ; ctx.Err() == nil; a.r.rest(ctx, tick) {
		end, answer := position(0), make(chan history.Send, 1)
		if end <= a.processed() {
			continue
		}
		p.send(0, func(s history.Send, _ error) { answer <- s })
		select {
		case s := <-answer:
			a.mu.Lock()
			if s.Outcome == history.OK {
				a.results = append(a.results, appResult{end, s.Offset})
			}
			a.mu.Unlock()
		case <-a.r.reading.Done():
		}
	}
}

func (a *purgingApp) processed() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.results) == 0 {
		return 0
	}
	return a.results[len(a.results)-1].jobsEnd
}

// check wants a complete run to have the result of every job that it lacks.
func (a *purgingApp) check(run *saved.Run) {
	jobs, results := run.Topic(jobsTopic).Partitions[0], run.Topic(resultsTopic).Partitions[0]
	a.mu.Lock()
	defer a.mu.Unlock()
	firstJob := int64(0)
	for _, result := range a.results {
		if firstJob < jobs.Start && result.offset >= results.End {
			a.r.violate("lost-result: run %s has neither job %d nor its result at offset %d", run.Name, firstJob, result.offset)
			return
		}
		firstJob = result.jobsEnd
	}
}
