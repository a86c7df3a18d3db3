package records

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// The page of a record shows this much of its key and headers.
const (
	shownHeaders   = 200
	shownPartBytes = 2 << 10
)

// details is a record as its page shows it.
type details struct {
	view
	offset, timestamp int64
	transaction       string
	writable          bool   // see checkWritable
	queue             string // of a dead letter
	isRedriven        bool
	key               content
	valueSize         int // -1 for null
	value             formatted
	valueOrigin       origin
	headers           []header
	moreHeaders       int
}

type header struct{ name, value content }

func (d details) url() string { return recordURL(d.topic, d.partition, d.offset) }

// rawURL returns the address of the bytes of "key", "value", or the header with a number.
func (d details) rawURL(part string) string { return web.URL(d.url()+"/raw", "part", part) }

// withRecord calls `use` for the record that the path names.
func (p *pages) withRecord(r *web.Request, use func(*reader, *batch.Record) error) error {
	partition, err := parsePartition(r.PathValue("partition"))
	if err != nil {
		return err
	}
	number, err := strconv.ParseUint(r.PathValue("offset"), 10, 62)
	if err != nil {
		return web.Invalid("Offset: write a number of 0 or more.")
	}
	offset := int64(number)
	v := view{topic: r.PathValue("topic"), partition: partition, after: cut{offset}, before: cut{offset + 1}}
	rd, err := p.open(r, v, pageTimeouts)
	if err != nil {
		return err
	}
	found := false
	err = rd.each(r.Context(), func(_ *cursor, record *batch.Record) error {
		found = true
		return use(rd, record)
	})
	switch c := rd.cursors[0]; {
	case err != nil || found:
		return web.Explained(r, "consume", err)
	case offset < c.start:
		return web.NotFound("Offset %d was deleted. Partition %d now begins at offset %d.", offset, partition, c.start)
	case offset >= c.end:
		return web.NotFound("Offset %d does not exist yet. The next record of partition %d gets offset %d.", offset, partition, c.end)
	}
	return web.NotFound("Offset %d has no record. Compaction has removed it, or it marks the end of a transaction.", offset)
}

func (p *pages) record(r *web.Request) (page web.View, _ error) {
	err := p.withRecord(r, func(rd *reader, record *batch.Record) error {
		shown, as := rd.readable.Value, r.Param("as")
		if as == asText || as == asHex {
			shown = record.Value
		}
		d := details{view: rd.view, transaction: rd.transaction, writable: checkWritable(r, rd.metadata) == nil, queue: queueOf(record),
			offset: int64(record.Offset), timestamp: record.Timestamp, key: contentOf(rd.readable.Key, shownPartBytes),
			valueSize: contentOf(record.Value, 0).size, value: format(shown, as), moreHeaders: len(record.Headers) - shownHeaders}
		d.isRedriven = sentLetters{}.has(r, letterOf(record, rd.partition), rd.metadata.TopicID)
		d.key.origin, d.valueOrigin = originOf(rd.key), originOf(rd.value)
		for _, h := range record.Headers[:min(len(record.Headers), shownHeaders)] {
			d.headers = append(d.headers, header{contentOf(h.Key, rowBytes), contentOf(h.Value, shownPartBytes)})
		}
		page = web.View{Title: fmt.Sprintf("Partition %d, offset %d", d.partition, d.offset), Body: recordPage(r, d), Parents: belowRecords(rd.topic)}
		return nil
	})
	return page, err
}

// raw sends the bytes of one part of a record.
func (p *pages) raw(w http.ResponseWriter, r *web.Request) error {
	return p.withRecord(r, func(rd *reader, record *batch.Record) error {
		var data []byte
		part := r.Param("part")
		switch i, err := strconv.Atoi(part); {
		case part == "" || part == "value":
			part, data = "value", record.Value
		case part == "key":
			data = record.Key
		case err == nil && i >= 0 && i < len(record.Headers):
			part, data = "header-"+web.ID(i), record.Headers[i].Value
		default:
			return web.Invalid("part: write key, value, or the number of one of the record's headers, from 0 on.")
		}
		if data == nil {
			return web.NotFound("This part of the record is null, so it has no bytes.")
		}
		attach(w, "application/octet-stream", fmt.Sprintf("%s-%d-%d-%s.bin", rd.topic, rd.partition, record.Offset, part))
		w.Header().Set("Content-Length", strconv.Itoa(len(data)))
		_, _ = (&flushingWriter{w: w}).Write(data) // the browser sees from the length that a response was cut
		return nil
	})
}
