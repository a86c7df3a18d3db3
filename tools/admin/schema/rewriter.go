package schema

import (
	"bytes"
	"context"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/schemas"
)

// Effect says what a Rewriter has done with a record.
type Effect struct {
	IsChanged    bool
	IsKeyChanged bool // the bytes that partitioners hash
	// HasUnknownID means that a key or value begins like a schema id, but is left unchanged.
	HasUnknownID bool
}

// Rewriter replaces the schema ids in records by those of a Copier's target. Only one goroutine may use it.
type Rewriter struct {
	copier  *Copier
	known   map[usedID]*replacement
	all     map[schemas.ID]bool // see idCache
	last    [2]*replacement     // by part
	buffers [2][]byte
}

type replacement struct {
	used     usedID
	*mapping        // nil for an unknown id
	prefix   []byte // nil until a record has needed the schema
}

// Rewriter returns a new Rewriter. Several may run at the same time.
func (c *Copier) Rewriter() *Rewriter { return &Rewriter{copier: c, known: map[usedID]*replacement{}} }

// Survey notes whether the topic's keys or values are binary numbers, as Java's LongSerializer writes them. Some of those fit
// a schema by chance, and only their neighbours tell them from records. All calls must precede the Copier's first Rewrite.
func (w *Rewriter) Survey(ctx context.Context, r *batch.Record) error {
	for part, data := range [...][]byte{Key: r.Key, Value: r.Value} {
		if w.copier.holdsNumbers[part] || !hasNumberSize(data) || data[0] != 0 || idHeader(Part(part), r.Headers) != nil {
			continue
		}
		var x *replacement
		id, payload, err := schemas.Unframe(data, nil)
		if err == nil && id.Number > 0 {
			if x, err = w.find(ctx, usedID{id, Part(part)}); err != nil {
				return err
			}
		}
		w.copier.holdsNumbers[part] = x == nil || x.mapping == nil || !x.fits(payload)
	}
	return nil
}

func hasNumberSize(data []byte) bool { return len(data) == 8 || len(data) == 16 }

// idHeader returns the value of the header with the part's schema id, or nil.
func idHeader(part Part, headers []batch.Header) (value *[]byte) {
	for i := range headers {
		if string(headers[i].Key) == part.Header() && headers[i].Value != nil {
			value = &headers[i].Value
		}
	}
	return value
}

// Rewrite gives r other slices, which are valid until the next call. It leaves the bytes of the old ones unchanged.
func (w *Rewriter) Rewrite(ctx context.Context, r *batch.Record) (e Effect, err error) {
	if err = w.rewrite(ctx, Key, &r.Key, r.Headers, &e); err == nil {
		err = w.rewrite(ctx, Value, &r.Value, r.Headers, &e)
	}
	return e, err
}

func (w *Rewriter) rewrite(ctx context.Context, part Part, data *[]byte, headers []batch.Header, e *Effect) error {
	framed, header := data, []byte(nil)
	if value := idHeader(part, headers); value != nil {
		framed, header = value, *value
	}
	id, payload, err := schemas.Unframe(*data, header)
	if err != nil || !id.IsGUID && id.Number <= 0 {
		return nil
	}
	// Numbers, UUIDs, and any data that begins with the byte 1 often look like an id by chance.
	isNumberSized := hasNumberSize(*data)
	mayBeChance := header == nil && (id.IsGUID || isNumberSized)
	if w.copier.Source == nil && w.copier.Target != nil && !mayBeChance {
		return fmt.Errorf("its %v has the schema id %s, but the source has no schema registry: name one with --registry, "+
			"or add --no-schemas to copy the bytes unchanged", part, id)
	}
	x, err := w.find(ctx, usedID{id, part})
	if err != nil {
		return err
	}
	if x == nil || x.mapping == nil || header == nil && !x.describes(payload, isNumberSized, w.copier.holdsNumbers[part]) {
		e.HasUnknownID = e.HasUnknownID || !mayBeChance || x != nil && x.mapping != nil
		return nil
	}
	if x.prefix == nil {
		if x.prefix, err = w.copier.prefixFor(ctx, x.used, x.mapping); err != nil {
			return err
		}
	}
	idBytes := 5
	if id.IsGUID {
		idBytes = 17
	}
	if !bytes.Equal((*framed)[:idBytes], x.prefix) {
		w.buffers[part] = append(append(w.buffers[part][:0], x.prefix...), (*framed)[idBytes:]...)
		*framed = w.buffers[part]
		e.IsChanged, e.IsKeyChanged = true, e.IsKeyChanged || part == Key && header == nil
	}
	return nil
}

// describes reports whether data that begins with the schema's id was written with the schema. The topic's own subject is enough
// evidence, because its payloads may be encrypted. Three bytes of a counter fit many schemas, so they prove nothing by themselves.
func (x *replacement) describes(payload schemas.Payload, isNumberSized, isAmongNumbers bool) bool {
	switch {
	case x.used.id.IsGUID, x.isTopics && !isNumberSized:
		return true
	case isNumberSized && !x.isTopics && (!x.isByRecord || isAmongNumbers):
		return false
	}
	return x.fits(payload)
}

func (x *replacement) fits(payload schemas.Payload) bool {
	return x.parsed == nil || x.parsed.Validate(payload, nil) == nil
}

// find may return nil for an unknown id.
func (w *Rewriter) find(ctx context.Context, used usedID) (*replacement, error) {
	if x := w.last[used.part]; x != nil && x.used == used {
		return x, nil
	}
	if w.copier.Source == nil || w.all != nil && !w.all[used.id] {
		return nil, nil
	}
	x := w.known[used]
	if x == nil {
		m, all, err := w.copier.find(ctx, used)
		if err != nil {
			return nil, err
		}
		x = &replacement{used: used, mapping: m}
		w.known[used], w.all = x, all
	}
	w.last[used.part] = x
	return x, nil
}
