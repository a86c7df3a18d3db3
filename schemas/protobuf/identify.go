package protobuf

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// A writer that has not registered its own schema may count the entries of maps in another way than the stored text does
// (placeholders.go). Its indexes then name a neighbour of its message. Often the record itself shows that.

// maxCandidates limits the messages against which one record is checked.
const maxCandidates = 32

// Identify returns the full name of a record's message. That is the one which the indexes name, unless the data cannot be
// that message, and can be only one of those that a writer may have meant. If the data suggests another message without
// proving it, the result is an error.
func (s *Schema) Identify(indexes, data []byte) (string, error) {
	named, _, err := s.CutIndexes(indexes)
	candidates := s.candidates(indexes)
	if len(candidates) < 2 {
		return named, err
	}
	if _, hasAllFields := s.fit(named, data); hasAllFields {
		return named, nil
	}
	var possible, exact []string
	for _, y := range candidates {
		isValid, hasAllFields := s.fit(y.name, data)
		if isValid {
			possible = append(possible, y.name)
		}
		if hasAllFields {
			exact = append(exact, y.name)
		}
	}
	switch {
	case len(exact) == 0:
		return named, err
	case len(possible) == 1:
		return exact[0], nil
	}
	others := slices.DeleteFunc(possible, func(name string) bool { return name == exact[0] })
	return "", fmt.Errorf("the record may be %s or %s, because serializers number the messages beside a map field differently: "+
		"let its writer register its schema, or declare maps after nested messages", exact[0], others[0])
}

// SkipIndexes returns the data after the message indexes at the start of b. Identify says whether these are valid.
func SkipIndexes(b []byte) (rest []byte) {
	count, size := binary.Varint(b)
	for ; size > 0 && count > 0; count-- {
		b = b[size:]
		_, size = binary.Varint(b)
	}
	return b[max(0, size):]
}

// candidates returns the messages that indexes can mean, whichever entries of maps the writer has counted. It returns
// nothing if they are too many.
func (s *Schema) candidates(indexes []byte) []*symbol {
	count, size := binary.Varint(indexes)
	if count < 2 { // no map comes before a top-level message
		return nil
	}
	found := []*symbol{{nested: s.messages()}}
	for range count {
		indexes = indexes[size:]
		var i int64
		i, size = binary.Varint(indexes)
		var inner []*symbol
		for _, y := range found {
			inner = append(inner, y.nestedAround(i)...)
		}
		if size <= 0 || len(inner) == 0 || len(inner) > maxCandidates {
			return nil
		}
		found = inner
	}
	return found
}

// nestedAround returns the nested messages that have an index if some of the entries of maps come before them.
func (y *symbol) nestedAround(index int64) []*symbol {
	if index < 0 || index >= int64(len(y.nested)) {
		return nil
	}
	messages := slices.DeleteFunc(slices.Clone(y.nested), func(y *symbol) bool { return y.isMap })
	entries := len(y.nested) - len(messages)
	return messages[max(0, int(index)-entries):min(int(index)+1, len(messages))]
}

// fit reports whether data is valid for a message, and whether it also has no unknown field.
func (s *Schema) fit(message string, data []byte) (isValid, hasAllFields bool) {
	c, m, err := s.findDescriptor(message)
	if err != nil {
		return false, false
	}
	scan := scanner{compiled: c}
	isValid = scan.message(m, data, 0) == nil
	return isValid, isValid && !scan.sawUnknown
}
