package records

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	queues "github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/web"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// queueOf returns the queue of a dead letter, and "" for other records.
func queueOf(record *batch.Record) (queue string) {
	for _, h := range record.Headers {
		if string(h.Key) == jobformat.GroupHeader {
			queue = string(h.Value)
		}
	}
	return queue
}

// letterOf returns a dead letter without its job, and nil for other records.
func letterOf(record *batch.Record, partition int32) *kgo.Record {
	if queueOf(record) == "" {
		return nil
	}
	letter := &kgo.Record{Partition: partition, Offset: int64(record.Offset), Timestamp: time.UnixMilli(record.Timestamp)}
	for _, h := range record.Headers[max(0, len(record.Headers)-shownHeaders):] {
		if bytes.HasPrefix(h.Key, []byte(jobformat.LetterHeaders)) && len(h.Key)+len(h.Value) <= shownPartBytes {
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: string(h.Key), Value: bytes.Clone(h.Value)})
		}
	}
	return letter
}

// maxQueuesPerPage limits the requests for a page, because any writer can name queues in headers.
const maxQueuesPerPage = 20

// sentLetters has the state of each queue whose letters a page shows. The state is nil if it is not known.
type sentLetters map[string]*queues.Targets

// has reports whether a result of letterOf was redriven.
func (s sentLetters) has(r *web.Request, letter *kgo.Record, in ids.TopicID) bool {
	if letter == nil {
		return false
	}
	i := slices.IndexFunc(letter.Headers, func(h kgo.RecordHeader) bool { return h.Key == jobformat.GroupHeader })
	if i < 0 {
		return false
	}
	queue := string(letter.Headers[i].Value)
	if _, isAsked := s[queue]; !isAsked && len(s) < maxQueuesPerPage {
		s[queue] = nil
		if len(r.PermittedQueues(kmsg.ACLOperationDescribe, []string{queue})) > 0 {
			s[queue], _ = queues.AskTargets(r.Context(), r.Client, queue) // the records are shown without their marks
		}
	}
	return s[queue] != nil && s[queue].IsSent(r.Context(), letter, in)
}

// planRedrive sends one dead letter back. Any writer can forge headers, so the queue's own settings name the topics.
func (p *pages) planRedrive(r *web.Request) (plan web.Plan, _ error) {
	err := p.withRecord(r, func(rd *reader, record *batch.Record) error {
		queue := queueOf(record)
		if queue == "" {
			return web.Invalid("This record is no dead letter.")
		}
		command := web.Gregor("share redrive", queue).Flag("letter", web.ID(rd.partition)+":"+web.ID(int64(record.Offset)))
		results, err := web.Ask[queues.Redriven](r, command.Switch("dry-run", true))
		switch {
		case len(results) == 1 && results[0].DeadLetterTopic != rd.topic:
			return web.Invalid("The dead-letter topic of the queue %s is %s. Use 'gregor share redrive --dead-letter-topic %s'.", queue, results[0].DeadLetterTopic, rd.topic)
		case len(results) == 1 && len(results[0].Partitions) == 0:
			return web.Invalid("The headers of this letter name no job.")
		case err != nil || len(results) != 1:
			return cmp.Or(err, errors.New("gregor share redrive has printed no result"))
		case results[0].SentBefore > 0:
			return web.Invalid("This letter was sent back already.")
		case results[0].Duplicates > 0:
			return web.Invalid("An earlier letter is about the same job. Send that one back.")
		case results[0].Sent == 0:
			return web.Invalid("The headers of this letter name no job.")
		}
		preview := redrivePreview(results[0], contentOf(rd.readable.Key, shownPartBytes), contentOf(rd.readable.Value, shownPartBytes))
		plan = web.Plan{Preview: preview, Commands: []web.Command{command.Switch("execute", results[0].Copies > 0)}, Button: "Send back", Next: web.URL("/queue", "name", queue)}
		return nil
	})
	return plan, err
}
