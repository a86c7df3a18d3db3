package schema

import (
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/schemas"
	"net/http"
	"time"
)

const (
	// maxCachedBytes limits the texts of a decoder's schemas. Each also counts entryBytes.
	maxCachedBytes, entryBytes = 4 << 20, 512
	// Binary data can look like ever new ids, so only maxMisses ids per part may fail within missPeriod.
	maxMisses, missPeriod = 100, time.Minute
)

var errManyMisses = fmt.Errorf("it was not looked up, because the registry does not know or rejects %d other ids of these records", maxMisses)

// Part is the key or the value of a record.
type Part int

// The parts.
const (
	Key Part = iota
	Value
)

func (p Part) String() string { return [...]string{"key", "value"}[p] }

// Header returns the name of the record header that can have the schema id of p.
func (p Part) Header() string { return [...]string{schemas.KeyHeader, schemas.ValueHeader}[p] }

// Decoded is a key or value with a schema id, unless it is the zero value. It has either JSON or Err.
type Decoded struct {
	ID      schemas.ID
	Type    schemas.Format
	Message string // of Protobuf
	JSON    []byte
	Err     error
}

// Or returns the JSON, or else raw.
func (d Decoded) Or(raw []byte) []byte {
	if d.JSON != nil {
		return d.JSON
	}
	return raw
}

// IsUnavailable reports whether err is about the registry or the access to it, and not about a record or its schema.
func IsUnavailable(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Status != http.StatusNotFound && e.Status != http.StatusUnprocessableEntity
}

// IsOutage reports whether err keeps all records from being decoded. The refusal of one id does not: any writer can put such
// an id into a record, so a reader that waited for it would never get to the next one.
func IsOutage(err error) bool { return IsUnavailable(err) && Status(err) != http.StatusForbidden }

// Decoder converts keys and values to JSON. Only one goroutine may use it.
type Decoder struct {
	// Open is called when the first schema is needed, and again after it has failed.
	Open func(context.Context) (*Registry, error)
	// Timeout limits the time to get one schema. After a failure, the registry is not asked for the time Pause.
	Timeout, Pause time.Duration
	// Convert is (*schemas.Schema).Decode, with the caller's limits.
	Convert func(*schemas.Schema, schemas.Payload) ([]byte, error)

	registry    *Registry
	schemas     map[lookup]*schemas.Schema
	cachedBytes int
	misses      [2]map[lookup]error // by part
	missesSince time.Time
	outage      error
	outageSince time.Time
}

// lookup has the topic, because each context of a registry has its own ids.
type lookup struct {
	id    schemas.ID
	topic string
	part  Part
}

// Decode decodes a part of a record. header is the value of its last header with the name part.Header(), or nil.
func (d *Decoder) Decode(ctx context.Context, topic string, part Part, data, header []byte) Decoded {
	id, payload, err := schemas.Unframe(data, header)
	if data == nil || err != nil || !id.IsGUID && id.Number <= 0 {
		return Decoded{}
	}
	out := Decoded{ID: id}
	s, err := d.schema(ctx, lookup{id, topic, part})
	if err == nil {
		out.Type, out.Message = s.Format(), s.MessageName(payload)
		out.JSON, err = d.Convert(s, payload)
	}
	// A number of 8 bytes, a UUID as a key, and any data that begins with the byte 1, often look like an id by chance.
	mayBeNumber := len(data) == 8
	mayBeUUID := part == Key && len(data) == 16
	byChance := header == nil && (mayBeNumber || mayBeUUID || id.IsGUID)
	if err != nil && byChance && (!IsOutage(err) || errors.Is(err, ErrNoRegistry)) {
		return Decoded{}
	} else if err != nil {
		out.JSON, out.Err = nil, err
	}
	return out
}

func (d *Decoder) schema(ctx context.Context, key lookup) (*schemas.Schema, error) {
	if s := d.schemas[key]; s != nil {
		return s, nil
	}
	if time.Since(d.missesSince) > missPeriod {
		d.misses, d.missesSince = [2]map[lookup]error{{}, {}}, time.Now()
	}
	switch misses := d.misses[key.part]; {
	case misses[key] != nil:
		return nil, misses[key]
	case len(misses) == maxMisses:
		return nil, errManyMisses
	case time.Since(d.outageSince) < d.Pause:
		return nil, d.outage
	}
	s, size, err := d.fetch(ctx, key)
	switch {
	case IsOutage(err):
		d.outage, d.outageSince = err, time.Now()
	case err != nil:
		d.misses[key.part][key] = err
	default:
		if d.cachedBytes += size + entryBytes; d.schemas == nil || d.cachedBytes > maxCachedBytes {
			d.schemas, d.cachedBytes = map[lookup]*schemas.Schema{}, size
		}
		d.schemas[key] = s
	}
	return s, err
}

func (d *Decoder) fetch(ctx context.Context, key lookup) (_ *schemas.Schema, size int, _ error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	if d.registry == nil {
		r, err := d.Open(ctx)
		if err != nil {
			return nil, 0, &Error{text: err.Error(), cause: err}
		}
		d.registry = r
	}
	v, err := d.registry.ByID(ctx, key.id, key.topic+"-"+key.part.String())
	if err != nil {
		return nil, 0, err
	}
	parsed, size, err := d.registry.parse(ctx, v)
	if err != nil && v.Type == schemas.JSON && !IsOutage(err) { // such records can be read without their schema
		parsed, err = schemas.Parse(schemas.JSON, "true", nil)
	}
	return parsed, size, err
}
