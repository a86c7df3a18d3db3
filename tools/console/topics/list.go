package topics

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/console/parts"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// row is a topic with its totals, which are -1 if they are not known.
type row struct {
	*topic.Topic
	bytes   int64 // of all replicas
	records int64
}

var orders = web.Orders[row]{
	"name":       func(a, b row) int { return cmp.Compare(a.Topic.Topic, b.Topic.Topic) },
	"partitions": func(a, b row) int { return cmp.Compare(len(a.Partitions), len(b.Partitions)) },
	"replicas":   func(a, b row) int { return cmp.Compare(a.Replicas, b.Replicas) },
	"size":       func(a, b row) int { return cmp.Compare(a.bytes, b.bytes) },
	"state": func(a, b row) int {
		return cmp.Or(cmp.Compare(b.Leaderless, a.Leaderless), cmp.Compare(b.UnderReplicated, a.UnderReplicated))
	},
}

func listPage(r *web.Request) (web.View, error) {
	var dirs []logdir.Dir
	var dirsErr error
	var asking sync.WaitGroup
	asking.Go(func() { dirs, dirsErr = parts.TopicSizes(r, nil) })
	found, list, err := topic.Read(r.Context(), r.Client, nil)
	if asking.Wait(); found == nil {
		return web.View{}, web.Explained(r, "topic list", err)
	}
	var own, internal []row
	for i, t := range topic.WithSizes(list, dirs) {
		size := t.Bytes
		if t.IsPartial {
			size = -1
		}
		if t.Internal {
			internal = append(internal, row{&list[i], size, -1})
		} else {
			own = append(own, row{&list[i], size, -1})
		}
	}
	rows, paging := web.List(r, slices.Concat(own, internal), func(t row) string { return t.Topic.Topic }, orders)
	var names []string
	for _, t := range rows {
		names = append(names, t.Topic.Topic)
	}
	var marks map[string]closedMark
	asking.Go(func() { marks = closedMarks(r, names...) })
	err = web.Explained(r, "topic list", errors.Join(err, dirsErr, addRecords(r, found, rows)))
	asking.Wait()
	return web.View{Title: web.Topics.Text, Body: topicList(r, rows, marks, paging, err)}, nil
}

// stateOf returns the tone and the text of a topic.
func stateOf(t *topic.Topic, s *health.State) (web.Tone, string) {
	unreachable, stale := 0, false
	for _, p := range t.Partitions {
		if stale = stale || s.IsStale(p.InSync...); s.IsSilent(p.Leader) {
			unreachable++
		}
	}
	switch {
	case unreachable > 0:
		return web.Bad, web.Number(unreachable+t.Leaderless) + " unreachable"
	case t.Leaderless > 0:
		return web.Bad, web.Number(t.Leaderless) + " without leader"
	case stale:
		return web.Warning, "Unknown"
	case t.UnderReplicated > 0:
		return web.Warning, web.Number(t.UnderReplicated) + " under-replicated"
	}
	return web.Good, "In sync"
}

// addRecords counts the offsets between the start and the end of each topic that has all its leaders.
func addRecords(r *web.Request, found admin.Topics, rows []row) error {
	limited, cancel := r.WithTimeout(parts.DetailTimeout)
	defer cancel()
	var all []ids.TopicPartition
	for _, t := range rows {
		all = append(all, found.Partitions(t.Topic.Topic)...)
	}
	var starts map[ids.TopicPartition]admin.Offset
	var asking sync.WaitGroup
	asking.Go(func() { starts = found.ListOffsets(limited.Context(), r.Client, all, admin.LogStart) })
	ends := found.ListOffsets(limited.Context(), r.Client, all, admin.LogEnd)
	asking.Wait()
	var errs []error
	for i, t := range rows {
		for j := range t.Partitions {
			p := &t.Partitions[j]
			tp := ids.TopicPartition{Topic: t.Topic.Topic, Partition: p.Partition}
			if p.Start, p.End = starts[tp].Offset, ends[tp].Offset; p.Leader >= 0 { // the row shows a missing leader
				errs = append(errs, admin.PartitionError(tp, cmp.Or(starts[tp].Err, ends[tp].Err)))
			}
		}
		rows[i].records = recordsOf(t.Partitions...)
	}
	return errors.Join(errs...)
}

// recordsOf returns the number of offsets in partitions, or -1 if it is not known for one of them.
func recordsOf(partitions ...topic.Partition) (n int64) {
	for _, p := range partitions {
		if p.Start < 0 || p.End < 0 {
			return -1
		}
		n += max(p.End-p.Start, 0)
	}
	return n
}
