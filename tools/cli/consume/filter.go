package consume

import (
	"bytes"
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/filter"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/human"
)

// parseFilter sets f.filter.
func (f *flags) parseFilter(cmd *cobra.Command) (err error) {
	given := cmd.Flags().Changed
	if f.query == "" && (given("filter") || given("filter-as") || given("filter-in")) {
		return human.Usage("--filter: write what to look for, such as --filter paid")
	}
	if f.filter, err = filter.Parse(f.query, f.queryAs, f.queryIn); err != nil {
		return human.Usage("--filter: %v", err)
	}
	return nil
}

// searchesEncoded reports whether the filter is meant for a part of r that has a schema id, and no JSON object after it.
func (f *flags) searchesEncoded(r *kgo.Record) bool {
	part, data := schema.Value, r.Value
	if f.queryIn == "key" {
		part, data = schema.Key, r.Key
	}
	_, _, err := schemas.Unframe(data, part.HeaderOf(r))
	return data != nil && err == nil && !bytes.HasPrefix(filter.Document(data), []byte("{"))
}

// selector applies a filter to the records of the client library.
type selector struct {
	filter *filter.Filter // nil selects all records
	record batch.Record   // its memory is reused, like that of the names
	names  []byte         // of the headers
}

// selects reports whether a record matches, with a key and a value that may be decoded.
func (s *selector) selects(ctx context.Context, key, value []byte, headers []kgo.RecordHeader) (bool, error) {
	if s.filter == nil {
		return true, nil
	}
	s.record.Key, s.record.Value = key, value
	s.record.Headers, s.names = s.record.Headers[:0], s.names[:0]
	for _, h := range headers {
		s.names = append(s.names, h.Key...)
		s.record.Headers = append(s.record.Headers, batch.Header{Key: s.names[len(s.names)-len(h.Key):], Value: h.Value})
	}
	matches := s.filter.Matches(ctx, &s.record)
	return matches && ctx.Err() == nil, ctx.Err() // after a signal the filter may have stopped early
}
