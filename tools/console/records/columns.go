package records

import (
	"encoding/json"
	"slices"

	"github.com/gregorbroker/gregor/tools/admin/filter"
	"github.com/gregorbroker/gregor/tools/admin/rawjson"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	maxColumns = 8
	// fieldBytes is the part of a field that a row keeps.
	fieldBytes = 120
)

func parseColumns(list string) ([]filter.Path, error) {
	paths, err := filter.ParsePaths(list)
	switch {
	case err != nil:
		return nil, web.Invalid("Columns: %v.", err)
	case len(paths) > maxColumns:
		return nil, web.Invalid("Columns: choose at most %d.", maxColumns)
	}
	return paths, nil
}

// field is what the path of a column selects in one record.
type field struct {
	limit  int    // for the bytes of start
	count  int    // of the values; a path with * may select several
	start  []byte // of their texts, with commas between them
	isCut  bool
	isNull bool // the last value
}

// readFields returns a field for each column, of at most `limit` bytes. It reuses the memory of `fields`. A value that is not JSON has no fields.
func readFields(fields []field, columns []filter.Path, value []byte, limit int) []field {
	if len(columns) == 0 {
		return nil
	}
	value = filter.Document(value)
	isJSON := len(value) <= maxJSONBytes && json.Valid(value)
	fields = slices.Grow(fields[:0], len(columns))[:len(columns)]
	for i, path := range columns {
		fields[i] = field{limit: limit, start: fields[i].start[:0]}
		if isJSON {
			path.Any(value, fields[i].add)
		}
	}
	return fields
}

// add appends a JSON value, and a string without its quotes. It reports whether the field is full.
func (f *field) add(value []byte) bool {
	if f.count > 0 {
		f.start = append(f.start, ", "...)
	}
	f.count++
	f.isNull = string(value) == "null"
	if value[0] == '"' {
		value = rawjson.Unquote(value)
	} else {
		value = rawjson.AppendReadable(nil, value)
	}
	kept := prefix(value, max(f.limit-len(f.start), 0))
	f.start, f.isCut = append(f.start, kept...), len(kept) < len(value) || len(f.start) > f.limit
	return f.isCut
}

func (f field) text() string {
	if f.isCut {
		return web.Text(string(f.start)) + "…"
	}
	return web.Text(string(f.start))
}
