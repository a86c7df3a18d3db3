package records

import (
	"cmp"
	"errors"

	"github.com/gregorbroker/gregor/protocol/batch"
	queues "github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// queueOf returns the queue of a dead letter, and "" for other records.
func queueOf(record *batch.Record) (queue string) {
	for _, h := range record.Headers {
		if string(h.Key) == queues.LetterGroupHeader {
			queue = string(h.Value)
		}
	}
	return queue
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
		plan = web.Plan{Preview: preview, Commands: []web.Command{command}, Button: "Send back", Next: web.URL("/queue", "name", queue)}
		return nil
	})
	return plan, err
}
