package schema

import (
	"context"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/serde"
)

// Encoder writes keys or values with one version of a subject.
type Encoder struct {
	Version
	parsed *serde.Schema
}

// Encoder fetches a version and its references.
func (r *Registry) Encoder(ctx context.Context, subject string, number int) (e *Encoder, err error) {
	e = new(Encoder)
	if e.Version, err = r.Version(ctx, subject, number); err == nil {
		e.parsed, err = r.Parse(ctx, e.Version)
	}
	return e, err
}

// Encode returns the schema id and the payload for a JSON value. message names a Protobuf message; "" is the first.
func (e *Encoder) Encode(value []byte, message string) ([]byte, error) {
	data, err := e.parsed.Encode(serde.AppendID(nil, int32(e.ID)), value, message)
	if err != nil {
		return nil, fmt.Errorf("version %d of %s: %w", e.Version.Version, e.Subject, err)
	}
	return data, nil
}
