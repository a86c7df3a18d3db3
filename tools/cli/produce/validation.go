package produce

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/admin/schema"
)

// schemaRules are a topic's settings for the validation of schemas. The broker says why it refuses a record, but kgo
// passes on only the error code. So the command derives the reason from these settings.
type schemaRules struct {
	validated [2]bool   // by schema.Part
	strategy  [2]string // by schema.Part
	payloads  bool
}

// set ignores the other settings of a topic.
func (s *schemaRules) set(key, value string) {
	on := strings.EqualFold(strings.TrimSpace(value), "true")
	switch key {
	case prop.ConfluentKeySchemaValidation.Name():
		s.validated[schema.Key] = on
	case prop.ConfluentValueSchemaValidation.Name():
		s.validated[schema.Value] = on
	case prop.ConfluentKeySubjectNameStrategy.Name():
		s.strategy[schema.Key] = value
	case prop.ConfluentValueSubjectNameStrategy.Name():
		s.strategy[schema.Value] = value
	case prop.GregorSchemaPayloadValidation.Name():
		s.payloads = on
	}
}

// eachID calls f for the validated parts of a record. The id is nil if the part has none.
func (s schemaRules) eachID(l *line, f func(schema.Part, *schemas.ID)) {
	for i, data := range [...][]byte{schema.Key: l.key, schema.Value: l.value} {
		part := schema.Part(i)
		if !s.validated[part] || data == nil {
			continue
		}
		if id, _, err := schemas.Unframe(data, record.SchemaHeader(l.headers, part)); err == nil {
			f(part, &id)
		} else {
			f(part, nil)
		}
	}
}

// check returns an error if a validated part has no schema id.
func (s schemaRules) check(l *line) (err error) {
	s.eachID(l, func(part schema.Part, id *schemas.ID) {
		if id == nil && err == nil {
			err = fmt.Errorf("%w; the topic validates schemas, but the %v has no schema id: name its subject with --%s", kerr.InvalidRecord, part, schemaFlags[part])
		}
	})
	return err
}

// explain adds the topic's conditions to a broker's INVALID_RECORD for a record that has passed check.
func (s schemaRules) explain(topic string, l *line, err error) error {
	s.eachID(l, func(part schema.Part, id *schemas.ID) {
		subject := fmt.Sprintf("the subject %s-%v", topic, part)
		switch s.strategy[part] {
		case configs.RecordNameStrategy:
			subject = "the subject with the name of its record type"
		case configs.TopicRecordNameStrategy:
			subject = fmt.Sprintf("the subject %s-TYPE, with the name of its record type", topic)
		}
		if err = fmt.Errorf("%w; the %v has the schema id %v, which must be a live version of %s", err, part, id, subject); s.payloads {
			err = fmt.Errorf("%w, and the %v must match that schema", err, part)
		}
	})
	return err
}
