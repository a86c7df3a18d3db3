package protobuf

import (
	"encoding/binary"
	"errors"
	"slices"
)

var errIndexes = errors.New("the message indexes after the schema id name no message of the schema")

// messages returns the top-level messages. A file that only re-exports another has the messages of that one.
func (s *Schema) messages() []*symbol {
	if f := s.main; len(f.messages) == 0 && len(f.PublicDependency) == 1 {
		if exported := s.files[f.Dependency[f.PublicDependency[0]]]; exported != nil {
			return exported.messages
		}
	}
	return s.main.messages
}

// CutIndexes reads the message indexes at the start of b, and returns the full name of that message. The indexes are
// zigzag varints: their count, then the position at each level. The count 0 and an empty b mean the first message.
func (s *Schema) CutIndexes(b []byte) (message string, rest []byte, err error) {
	count, size := binary.Varint(b)
	level := s.messages()
	if count < 0 || size <= 0 && len(b) > 0 || len(level) == 0 {
		return "", nil, errIndexes
	}
	chosen, rest := level[0], b[size:]
	for range count {
		i, size := binary.Varint(rest)
		if size <= 0 || i < 0 || i >= int64(len(level)) {
			return "", nil, errIndexes
		}
		if chosen = messageAt(level, int(i)); chosen == nil {
			return "", nil, errIndexes
		}
		level, rest = chosen.nested, rest[size:]
	}
	return chosen.name, rest, nil
}

// find returns the message with a full or local name and its indexes, or nil. The name "" finds the first message.
func find(level []*symbol, name string) (*symbol, []int) {
	for i, y := range level {
		if !y.isMap && (name == "" || name == y.name || name == y.localName()) {
			return y, []int{i}
		}
		if inner, path := find(y.nested, name); inner != nil {
			return inner, slices.Insert(path, 0, i)
		}
	}
	return nil, nil
}

// HasMessage reports whether a record of s can be the message with this full name.
func (s *Schema) HasMessage(name string) bool { return hasMessage(s.messages(), name) }

func hasMessage(level []*symbol, name string) bool {
	return slices.ContainsFunc(level, func(y *symbol) bool { return !y.isMap && y.name == name || hasMessage(y.nested, name) })
}

func appendIndexes(dst []byte, path []int) []byte {
	if len(path) == 1 && path[0] == 0 {
		path = nil
	}
	dst = binary.AppendVarint(dst, int64(len(path)))
	for _, i := range path {
		dst = binary.AppendVarint(dst, int64(i))
	}
	return dst
}
