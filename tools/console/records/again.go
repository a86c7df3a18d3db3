package records

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/console/parts"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// The actions on a record write to the record's own partition, because clients differ in the partition that they choose for a key.

// recordForm returns the form of an action whose address says all.
func recordForm(title string) func(*web.Request) (web.View, error) {
	return func(r *web.Request) (web.View, error) {
		if r.Site.HideRecords {
			return web.View{}, errHidden
		}
		return web.View{Title: title, Parents: belowRecords(r.PathValue("topic"))}, nil
	}
}

func (p *pages) recordAction(title string, tombstone bool) web.Action {
	plan := func(r *web.Request) (plan web.Plan, _ error) {
		err := p.withRecord(r, func(rd *reader, record *batch.Record) (err error) {
			plan, err = planCopy(r, rd, *record, tombstone)
			return err
		})
		plan.Button = title
		return plan, err
	}
	return web.Action{Form: recordForm(title), Plan: plan, Needs: mayProduce, HasRecord: true}
}

// planCopy returns the plan that writes a record again, or a tombstone for its key.
func planCopy(r *web.Request, rd *reader, record batch.Record, tombstone bool) (web.Plan, error) {
	if queueOf(&record) != "" {
		return web.Plan{}, web.Invalid("This is a dead letter, and no worker reads its topic. Send it back to its queue instead.")
	}
	if err := checkWritable(r, rd.metadata); err != nil {
		return web.Plan{}, err
	}
	size := int(rd.iterator.Size()) + 16*len(record.Headers) // an empty header is long in JSON
	if tombstone {
		record.Headers = slices.DeleteFunc(slices.Clone(record.Headers), func(h batch.Header) bool { return string(h.Key) != schemas.KeyHeader }) // readers of the key need it
		if record.Value = nil; len(record.Headers) == 0 {
			size = len(record.Key)
		}
	}
	switch {
	case tombstone && record.Key == nil:
		return web.Plan{}, web.Invalid("This record has no key.")
	case int64(size) > r.Site.RecordBytes():
		return web.Plan{}, web.Invalid("This record has more than %s. Pipe 'gregor consume -o json' into 'gregor produce --input json --keep-partitions'.", web.Bytes(r.Site.RecordBytes()))
	case slices.ContainsFunc(record.Headers, func(h batch.Header) bool { return !utf8.Valid(h.Key) }):
		return web.Plan{}, web.Invalid("The name of a header is not UTF-8, so the copy would differ. Send it with the program that wrote it.")
	}
	line := inputOf(&record)
	topic, id, partition, key := rd.topic, rd.metadata.TopicID, web.ID(rd.partition), contentOf(rd.readable.Key, shownPartBytes)
	preview := againPreview(partition, key, contentOf(rd.readable.Value, shownPartBytes), rd.transaction)
	if tombstone {
		preview = tombstonePreview(partition, key, keepsAllValues(r, topic))
	}
	command := web.Gregor("produce", topic).Flag("input", "json").Flag("partition", partition).Input(string(line), false)
	return web.Plan{Preview: preview, Next: web.URL(recordsURL(topic), "partition", partition), Check: parts.IsSameTopic(topic, ids.UUID(id).String()),
		Commands: []web.Command{command}}, tryProduce(r, command)
}

// inputOf returns a line for gregor produce --input json.
func inputOf(r *batch.Record) []byte {
	line := []byte("{")
	if len(r.Headers) > 0 {
		line = append(record.AppendHeaders(append(line, `"headers":`...), r.Headers), ',')
	}
	line = record.AppendContent(append(line, `"key":`...), r.Key)
	return append(record.AppendContent(append(line, `,"value":`...), r.Value), '}')
}

// keepsAllValues reports whether a topic is known not to be compacted.
func keepsAllValues(r *web.Request, topic string) bool {
	entries, _ := parts.Entries(r, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}) // a producer need not have this permission
	return slices.ContainsFunc(entries, func(e config.Entry) bool {
		return e.Key == "cleanup.policy" && e.Value != nil && !strings.Contains(*e.Value, "compact")
	})
}
