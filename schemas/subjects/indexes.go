package subjects

import (
	"strings"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/protobuf"
)

// A Protobuf record names its message by indexes, which a serializer takes from its own copy of the schema. Equivalent
// schemas can have different indexes, because only some count the entry of a map. These must not share an id.
//
// Texts and descriptors are both stored as text. Unlike Confluent's registry, gregor answers the registration of a
// descriptor with that descriptor, because Python's deserializer may get it from the client's cache. A descriptor finds
// the version that has its text and its indexes. The exceptions are files with message sets, and custom options that
// have source retention, an expanded Any, an enum value as a number, or a map entry without its key or value.

// IsDescriptor reports whether a valid schema is the base64 of a FileDescriptorProto.
func (s *Schema) IsDescriptor() bool {
	return s.Format == schemas.Protobuf && strings.TrimSpace(s.Text) != "" && !strings.ContainsAny(s.Text, ";{")
}

// javaDescriptorName is the name that Java's serializer gives to each descriptor that it sends.
const javaDescriptorName = "default"

// skipsMapEntries reports how the client counts. Java's serializer skips the entries if it asks for normalization.
func (r *Request) skipsMapEntries(parsed *schemas.Schema) bool {
	fromJava := !r.IsDescriptor() || parsed.Protobuf().DescriptorName() == javaDescriptorName
	return r.SkipsMapEntries || r.Normalize && fromJava
}

// withIndexes parses v, and the text that has the indexes of the client.
func (c *candidate) withIndexes(v *Version) (stored, own *protobuf.Schema, _ error) {
	ofVersion, err := c.state.Parse(c.Parser, v.Subject, &v.Schema)
	if err != nil {
		return nil, nil, err
	}
	ofClient, err := c.state.Parse(c.Parser, c.Subject, &c.Schema)
	if err != nil {
		return nil, nil, err
	}
	return ofVersion.Protobuf(), ofClient.Protobuf(), nil
}

// hasIndexesOf reports whether the client's records mean the same with an equivalent version.
func (c *candidate) hasIndexesOf(v *Version) (bool, error) {
	if _, name := Split(c.Subject); name == c.parsed.Protobuf().DescriptorName() {
		return true, nil // serializers register an import under its path, and write no record with that id
	}
	stored, own, err := c.withIndexes(v)
	if err != nil {
		return false, err
	}
	same := protobuf.SameIndexes(stored, own)
	if !same && c.otherIndexes == nil {
		c.otherIndexes = v
	}
	return same, nil
}

// settleForOtherIndexes answers a look-up, which cannot add the right version. With normalization it finds the other one,
// as Confluent's registry does: most serializers write only top-level messages, whose indexes are the same.
func (c *candidate) settleForOtherIndexes() (*Version, error) {
	stored, own, err := c.withIndexes(c.otherIndexes)
	if err != nil {
		return nil, err
	}
	if c.Normalize || protobuf.ReadsIndexes(stored, own) {
		return c.otherIndexes, nil
	}
	return nil, Errorf(NoSchema, "Schema not found: version %d numbers its nested messages differently, so records would be misread. "+
		"Let the serializer register its schema once, or declare map fields after the nested messages in its file. "+
		"With normalize the version is found, but records that are nested messages are then misread without an error.", c.otherIndexes.Number)
}
