package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// oldLeaderWait is short, because a partition without a leader delays the reports on all moved topics.
const oldLeaderWait = 2 * time.Second

var errNotSurveyed = errors.New("the source has the topic, but has not listed it")

// oldTopic contains the log starts and ends of a moved topic on the source. It is empty if the source has deleted the topic.
type oldTopic struct {
	starts, ends []int64
	err          error
}

// openPairs returns the destination's open topics, also those that the source does not list.
func (s *survey) openPairs() (list []*pair) {
	for _, name := range s.destination.names() {
		if t := s.destination.topics[name]; t.closedFor == "" && t.err == nil {
			list = append(list, cmp.Or(s.pairs[name], &pair{name: name, copy: t, role: orphaned}))
		}
	}
	return list
}

// readOldTopics returns a result for each topic, so that one partition without a leader does not hide the other topics.
func readOldTopics(ctx context.Context, source *kgo.Client, moved []*pair) map[string]*oldTopic {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	found := map[string]*oldTopic{}
	var listed []*siteTopic
	var unlisted []string
	for _, p := range moved {
		found[p.name] = &oldTopic{}
		switch p.role {
		case promoted:
			listed = append(listed, p.source)
		case orphaned:
			unlisted = append(unlisted, p.name)
		default:
			found[p.name].err = p.problem()
		}
	}
	if len(unlisted) > 0 { // a list also lacks the topics that the user may not describe
		answers, err := admin.FindTopics(ctx, source, unlisted...)
		for _, name := range unlisted {
			if answer := kerr.ErrorForCode(answers[name].ErrorCode); !isDeletedTopic(answer) {
				found[name].err = cmp.Or(err, answer, errNotSurveyed)
			}
		}
	}
	cursors, waits := cursorsOf(source, listed), &transfer.Waits{Full: oldLeaderWait}
	starts := transfer.List(ctx, source, cursors, waits, logread.Start)
	ends := transfer.List(ctx, source, cursors, waits, logread.End)
	for _, c := range cursors {
		old := found[c.Leaders.Topic]
		old.starts = append(old.starts, starts[c])
		old.ends = append(old.ends, ends[c])
		if c.Err != nil && old.err == nil {
			old.err = fmt.Errorf("partition %d: %w", c.Partition, c.Err)
		}
	}
	return found
}
