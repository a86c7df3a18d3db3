package records

import (
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// newRecord is the input of the form.
type newRecord struct {
	Key, Value *string
	Headers    []newHeader
	schemas    []schema.Version
}

// inputLine is the input of gregor produce --input json.
type inputLine struct {
	Key     any         `json:"key,omitempty"`
	Value   any         `json:"value"`
	Headers []newHeader `json:"headers,omitempty"`
}

type newHeader struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

func produceForm(r *web.Request) (web.View, error) {
	topic := r.PathValue("topic")
	t, err := findTopic(r, "produce", topic, allPartitions)
	if err == nil {
		err = checkWritable(r, t)
	}
	if err != nil {
		return web.View{}, err
	}
	parents := []web.Link{web.Topics, {Text: topic, URL: web.TopicURL(topic)}}
	if !r.Site.HideRecords {
		parents = append(parents, web.Link{Text: "Records", URL: recordsURL(topic)})
	}
	return web.View{Title: "Produce a record", Parents: parents, Body: produceFields(r, len(t.Partitions), suggestSubjects(r, topic))}, nil
}

func planProduce(r *web.Request) (web.Plan, error) {
	topic := r.PathValue("topic")
	record, err := parseRecord(r)
	if err == nil {
		err = record.checkPlainText(r, topic)
	}
	if err != nil {
		return web.Plan{}, err
	}
	partition := r.Field("partition")
	if partition != "" {
		id, err := parsePartition(partition)
		if err == nil {
			_, err = findTopic(r, "produce", topic, id)
		}
		if err != nil {
			return web.Plan{}, err
		}
		partition = web.ID(id)
	}
	command, input := web.Gregor("produce", topic).Flag("input", "json").Flag("partition", partition), inputLine{Headers: record.Headers}
	if input.Key, err = record.encodable(r, &command, "key-schema", record.Key); err == nil {
		input.Value, err = record.encodable(r, &command, "schema", record.Value)
	}
	if err != nil {
		return web.Plan{}, err
	}
	if record.schemas != nil {
		command = command.WithRegistry(r)
	}
	var line strings.Builder
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(input) // every record can be encoded
	command = command.Input(strings.TrimSpace(line.String()), false)
	if err := tryProduce(r, command); err != nil {
		return web.Plan{}, err
	}
	plan := web.Plan{Preview: producePreview(topic, partition, record), Commands: []web.Command{command}, Button: "Produce record", Next: recordsURL(topic)}
	if r.Site.HideRecords {
		plan.Next = web.TopicURL(topic)
	}
	return plan, nil
}

// tryProduce returns the reason why gregor produce would not write a record.
func tryProduce(r *web.Request, produce web.Command) error {
	if _, err := web.Ask[struct{}](r, produce.Switch("dry-run", true)); err != nil {
		return web.Invalid("%v", err)
	}
	return nil
}

func parseRecord(r *web.Request) (record newRecord, _ error) {
	// A browser sends each line end as CRLF, whatever the user has typed or pasted.
	lines := func(name string) string { return strings.ReplaceAll(r.FormValue(name), "\r\n", "\n") }
	key, value, headers := r.FormValue("key"), lines("value"), lines("headers")
	switch isNull := r.Field("null") != ""; {
	case !utf8.ValidString(key) || !utf8.ValidString(value) || !utf8.ValidString(headers):
		return record, web.Invalid("The form takes only UTF-8. Use 'gregor produce --input json' for binary data.")
	case strings.Count(headers, "\n") > shownHeaders || len(headers) > shownBytes:
		return record, web.Invalid("The form takes %d lines of headers with %s. Use 'gregor produce --input json' for more.", shownHeaders, web.Bytes(shownBytes))
	case isNull && value != "":
		return record, web.Invalid("A null value has no content. Clear the value, or the box \"Null value\".")
	case !isNull:
		record.Value = &value
	}
	if key != "" {
		record.Key = &key
	}
	for i, line := range strings.Split(headers, "\n") {
		name, value, separated := strings.Cut(line, "=")
		if name = strings.TrimSpace(name); separated && name != "" {
			record.Headers = append(record.Headers, newHeader{name, value})
		} else if strings.TrimSpace(line) != "" {
			return record, web.Invalid("Headers, line %d: write name=value.", i+1)
		}
	}
	return record, nil
}

// previewOf returns the content of a field, which is nil for null.
func previewOf(text *string) content {
	if text == nil {
		return contentOf(nil, 0)
	}
	return contentOf([]byte(*text), shownPartBytes)
}
