package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	// maxDecodedBytes limits a key or value, before and after decoding.
	maxDecodedBytes = 8_000_000
	// registryPause is longer than a page takes, so a silent registry delays it only once.
	registryPause = 15 * time.Second
)

// decoding is the part of a reader that decodes records with a schema id.
type decoding struct {
	decoder    *schema.Decoder // nil leaves the records as they are stored
	key, value schema.Decoded  // of the present record
	readable   batch.Record    // the present record with the decoded parts
	// unavailable is the last failure of the registry. A search may then have missed records.
	unavailable error
	// undecodable is the last reason why a record with a schema id was not decoded.
	undecodable error
}

func (p *pages) newDecoder(r *web.Request, timeout time.Duration) *schema.Decoder {
	limit := r.Site.Fit(maxDecodedBytes, 1_100_000)
	convert := func(s *schemas.Schema, payload schemas.Payload) (text []byte, err error) {
		if int64(payload.Len()) <= limit {
			p.converting <- struct{}{}
			defer func() { <-p.converting }()
			text, err = s.Decode(payload)
		}
		if int64(max(payload.Len(), len(text))) > limit {
			return nil, fmt.Errorf("it has more than %s; 'gregor consume --decode' reads it", web.Bytes(limit))
		}
		return text, err
	}
	return &schema.Decoder{Open: r.OpenRegistry, Timeout: timeout, Pause: registryPause, Convert: convert}
}

// decode sets the fields for the present record.
func (rd *reader) decode(ctx context.Context, record *batch.Record) {
	if rd.readable = *record; rd.decoder != nil {
		rd.key, rd.value = rd.decodePart(ctx, record, schema.Key, record.Key), rd.decodePart(ctx, record, schema.Value, record.Value)
		rd.readable.Key, rd.readable.Value = rd.key.Or(record.Key), rd.value.Or(record.Value)
	}
}

func (rd *reader) decodePart(ctx context.Context, r *batch.Record, part schema.Part, data []byte) schema.Decoded {
	d := rd.decoder.Decode(ctx, rd.topic, part, data, record.SchemaHeader(r.Headers, part))
	if schema.IsOutage(d.Err) && !errors.Is(d.Err, schema.ErrNoRegistry) {
		rd.unavailable = d.Err
	}
	rd.undecodable = cmp.Or(d.Err, rd.undecodable)
	return d
}

// asStored returns an error if the registry has failed, or if a search has met a record that it could not decode.
func (rd *reader) asStored() error {
	if rd.unavailable == nil && (rd.undecodable == nil || rd.filter == nil) {
		return nil
	}
	return fmt.Errorf("some records are shown and searched as stored: %w", cmp.Or(rd.unavailable, rd.undecodable))
}

// exported leaves out the lack of a registry, which is no fault of a record.
func exported(d schema.Decoded) schema.Decoded {
	if errors.Is(d.Err, schema.ErrNoRegistry) {
		return schema.Decoded{}
	}
	return d
}

// origin says from which schema a key or value was decoded, or why it was not. It is zero for data without a schema id.
type origin struct {
	id     schemas.ID
	format schemas.Format
	err    error
}

func originOf(d schema.Decoded) origin { return origin{d.ID, d.Type, d.Err} }

func (o origin) isDecoded() bool { return o.format != "" && o.err == nil }

func (o origin) url(topic string, part schema.Part) string {
	return web.URL(web.Schemas.URL+"/id", "id", o.id.String(), "subject", topic+"-"+part.String())
}

func withDecode(r *web.Request, consume web.Command, decodes bool) web.Command {
	if decodes {
		return consume.Switch("decode", true).WithRegistry(r)
	}
	return consume
}
