package consume

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	maxDecodeNotices   = 10
	registryRetryDelay = 500 * time.Millisecond
)

// DecodedRecord is a record whose key and value are JSON values if they have a schema. Its JSON names must not change.
type DecodedRecord struct {
	Record
	Key         any          `json:"key"`
	Value       any          `json:"value"`
	Headers     []header     `json:"headers,omitempty"` // repeated to keep the order of the fields
	KeySchema   *schemaLabel `json:"keySchema,omitempty"`
	ValueSchema *schemaLabel `json:"valueSchema,omitempty"`
	KeyError    string       `json:"keyError,omitempty"`
	ValueError  string       `json:"valueError,omitempty"`
}

type schemaLabel struct {
	ID      int32          `json:"id,omitempty"`
	GUID    string         `json:"guid,omitempty"`
	Type    schemas.Format `json:"type"`
	Message string         `json:"message,omitempty"`
}

// JSONDecoded returns the form of a decoded record that is written to JSON. A part that was not decoded is as in Record.
func JSONDecoded(r *kgo.Record, key, value schema.Decoded) DecodedRecord {
	out := DecodedRecord{Record: JSONRecord(r)}
	out.Headers = out.Record.Headers
	out.Key, out.KeySchema, out.KeyError = jsonPart(r.Key, key)
	out.Value, out.ValueSchema, out.ValueError = jsonPart(r.Value, value)
	return out
}

func jsonPart(raw content, d schema.Decoded) (value any, label *schemaLabel, problem string) {
	if d.Err != nil {
		return raw, nil, fmt.Sprintf("schema %v: %v", d.ID, d.Err)
	} else if d.JSON == nil {
		return raw, nil, ""
	}
	label = &schemaLabel{ID: d.ID.Number, Type: d.Type, Message: d.Message}
	if d.ID.IsGUID {
		label.GUID = d.ID.String()
	}
	return json.RawMessage(d.JSON), label, ""
}

// decoding is the state of --decode.
type decoding struct {
	decoder  schema.Decoder
	answered bool // the registry has delivered a schema, so its address is right
	failures int
}

// whileDecoding calls read with f.decoding set. Its error also counts the parts that were printed raw.
func (f *flags) whileDecoding(ctx context.Context, read func() error) error {
	r, err := cli.OpenRegistry(ctx, &f.Options)
	if err != nil {
		return err
	}
	defer r.Close()
	open := func(context.Context) (*schema.Registry, error) { return r, nil }
	f.decoding = &decoding{decoder: schema.Decoder{Open: open, Timeout: f.timeout, Convert: (*schemas.Schema).Decode}}
	if err := read(); err != nil || f.decoding.failures == 0 {
		return err
	}
	used := "printed"
	if f.filter != nil {
		used = "searched"
	}
	return fmt.Errorf("%s not decoded, but %s as stored", human.Count(f.decoding.failures, "key or value was", "keys or values were"), used)
}

// decodingFormat returns a format that fails if the registry does, so that a group commits no record that it could decode later.
func (f *flags) decodingFormat(plain fallibleFormat) fallibleFormat {
	s := selector{filter: f.filter}
	printsKey := f.JSON() || f.keySeparator != ""
	searchesKey := f.filter != nil && (f.queryIn == "" || f.queryIn == "key")
	return func(ctx context.Context, line *bytes.Buffer, r *kgo.Record) (err error) {
		var key, value schema.Decoded
		if printsKey || searchesKey {
			if key, err = f.decoding.part(ctx, r, schema.Key, r.Key); err != nil {
				return err
			}
		}
		if value, err = f.decoding.part(ctx, r, schema.Value, r.Value); err != nil {
			return err
		}
		if selected, err := s.selects(ctx, key.Or(r.Key), value.Or(r.Value), r.Headers); !selected {
			return err
		}
		if !f.JSON() {
			return plain(ctx, line, &kgo.Record{Key: key.Or(r.Key), Value: value.Or(r.Value)})
		}
		encoder := json.NewEncoder(line)
		encoder.SetEscapeHTML(false)
		return encoder.Encode(JSONDecoded(r, key, value))
	}
}

func (d *decoding) part(ctx context.Context, r *kgo.Record, part schema.Part, data []byte) (schema.Decoded, error) {
	header := part.HeaderOf(r)
	out := d.decoder.Decode(ctx, r.Topic, part, data, header)
	for since := time.Now(); schema.IsOutage(out.Err); out = d.decoder.Decode(ctx, r.Topic, part, data, header) {
		givesUp := !d.mayPass(out.Err) || time.Since(since) > d.decoder.Timeout
		if givesUp && ctx.Err() == nil {
			return out, fmt.Errorf("stopped before offset %d of %s/%d: schema %v: %v", r.Offset, r.Topic, r.Partition, out.ID, out.Err)
		}
		select {
		case <-time.After(registryRetryDelay):
		case <-ctx.Done():
			return out, ctx.Err()
		}
	}
	d.answered = d.answered || out.Type != ""
	if out.Err != nil {
		d.failures++
		if d.failures <= maxDecodeNotices {
			command.Notice("the %v at offset %d of %s/%d is not decoded: schema %v: %s",
				part, r.Offset, r.Topic, r.Partition, out.ID, human.Text(out.Err.Error()))
		}
	}
	return out, nil
}

// mayPass reports whether an outage of the registry may end by itself.
func (d *decoding) mayPass(outage error) bool {
	status := schema.Status(outage)
	hasFallenSilent := status == 0 && d.answered
	return hasFallenSilent || status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
}
