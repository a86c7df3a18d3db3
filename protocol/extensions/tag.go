package extensions

import (
	"encoding/json"
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tag is a tagged field whose value is a T. A response to a client has the field only if the request has it, unless
// the tag's comment says otherwise. All other responses have the same bytes as Kafka's.
//
// If a request and its response have different payloads under one number, each has its own Tag.
type Tag[T any] struct {
	number uint32
	// A function that is nil stands for JSON.
	encode func(T) []byte
	decode func([]byte) (T, error)
}

// Number is for encoders that do not use kmsg.
func (t Tag[T]) Number() uint32 { return t.number }

// Ask adds the field without a value. A request asks for the value in this way.
func (t Tag[T]) Ask(tags *kmsg.Tags) { Flag(t.number).Set(tags) }

// In reports whether the field is present, whatever its value.
func (t Tag[T]) In(tags *kmsg.Tags) bool { return Flag(t.number).In(tags) }

// Set adds the field.
func (t Tag[T]) Set(tags *kmsg.Tags, value T) {
	if t.encode != nil {
		tags.Set(t.number, t.encode(value))
		return
	}
	text, _ := json.Marshal(value) // payloads have only numbers and texts, which cannot fail
	tags.Set(t.number, text)
}

// Get returns the value. It returns the zero value and false if the field is absent or malformed.
func (t Tag[T]) Get(tags *kmsg.Tags) (value T, ok bool) {
	value, found, err := t.Read(tags)
	return value, found && err == nil
}

// Read is like Get, but distinguishes an absent field from a malformed one, which is found and has an error.
func (t Tag[T]) Read(tags *kmsg.Tags) (value T, found bool, err error) {
	data, found := find(tags, t.number)
	switch {
	case !found:
	case t.decode != nil:
		value, err = t.decode(data)
	default:
		value, err = decodeJSON[T](data)
	}
	return value, found, err
}

// Flag is a tagged field without a value.
type Flag uint32

// Set adds the field.
func (f Flag) Set(tags *kmsg.Tags) { tags.Set(uint32(f), nil) }

// In reports whether the field is present.
func (f Flag) In(tags *kmsg.Tags) bool {
	_, found := find(tags, uint32(f))
	return found
}

// Unbound is the number of a tag whose payload is the state of a package above this one. That package calls Bind once.
type Unbound uint32

// Bind gives a number its payload. If both functions are nil, the value is JSON.
func Bind[T any](number Unbound, encode func(T) []byte, decode func([]byte) (T, error)) Tag[T] {
	return Tag[T]{uint32(number), encode, decode}
}

// find allocates nothing for a message without unknown tags. `tags` may be nil.
func find(tags *kmsg.Tags, number uint32) (data []byte, found bool) {
	if tags == nil || tags.Len() == 0 {
		return nil, false
	}
	tags.Each(func(n uint32, value []byte) {
		if n == number {
			data, found = value, true
		}
	})
	return data, found
}

var errLength = errors.New("a tagged field has the wrong length")

func decodeJSON[T any](data []byte) (T, error) {
	var value, zero T
	if err := json.Unmarshal(data, &value); err != nil {
		return zero, err
	}
	return value, nil
}

// encodeBytes and decodeBytes do not copy a slice.
func encodeBytes[T ~[]byte | ~string](value T) []byte { return []byte(value) }

func decodeBytes[T ~[]byte | ~string](data []byte) (T, error) { return T(data), nil }

func encodeInt64(n int64) []byte { return kbin.AppendInt64(nil, n) }

func decodeInt64(data []byte) (int64, error) {
	r := kbin.Reader{Src: data}
	n := r.Int64()
	return n, r.Complete()
}
