package protobuf

import (
	"encoding/base64"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

const anyMessage = "google.protobuf.Any"

// anyTypes finds the types of the Any values in one record.
type anyTypes struct {
	*dynamicpb.Types
	unreadable map[string]bool // the type URLs of content that does not fit its type
}

// FindMessageByURL also finds the built-in types of Google, which a schema need not import to have them in an Any.
func (t anyTypes) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if t.unreadable[url] {
		return nil, protoregistry.NotFound
	}
	if found, err := t.Types.FindMessageByURL(url); err == nil {
		return found, nil
	}
	found, err := protoregistry.GlobalTypes.FindMessageByURL(url)
	if err != nil || googleFile(found.Descriptor().ParentFile().Path()) == nil {
		return nil, protoregistry.NotFound
	}
	return found, nil
}

// partsWriter writes a message that protojson refuses because of one value in it, such as an Any of an unknown type
// or a Timestamp after the year 9999. Such a value is written with its fields, and all else as protojson does.
type partsWriter struct {
	types   anyTypes
	options protojson.MarshalOptions
	// inRefused is set below a well-known type that protojson has refused. Trying it at each level would take quadratic time.
	inRefused bool
}

func (w partsWriter) message(m protoreflect.Message) *jsontree.Value {
	name := m.Descriptor().FullName()
	if name == anyMessage {
		return w.packed(m)
	}
	if name.Parent() == "google.protobuf" && !w.inRefused {
		text, err := w.options.Marshal(m.Interface())
		if parsed, invalid := jsontree.Parse(text); err == nil && invalid == nil {
			return parsed
		}
		w.inRefused = true
	}
	object := &jsontree.Value{Kind: jsontree.Object}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); m.Has(field) || !field.HasPresence() {
			object.Items = append(object.Items, member(field.TextName(), w.field(field, m.Get(field))))
		}
	}
	var extensions []*jsontree.Value
	for field, v := range m.Range {
		if field.IsExtension() {
			extensions = append(extensions, member(field.TextName(), w.field(field, v)))
		}
	}
	object.Items = append(object.Items, jsontree.SortedByKey(extensions)...)
	return object
}

// packed writes an Any. Content that cannot be read is base64 in the member "value".
func (w partsWriter) packed(m protoreflect.Message) *jsontree.Value {
	fields := m.Descriptor().Fields()
	url, data := m.Get(fields.ByName("type_url")).String(), m.Get(fields.ByName("value")).Bytes()
	object := &jsontree.Value{Kind: jsontree.Object}
	if url == "" && len(data) == 0 {
		return object
	}
	members := []*jsontree.Value{member("value", jsonString(base64.StdEncoding.EncodeToString(data)))}
	if typ, err := w.types.FindMessageByURL(url); err == nil {
		content := typ.New()
		if (proto.UnmarshalOptions{Resolver: w.types}).Unmarshal(data, content.Interface()) == nil {
			inner := w.message(content)
			members = inner.Items
			if inner.Kind != jsontree.Object || slices.Contains(objectsInValue, typ.Descriptor().FullName()) {
				members = []*jsontree.Value{member("value", inner)}
			}
		}
	}
	object.Items = slices.Insert(members, 0, member("@type", jsonString(url)))
	return object
}

// objectsInValue has the well-known types that can be JSON objects, and that an Any still has in its member "value".
var objectsInValue = []protoreflect.FullName{anyMessage, "google.protobuf.Struct", "google.protobuf.Value", "google.protobuf.Empty"}

func (w partsWriter) field(field protoreflect.FieldDescriptor, v protoreflect.Value) *jsontree.Value {
	switch {
	case field.IsList():
		list := &jsontree.Value{Kind: jsontree.Array}
		for i := range v.List().Len() {
			list.Items = append(list.Items, w.single(field, v.List().Get(i)))
		}
		return list
	case field.IsMap():
		entries := map[string]*jsontree.Value{}
		for key, entry := range v.Map().Range {
			entries[key.String()] = w.single(field.MapValue(), entry)
		}
		object := &jsontree.Value{Kind: jsontree.Object}
		for _, key := range slices.Sorted(maps.Keys(entries)) {
			object.Items = append(object.Items, member(key, entries[key]))
		}
		return object
	}
	return w.single(field, v)
}

func (w partsWriter) single(field protoreflect.FieldDescriptor, v protoreflect.Value) *jsontree.Value {
	switch v := v.Interface().(type) {
	case protoreflect.Message:
		return w.message(v)
	case protoreflect.EnumNumber:
		if known := field.Enum().Values().ByNumber(v); known != nil {
			return jsonString(string(known.Name()))
		}
	case []byte:
		return jsonString(base64.StdEncoding.EncodeToString(v))
	case string, int64, uint64:
		return jsonString(fmt.Sprint(v))
	case bool:
		return &jsontree.Value{Kind: jsontree.Bool, Text: strconv.FormatBool(v)}
	case float32:
		return jsonFloat(float64(v), 32)
	case float64:
		return jsonFloat(v, 64)
	}
	return &jsontree.Value{Kind: jsontree.Number, Text: v.String()}
}

func jsonFloat(f float64, bits int) *jsontree.Value {
	format := byte('f')
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return jsonString("NaN")
	case math.IsInf(f, 1):
		return jsonString("Infinity")
	case math.IsInf(f, -1):
		return jsonString("-Infinity")
	case size >= 1e21 || size < 1e-6 && size > 0:
		format = 'e'
	}
	return &jsontree.Value{Kind: jsontree.Number, Text: strconv.FormatFloat(f, format, -1, bits)}
}

func jsonString(text string) *jsontree.Value {
	return &jsontree.Value{Kind: jsontree.String, Text: strings.ToValidUTF8(text, "\uFFFD")}
}

func member(key string, v *jsontree.Value) *jsontree.Value {
	v.Key = strings.ToValidUTF8(key, "\uFFFD")
	return v
}
