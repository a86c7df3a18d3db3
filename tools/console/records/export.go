package records

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// everyMatch is a scanner that passes on all matches within the bounds of a view. It fails rather than leave one out.
type everyMatch struct {
	*reader
	take   func(*cursor, *batch.Record) error
	placed map[int32]bool
	// checkedIn is the last round in which advance has looked for partitions that were given up.
	checkedIn int
}

// each calls `take` for each match, in the order of the offsets of each partition.
func (rd *reader) each(ctx context.Context, take func(*cursor, *batch.Record) error) error {
	for _, c := range rd.cursors { // a partition without rows on a page needs no leader
		c.done = rd.after != nil && rd.before != nil && rd.after.at(c.index) == rd.before.at(c.index)
	}
	err := rd.scan(ctx, &everyMatch{reader: rd, take: take, placed: map[int32]bool{}})
	return cmp.Or(err, rd.problems())
}

func (e *everyMatch) place(c *cursor) error {
	if !e.placed[c.id] {
		e.placed[c.id] = true
		c.next, c.to = e.bounds(c)
	} else if c.next < c.start || c.to > c.end {
		return fmt.Errorf("partition %d: records were deleted before they were read", c.id)
	}
	c.floor, c.done = c.next, c.next == c.to
	return nil
}

func (e *everyMatch) visit(c *cursor, record *batch.Record, matches bool) error {
	if !matches {
		return nil
	}
	return e.take(c, record)
}

func (e *everyMatch) advance(c *cursor) error {
	if c.done = c.next == c.to; e.checkedIn > e.round {
		return nil
	}
	e.checkedIn = e.round + 1
	return e.problems()
}

const (
	// exportBufferBytes is the part of an export that is held back. An error within it still gets a page.
	exportBufferBytes = 64 << 10
	// maxExportedBytes limits a record, because its line is built in memory, and JSON needs up to six bytes for one.
	maxExportedBytes = 10_000_000
	// A console builds one line at a time for records of more than largeRecordBytes.
	largeRecordBytes = 256 << 10
)

func (p *pages) export(w http.ResponseWriter, r *web.Request) error {
	v, err := parseView(r)
	if err != nil {
		return err
	}
	extension, contentType, heading, appendLine := "jsonl", "application/jsonl", "", record.AppendJSON
	switch r.Param("format") {
	case "", "jsonl":
	case "csv":
		extension, contentType, heading, appendLine = "csv", "text/csv; charset=utf-8", v.csvHeading(), v.appendCSV
	default:
		return web.Invalid("format: write jsonl or csv.")
	}
	rd, err := p.open(r, v, exportTimeouts)
	if err != nil {
		return err
	}
	raw := r.Param("raw") != ""
	if raw && v.filter == nil {
		rd.decoder = nil
	}
	attach(w, contentType, v.topic+"."+extension)
	response := &flushingWriter{w: w}
	out := bufio.NewWriterSize(response, exportBufferBytes)
	_, _ = out.WriteString(heading) // Flush returns the error
	var line []byte
	limit := r.Site.Fit(maxExportedBytes, 1_100_000)
	err = rd.each(r.Context(), func(c *cursor, found *batch.Record) error {
		if int64(rd.iterator.Size()) > limit {
			return web.Invalid("The record at offset %d of partition %d has more than %s. Export it with 'gregor consume -o json'.", found.Offset, c.id, web.Bytes(limit))
		}
		var key, value schema.Decoded
		if !raw {
			key, value = exported(rd.key), exported(rd.value)
		}
		if err := rd.undecoded(); err != nil {
			return err
		}
		if int(rd.iterator.Size())+len(key.JSON)+len(value.JSON) > largeRecordBytes {
			select {
			case p.largeLine <- struct{}{}:
				defer func() { line = nil; <-p.largeLine }()
			case <-r.Context().Done():
				return r.Context().Err()
			}
		}
		line = appendLine(line[:0], &record.Record{Record: *found, Topic: v.topic, Partition: c.id, Transaction: rd.transaction, Decoded: &[2]schema.Decoded{key, value}})
		_, err := out.Write(line)
		return err
	})
	if err = cmp.Or(err, rd.undecoded()); err == nil {
		err = out.Flush()
	}
	if err != nil && response.written {
		panic(http.ErrAbortHandler) // the response then lacks its end, so the browser reports a failed download
	} else if err != nil {
		w.Header().Del("Content-Disposition")
	}
	return web.Explained(r, "consume", err)
}

// undecoded returns an error if the registry has failed. An export would then lack matches, or mix two forms.
func (rd *reader) undecoded() error {
	if rd.unavailable == nil {
		return nil
	}
	// The cause comes last, because it may end with a full stop.
	return fmt.Errorf("the export needs the registry, unless it has raw=on and no search: %w", rd.unavailable)
}

// attach makes the browser save a response, and never show it.
func attach(w http.ResponseWriter, contentType, name string) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	w.Header().Set("X-Content-Type-Options", "nosniff")
}

// csvHeading has the chosen columns last, so that the others have fixed places.
func (v view) csvHeading() string {
	heading := "partition,offset,time,key,key_encoding,value,value_encoding,headers,transaction"
	for _, path := range v.columns {
		cell, _ := csvCell([]byte(path.Text))
		heading += "," + quoteCSV(cell)
	}
	return heading + "\r\n"
}

func (v view) appendCSV(line []byte, r *record.Record) []byte {
	var when string
	if r.Timestamp >= 0 {
		when = time.UnixMilli(r.Timestamp).UTC().Format("2006-01-02T15:04:05.000Z")
	}
	key, keyEncoding := csvCell(r.Readable(schema.Key))
	value, valueEncoding := csvCell(r.Readable(schema.Value))
	var headers []byte
	if len(r.Headers) > 0 {
		headers = record.AppendHeaders(nil, r.Headers)
	}
	line = fmt.Appendf(line, "%d,%d,%s,%s,%s,%s,%s,%s,%s", r.Partition, r.Offset, when, quoteCSV(key), keyEncoding, quoteCSV(value), valueEncoding, quoteCSV(string(headers)), r.Transaction)
	for _, f := range readFields(nil, v.columns, r.Readable(schema.Value), maxExportedBytes) {
		line = append(append(line, ','), quoteCSV(csvField(f))...)
	}
	return append(line, "\r\n"...)
}

// csvField returns the cell of a chosen column. A negative number needs no apostrophe, and null is empty.
func csvField(f field) string {
	switch {
	case f.count == 1 && f.isNull:
		return ""
	case bytes.HasPrefix(f.start, []byte("-")) && json.Valid(f.start):
		return string(f.start)
	}
	cell, _ := csvCell(f.start)
	return cell
}

// csvCell returns a key or value in a form that no spreadsheet evaluates, and the name of this form.
func csvCell(data []byte) (cell, encoding string) {
	switch {
	case data == nil:
		return "", "null"
	case isBinary(data):
		return "base64:" + base64.StdEncoding.EncodeToString(data), "base64"
	case mayBeFormula(data):
		return "'" + string(data), "apostrophe"
	}
	return string(data), "text"
}

func mayBeFormula(text []byte) bool {
	for _, r := range string(text) {
		if strings.ContainsRune("=+-@\t\r\n＝＋－＠", r) {
			return true
		} else if !unicode.IsSpace(r) && unicode.IsGraphic(r) {
			break
		}
	}
	return false
}

// quoteCSV quotes every cell, because spreadsheets also split at semicolons and tabs that are not quoted.
func quoteCSV(cell string) string { return `"` + strings.ReplaceAll(cell, `"`, `""`) + `"` }
