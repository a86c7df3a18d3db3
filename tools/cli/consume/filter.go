package consume

import (
	"bytes"
	"context"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/filter"
	"github.com/gregorbroker/gregor/tools/admin/rawjson"
	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// parseFilter sets f.filter and f.key.
func (f *flags) parseFilter(cmd *cobra.Command) (err error) {
	given := cmd.Flags().Changed
	if f.filter, err = filter.Parse(f.query, f.queryAs, f.queryIn); err != nil {
		return human.Usage("--filter: %v", err)
	}
	if f.filter == nil && (given("filter") || given("filter-as") || given("filter-in")) {
		return human.Usage("--filter: write what to look for, such as --filter paid")
	}
	if given("key") {
		f.key = append([]byte{}, f.keyText...)
	}
	return nil
}

// hasKey is the selection of --key. A decoded key matches by its JSON, and one that is a string also by its text.
func (f *flags) hasKey(ctx context.Context, r *record.Record) (bool, error) {
	switch {
	case r.Key == nil || bytes.Equal(r.Key, f.key):
		return r.Key != nil, nil
	case f.decoding == nil:
		if !f.toldOfDecode && isEncoded(r, schema.Key) && len(r.Key) != 8 && len(r.Key) != 16 { // numbers and UUIDs look alike
			f.adviseDecode(r)
		}
		return false, nil
	}
	key, err := f.decoding.part(ctx, r, schema.Key)
	if key.JSON == nil {
		return false, err
	}
	return isSameJSON(key.JSON, f.key) || key.JSON[0] == '"' && bytes.Equal(rawjson.Unquote(key.JSON), f.key), nil
}

// isSameJSON ignores blanks between tokens.
func isSameJSON(a, b []byte) bool {
	for {
		var tokenA, tokenB []byte
		tokenA, a = rawjson.NextToken(a)
		tokenB, b = rawjson.NextToken(b)
		if isSame := bytes.Equal(tokenA, tokenB); !isSame || tokenA == nil {
			return isSame
		}
	}
}

// filterSelection returns the selection of --filter.
func (f *flags) filterSelection() selection {
	mayNeedDecode := f.decoding == nil && f.filter.HasPath() && f.queryIn != "headers" // until a record matches
	searched := schema.Value
	if f.queryIn == "key" {
		searched = schema.Key
	}
	var decoded batch.Record
	return func(ctx context.Context, r *record.Record) (bool, error) {
		readable := &r.Record
		if r.Decoded != nil {
			decoded = batch.Record{Key: r.Readable(schema.Key), Value: r.Readable(schema.Value), Headers: r.Headers}
			readable = &decoded
		}
		matches := f.filter.Matches(ctx, readable)
		if err := ctx.Err(); err != nil { // after a signal the filter may have stopped early
			return false, err
		}
		mayNeedDecode = mayNeedDecode && !matches
		if mayNeedDecode && !f.toldOfDecode && isEncoded(r, searched) && !bytes.HasPrefix(filter.Document(r.Stored(searched)), []byte("{")) {
			f.adviseDecode(r)
		}
		return matches, nil
	}
}

func isEncoded(r *record.Record, part schema.Part) bool {
	_, _, err := schemas.Unframe(r.Stored(part), record.SchemaHeader(r.Headers, part))
	return r.Stored(part) != nil && err == nil
}

func (f *flags) adviseDecode(r *record.Record) {
	f.toldOfDecode = true
	command.Notice("the record at offset %d of %s/%d has a schema id: add --decode to search such records as JSON", r.Offset, r.Topic, r.Partition)
}
