package produce

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/batch"
)

// anyPartition lets the sender choose the partition.
const anyPartition = -1

// line is a line of the input, and the record that it should become.
type line struct {
	number     int
	key, value []byte
	headers    []batch.Header
	timestamp  int64 // in ms; batch.NoTimestamp means the time of sending
	partition  int32
	size       int   // see recordSize
	err        error // why the line is bad
}

// parseFunc appends the records of a line, which may be none. They may keep the text.
type parseFunc func(lines []line, text []byte) ([]line, error)

// ParseWith returns the Parse of an Input for a function that returns the record of each line.
func ParseWith(parse func(string) (*kgo.Record, error)) parseFunc {
	return func(lines []line, text []byte) ([]line, error) {
		r, err := parse(string(text))
		if err != nil {
			return lines, err
		}
		l := line{key: r.Key, value: r.Value, timestamp: batch.NoTimestamp, partition: r.Partition}
		for _, h := range r.Headers {
			l.headers = append(l.headers, batch.Header{Key: []byte(h.Key), Value: h.Value})
		}
		return append(lines, l), nil
	}
}
