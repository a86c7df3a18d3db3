package consume

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	maxDecodeNotices   = 10
	registryRetryDelay = 500 * time.Millisecond
)

// decoding is the state of --decode.
type decoding struct {
	decoder  schema.Decoder
	answered bool // the registry has delivered a schema, so its address is right
	failures int
	parts    [2]schema.Decoded // of the present record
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
	if f.filter != nil || f.key != nil {
		used = "searched"
	}
	return fmt.Errorf("%s not decoded, but %s as stored", human.Count(f.decoding.failures, "key or value was", "keys or values were"), used)
}

// decodeRecord is a selection that fails if the registry does, so that a group commits no record that it could decode later.
func (f *flags) decodeRecord(ctx context.Context, r *record.Record) (_ bool, err error) {
	d := f.decoding
	r.Decoded, d.parts = &d.parts, [2]schema.Decoded{}
	printsKey := f.JSON() || f.keySeparator != "" || f.template != nil
	searchesKey := f.filter != nil && (f.queryIn == "" || f.queryIn == "key")
	if printsKey || searchesKey {
		d.parts[schema.Key], err = d.part(ctx, r, schema.Key)
	}
	if err == nil {
		d.parts[schema.Value], err = d.part(ctx, r, schema.Value)
	}
	return err == nil, err
}

func (d *decoding) part(ctx context.Context, r *record.Record, part schema.Part) (schema.Decoded, error) {
	data, header := r.Stored(part), record.SchemaHeader(r.Headers, part)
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
