package schemas

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The record headers that can carry the schema id instead of the key or the value.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// The first byte of a schema id says which kind follows.
const (
	magicNumber = 0
	magicGUID   = 1
)

// ErrNoSchemaID is the error for data that no serializer of a registry wrote.
var ErrNoSchemaID = errors.New("the data does not begin with a schema id")

// ID names the schema of a record: by GUID if IsGUID is set, and otherwise by Number.
type ID struct {
	Number int32
	GUID   [16]byte
	IsGUID bool
}

// String returns the number, or the GUID as a UUID.
func (id ID) String() string {
	if g := id.GUID; id.IsGUID {
		return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	}
	return fmt.Sprint(id.Number)
}

// Payload is a key or value without its schema id. The message indexes of Protobuf follow the id, so they are either
// in the header or at the start of the data.
type Payload struct {
	data       []byte
	headerRest []byte
	inHeader   bool
}

// Len returns the size of the payload in bytes.
func (p Payload) Len() int { return len(p.data) }

// Bytes returns the payload without a copy.
func (p Payload) Bytes() []byte { return p.data }

// Unframe splits a record's key or value into the schema id and the payload. header is the value of the record's last
// KeyHeader or ValueHeader, or nil. The only error is ErrNoSchemaID. Unframe does not allocate.
func Unframe(data, header []byte) (ID, Payload, error) {
	if header != nil {
		id, rest, err := cutID(header)
		return id, Payload{data, rest, true}, err
	}
	id, rest, err := cutID(data)
	return id, Payload{data: rest}, err
}

func cutID(b []byte) (id ID, rest []byte, err error) {
	switch {
	case len(b) >= 5 && b[0] == magicNumber:
		return ID{Number: int32(binary.BigEndian.Uint32(b[1:]))}, b[5:], nil
	case len(b) >= 17 && b[0] == magicGUID:
		return ID{GUID: [16]byte(b[1:]), IsGUID: true}, b[17:], nil
	}
	return ID{}, nil, ErrNoSchemaID
}

// AppendID appends the prefix of a key or value that has the schema with this number. Schema.Encode appends the rest.
func AppendID(dst []byte, number int32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, magicNumber), uint32(number))
}
