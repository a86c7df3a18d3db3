package mirror

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// queueLettersAge is the time after which a cluster is asked again which topics a queue reads.
const queueLettersAge = 10 * time.Second

// QueueLetters has the default dead-letter topics of the queues that read a chosen topic. No pattern of a team matches
// their names, and without them the failed jobs would be lost. The zero value is ready, and safe for concurrent use.
type QueueLetters struct {
	chosen  sync.Map // the names as keys; a topic stays chosen
	askedAt sync.Map // the time.Time of each queueIn
}

type queueIn struct {
	cluster *kgo.Client
	group   string
}

func (q *QueueLetters) has(topic string) bool {
	_, isChosen := q.chosen.Load(topic)
	return isChosen
}

// findQueueLetters updates AddsQueueLetters with the queues of one cluster. A coordinator that fails is asked again next
// time, so that it stops no other topic.
func (s Selection) findQueueLetters(ctx context.Context, cl *kgo.Client, topics admin.Topics) {
	if s.AddsQueueLetters == nil {
		return
	}
	letters := map[string]string{}
	var groups []string
	for name := range topics {
		group := extensions.GroupOfLetterTopic(name)
		at, wasAsked := s.AddsQueueLetters.askedAt.Load(queueIn{cl, group})
		if group != "" && !s.Has(name) && (!wasAsked || time.Since(at.(time.Time)) > queueLettersAge) {
			letters[group], groups = name, append(groups, group)
		}
	}
	if len(groups) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	for group, offsets := range share.AskOffsets(ctx, cl, groups...) {
		if slices.ContainsFunc(offsets.Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool { return s.Has(t.Topic) }) {
			s.AddsQueueLetters.chosen.Store(letters[group], true)
		}
		if len(offsets.Topics) > 0 { // a new queue gets its offsets after its dead-letter topic
			s.AddsQueueLetters.askedAt.Store(queueIn{cl, group}, time.Now())
		}
	}
}
