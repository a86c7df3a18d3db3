package registry

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/storage/partlog"
)

const (
	// maxRecordErrors limits the records that a response names, if only their ids are checked.
	maxRecordErrors = 100
	// maxBatchSchemas limits the parsed schemas that a batch keeps in memory beside the cache.
	maxBatchSchemas = 64
)

// Producer is the client whose batch is checked.
type Producer struct {
	Owner *fair.Owner
	Yield func() // is called before the check waits
}

// Validate checks the records of a client's batch, and returns the result for its append.
// An error of the type *subjects.Error means that the batch cannot be checked now.
func (s *Store) Validate(p *replica.Partition, rules *replica.SchemaRules, v batch.View, from Producer) (*partlog.Inspection, error) {
	result, err := s.inspectWithCurrent(p, rules, v, from)
	if err == nil && len(result.Records) > 0 {
		s.refusals.add(s.o.Logger, p.TP(), int64(v.Count()), result.Records[0].Message)
	}
	return result, err
}

// inspectWithCurrent reads the topic to its end before it refuses an id.
func (s *Store) inspectWithCurrent(p *replica.Partition, rules *replica.SchemaRules, v batch.View, from Producer) (*partlog.Inspection, error) {
	known := s.Known()
	if known != nil {
		if result, unknownID, err := s.inspect(known, p, rules, v, from); !unknownID {
			return result, err
		}
	}
	from.Yield()
	state, err := s.SyncBriefly(s.ctx)
	if err != nil {
		return nil, err
	}
	result, _, err := s.inspect(state, p, rules, v, from)
	return result, err
}

func (s *Store) inspect(state *subjects.State, p *replica.Partition, rules *replica.SchemaRules, v batch.View, from Producer) (_ *partlog.Inspection, unknownID bool, _ error) {
	c := &batchCheck{store: s, state: state, topic: p.TP().Topic, payloads: rules.Payloads,
		key: newFieldCheck("key", schemas.KeyHeader, rules.Key, rules.Payloads), value: newFieldCheck("value", schemas.ValueHeader, rules.Value, rules.Payloads)}
	slow := c.key.parses || c.value.parses
	if slow {
		from.Yield()
		c.turn = s.checking.admit(s.ctx, c.topic, from.Owner)
		if c.turn == nil {
			return nil, false, errNotChecked
		}
		defer c.turn.end()
		c.pause = c.turn.proceed
	}
	result, err := p.Inspect(v, from.Owner, slow, c.visit)
	if slow && c.turn.expired {
		return nil, false, errNotChecked
	}
	if err == nil && result.Refusal == nil && len(c.refused) > 0 {
		first := c.refused[0]
		result.Refusal, result.Records = fmt.Errorf("%w: record %d of the batch: %s", partlog.ErrInvalidRecord, first.BatchIndex, first.Message), c.refused
	}
	return result, c.unknownID, err
}

// batchCheck validates the records of one batch.
type batchCheck struct {
	store      *Store
	state      *subjects.State
	topic      string
	payloads   bool
	key, value fieldCheck
	turn       *turn       // nil if only ids are checked
	pause      func() bool // turn.proceed

	refused   []partlog.RecordError
	unknownID bool // a newer state might accept a refused record
}

// fieldCheck validates either keys or values.
type fieldCheck struct {
	name, header string
	strategy     string // "" = all are accepted
	parses       bool   // the check needs more than the id
	// firstNumber is an id with which a record needs no further check, or -1.
	firstNumber int64
	schemas     map[schemas.ID]*schemas.Schema
	accepted    map[recordType]bool
}

// recordType has an empty name if the subject does not depend on it.
type recordType struct {
	id   schemas.ID
	name string
}

func newFieldCheck(name, header, strategy string, payloads bool) fieldCheck {
	return fieldCheck{name: name, header: header, strategy: strategy, firstNumber: -1, parses: strategy != "" && (payloads || strategy != configs.TopicNameStrategy)}
}

// passes reports whether data is accepted without a lookup. That is so for nearly all records.
func (f *fieldCheck) passes(data []byte, headers []batch.Header) bool {
	return f.strategy == "" || data == nil || len(headers) == 0 && len(data) >= 5 && data[0] == 0 && int64(binary.BigEndian.Uint32(data[1:])) == f.firstNumber
}

func (c *batchCheck) visit(index int32, key, value []byte, headers []batch.Header) {
	if (c.key.passes(key, headers) || c.accepts(&c.key, index, key, headers)) && !c.value.passes(value, headers) {
		c.accepts(&c.value, index, value, headers)
	}
}

// hasEnded reports whether the remaining records are skipped. One refusal decides, so costly checks end with it.
func (c *batchCheck) hasEnded() bool {
	if c.turn == nil {
		return len(c.refused) == maxRecordErrors
	}
	return len(c.refused) > 0 || !c.turn.proceed()
}

// accepts checks a key or a value, and records the reason if it is refused.
func (c *batchCheck) accepts(f *fieldCheck, index int32, data []byte, headers []batch.Header) bool {
	if c.hasEnded() {
		return false
	}
	var header []byte
	for i := range headers {
		if string(headers[i].Key) == f.header {
			header = headers[i].Value
		}
	}
	err := c.check(f, data, header)
	if err != nil {
		c.refused = append(c.refused, partlog.RecordError{BatchIndex: index, Message: fmt.Sprintf("The %s %.500s", f.name, err)})
	}
	return err == nil
}

func (c *batchCheck) check(f *fieldCheck, data, header []byte) error {
	id, payload, err := schemas.Unframe(data, header)
	switch {
	case err != nil:
		return errors.New("has no schema id: write it with a serializer of the schema registry")
	case !f.parses:
		return c.checkSubject(f, recordType{id: id})
	}
	return c.checkWithSchema(f, id, payload)
}

func (c *batchCheck) checkWithSchema(f *fieldCheck, id schemas.ID, payload schemas.Payload) (err error) {
	defer func() { // a producer must not be able to end the broker through a bug of a format's library
		if bug := recover(); bug != nil {
			err = fmt.Errorf("cannot be checked because of a bug: %v", bug)
		}
	}()
	if f.strategy == configs.TopicNameStrategy {
		if err := c.checkSubject(f, recordType{id: id}); err != nil {
			return err
		}
	}
	schema, err := c.schemaOf(f, id)
	if err == nil && f.strategy != configs.TopicNameStrategy {
		err = c.checkSubject(f, recordType{id, schema.RecordName(payload)})
	}
	if err == nil && c.payloads {
		if err = schema.Validate(payload, c.pause); err != nil {
			return fmt.Errorf("%s %s: %w", mismatch, id.String(), err)
		}
	}
	return err
}

func (c *batchCheck) subjectOf(f *fieldCheck, recordName string) string {
	switch f.strategy {
	case configs.TopicNameStrategy:
		return c.state.ResolveAlias(c.topic + "-" + f.name)
	case configs.TopicRecordNameStrategy:
		return c.state.ResolveAlias(c.topic + "-" + recordName)
	}
	return c.state.ResolveAlias(recordName)
}

func (c *batchCheck) checkSubject(f *fieldCheck, t recordType) error {
	if !t.id.IsGUID && int64(uint32(t.id.Number)) == f.firstNumber || f.accepted[t] {
		return nil
	}
	if subject := c.subjectOf(f, t.name); c.state.InSubject(t.id, subject, subjects.Live) == nil {
		c.unknownID = true
		return fmt.Errorf("has the schema id %s, which is not a version of the subject %q: register the schema there", t.id.String(), subject)
	}
	if f.firstNumber < 0 && !f.parses && !t.id.IsGUID {
		f.firstNumber = int64(t.id.Number)
		return nil
	}
	if f.accepted == nil {
		f.accepted = map[recordType]bool{}
	}
	f.accepted[t] = true
	return nil
}

func (c *batchCheck) schemaOf(f *fieldCheck, id schemas.ID) (*schemas.Schema, error) {
	if schema := f.schemas[id]; schema != nil {
		return schema, nil
	}
	v := c.state.InSubject(id, c.subjectOf(f, ""), subjects.Live)
	if v == nil { // the subject depends on the schema
		v = c.state.Holder(id, subjects.DefaultContext)
	}
	if v == nil {
		c.unknownID = true
		return nil, fmt.Errorf("has the schema id %s, which the registry does not know: register the schema", id.String())
	}
	schema, err := c.state.Parse(c.store.schemas.parse, v.Subject, &v.Schema)
	if err != nil {
		return nil, fmt.Errorf("has the schema %s, which cannot be read: %w", id.String(), err)
	}
	if f.schemas == nil || len(f.schemas) == maxBatchSchemas {
		f.schemas = map[schemas.ID]*schemas.Schema{}
	}
	f.schemas[id] = schema
	return schema, nil
}
