package parts

import (
	"encoding/binary"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const maxHeaders = 100_000

var errTooManyHeaders = fmt.Errorf("a record has more than %s headers; 'gregor consume' reads it", web.Number(maxHeaders))

// Decompress returns a batch without compression, whose records need little memory. It appends to `buffer` if there is a codec.
func Decompress(buffer []byte, v batch.View, limit int64) (_ batch.View, err error) {
	const codecAt, codecBits = 22, 0b111 // in the attributes
	if v.Codec() != batch.None {
		buffer = append(buffer, v[:batch.HeaderSize]...)
		buffer[codecAt] &^= codecBits
		v, err = batch.Decompress(buffer, v.Codec(), v.Payload(), limit)
	}
	if err == nil && hasTooManyHeaders(v.Payload()) {
		err = errTooManyHeaders
	}
	return v, err
}

// hasTooManyHeaders reads the counts of headers before an iterator allocates them. An empty header has 2 bytes in a
// batch, and 48 in memory. The iterator reports damaged records.
func hasTooManyHeaders(records []byte) bool {
	// number returns the next varint, and field the bytes that it counts.
	number := func(data *[]byte) int64 {
		n, size := binary.Varint(*data)
		if size <= 0 {
			size = len(*data)
		}
		*data = (*data)[size:]
		return n
	}
	field := func(data *[]byte) (content []byte) {
		n := max(number(data), 0)
		n = min(n, int64(len(*data)))
		content, *data = (*data)[:n], (*data)[n:]
		return content
	}
	for len(records) > maxHeaders {
		if record := field(&records); len(record) > maxHeaders {
			record = record[1:] // attributes
			number(&record)     // timestamp
			number(&record)     // offset
			field(&record)      // key
			field(&record)      // value
			if number(&record) > maxHeaders {
				return true
			}
		}
	}
	return false
}
