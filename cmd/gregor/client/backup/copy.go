package backup

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/tiered"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// A partition fills one buffer while its previous one is uploaded. The buffers bound the memory for records.
	parallelCopies, buffers = 6, 8
	segmentBytes            = 16 << 20
	fetchBytes              = 1 << 20
	// progressInterval is the work that a killed run can lose.
	progressInterval = 10 * time.Second
)

func (j *job) waitLimit() time.Duration { return j.waits.Next(j.wait) }

// plan reads the ends of all logs before any is copied, so that they are close in time.
func (j *job) plan(ctx context.Context) (copies []*partitionCopy) {
	for _, t := range j.run.Topics {
		if j.results[t.Name].Result == skipped {
			continue
		}
		if old := j.resumed.Topic(t.Name); old != nil && old.ID == t.ID {
			copy(t.Partitions, old.Partitions)
		} else if old != nil {
			j.notice("%s is another topic than in the last run. Earlier runs still have the former one.", t.Name)
		}
		leaders := &admin.Leaders{Client: j.cl, Topic: t.Name, ID: t.ID}
		for i := range t.Partitions {
			t.Partitions[i].Lacks = ""
			copies = append(copies, &partitionCopy{job: j, topic: t, key: t.Key(i), leaders: leaders, stored: &t.Partitions[i]})
		}
		for i, o := range t.Offsets {
			p := copies[len(copies)-len(t.Partitions)+int(o.Partition)]
			p.committed = append(p.committed, &t.Offsets[i])
		}
	}
	tiered.InParallel(len(copies), func(i int) {
		p := copies[i]
		var err error
		p.start, p.end, err = p.leaders.Range(ctx, p.key.Partition, j.waitLimit())
		p.fail(err)
	})
	copies = slices.DeleteFunc(copies, func(p *partitionCopy) bool { return p.stored.Lacks != "" })
	for _, p := range copies {
		j.results[p.key.Topic].NewOffsets += max(p.end-max(p.start, p.stored.End), 0)
	}
	return copies
}

// copyAll copies the partitions, and then writes the run. If it cannot, it saves its progress.
func (j *job) copyAll(outer context.Context, copies []*partitionCopy) error {
	if err := j.saveProgress(outer); err != nil { // shows at once that the store cannot be written
		return err
	}
	dialer, err := j.Dialer()
	if err != nil {
		return err
	}
	ctx, abort := context.WithCancelCause(outer)
	defer abort(nil)
	j.abort, j.free = abort, make(chan []byte, buffers)
	for range buffers {
		j.free <- nil
	}
	if i := slices.IndexFunc(copies, func(p *partitionCopy) bool { return p.key.Topic == ids.SchemasTopic }); i >= 0 {
		// The schemas are last, and get a new end, so that the run has the schema of every record.
		schemas := copies[i]
		j.copyInParallel(ctx, dialer, slices.Concat(copies[:i], copies[i+1:]))
		copies = nil
		if schemas.start, schemas.end, err = schemas.leaders.Range(ctx, schemas.key.Partition, j.waitLimit()); err == nil {
			copies = append(copies, schemas)
		}
		schemas.fail(err)
	}
	j.copyInParallel(ctx, dialer, copies)
	if ctx.Err() != nil {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), progressInterval)
		defer cancel()
		_ = j.saveProgress(last) // without it, the next run only copies more
		return context.Cause(ctx)
	}
	j.run.Topics = slices.DeleteFunc(j.run.Topics, func(t *Topic) bool { return j.results[t.Name].Result == deleted })
	return j.store.write(ctx, runsKey+j.run.Name+runSuffix, j.run)
}

func (j *job) copyInParallel(ctx context.Context, dialer *conn.Dialer, copies []*partitionCopy) {
	var next atomic.Int64
	ended, tick := make(chan struct{}), time.NewTicker(progressInterval)
	defer tick.Stop()
	for range parallelCopies {
		go func() {
			via := &connections{j.cl, dialer, map[int32]*conn.Exchange{}}
			for i := int(next.Add(1)); i <= len(copies) && ctx.Err() == nil; i = int(next.Add(1)) {
				copies[i-1].fail(copies[i-1].copy(ctx, via))
			}
			via.close()
			ended <- struct{}{}
		}()
	}
	for running := parallelCopies; running > 0; {
		select {
		case <-ended:
			running--
		case <-tick.C:
			if err := j.saveProgress(ctx); err != nil {
				j.abort(err)
			}
		}
	}
}

func (j *job) saveProgress(ctx context.Context) error {
	progress := &Run{Format: format, Name: j.run.Name}
	j.mu.Lock()
	for _, t := range j.run.Topics {
		progress.Topics = append(progress.Topics, &Topic{Name: t.Name, ID: t.ID, Partitions: slices.Clone(t.Partitions)})
	}
	j.mu.Unlock()
	return j.store.write(ctx, progressKey, progress)
}
