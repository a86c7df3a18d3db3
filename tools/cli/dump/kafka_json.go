package dump

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/records"
	groups "github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/msgspec"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// fieldsByType maps the name of a record's type to the descriptions of its fields.
var fieldsByType = sync.OnceValue(func() map[string][]msgspec.Field {
	out := map[string][]msgspec.Field{}
	for _, text := range []string{records.Schemas, groups.Schemas, staterecords.Schemas} {
		messages, _ := msgspec.Parse(text) // the generator of the records has parsed the same text
		for _, m := range messages {
			out[m.Name] = m.Fields
		}
	}
	return out
})

var wordStart = lazyregexp.New(`([a-z])([A-Z])`)

// decodeAsKafka returns the texts that kafka-dump-log prints for a record of an internal topic. A text is empty if
// nothing is printed for it. Both are empty for the decoder Plain.
func decodeAsKafka(d Decoder, r *batch.Record) (key, value string) {
	var k, v any
	var version int16
	var err error
	switch d {
	case Metadata:
		rec, version, err := records.Parse(r.Value)
		if err != nil {
			return "", fmt.Sprintf("Error at %d, skipping. %v", r.Offset, err)
		}
		hide(rec)
		name := strings.ToUpper(wordStart.ReplaceAllString(memberName(typeName(rec)), "${1}_$2"))
		return "", fmt.Sprintf(`{"type":"%s","version":%d,"data":%s}`, name, version, kafkaJSON(rec, version))
	case Remote:
		rec, err := catalog.Decode(r.Value)
		if err != nil {
			return "", fmt.Sprintf("Error at offset %d, skipping. %v", r.Offset, err)
		}
		return "", remoteMetadataAsKafka(&rec)
	case Groups:
		var parsed groups.Record
		if parsed, err = groups.ParseKey(r.Key); err == nil {
			k = parsed
			v, version, err = groups.ParseValue(parsed, r.Value)
		}
	case Transactions:
		k, v, version, err = staterecords.Transactions.Parse(r.Key, r.Value)
	case Shares:
		k, v, version, err = staterecords.Shares.Parse(r.Key, r.Value)
	default:
		return "", ""
	}
	switch {
	case k == nil && (errors.Is(err, groups.ErrUnknown) || staterecords.IsUnknown(err)):
		return fmt.Sprintf("Unknown record type %d at offset %d, skipping.", int16(binary.BigEndian.Uint16(r.Key)), r.Offset), ""
	case err != nil:
		return fmt.Sprintf("Error at offset %d, skipping. %v", r.Offset, err), ""
	}
	key = fmt.Sprintf(`{"type":"%d","data":%s}`, binary.BigEndian.Uint16(r.Key), kafkaJSON(k, 0))
	if v == nil {
		return key, "<DELETE>"
	}
	return key, fmt.Sprintf(`{"version":"%d","data":%s}`, version, kafkaJSON(v, version))
}

// controlJSON returns a control message as Kafka's JSON converters write it.
func controlJSON(m batch.ControlMessage) string {
	text := encode(reflect.ValueOf(m))
	if known, _, found := strings.Cut(text, `,"history":`); found { // Kafka does not know this field of SnapshotHeader
		return known + "}"
	}
	if change, ok := m.(*batch.LeaderChange); ok && change.Version == 0 { // the only field that not all versions have
		return strings.ReplaceAll(text, `,"voterDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA"`, "")
	}
	return text
}

// jsonWriter writes a record like Kafka's JSON converters. Unlike encode, it leaves out the fields that the version
// lacks and the tagged fields with default values, and writes bytes as base64.
type jsonWriter struct {
	strings.Builder
	version   int16
	consumers bool // the record is a classic group of consumers, whose subscriptions and assignments are decoded
}

func kafkaJSON(rec any, version int16) string {
	w := jsonWriter{version: version}
	if g, ok := rec.(*groups.GroupMetadataValue); ok {
		w.consumers = g.ProtocolType == "consumer"
	}
	w.object(reflect.ValueOf(rec).Elem(), fieldsByType()[typeName(rec)])
	return w.String()
}

func (w *jsonWriter) object(v reflect.Value, fields []msgspec.Field) {
	w.WriteByte('{')
	comma := ""
	for i := range fields {
		f := &fields[i]
		if f.Name == "LastProducerEpoch" { // kafka-dump-log skips this private tag
			continue
		}
		if value := v.FieldByName(f.Name); f.Versions.Has(w.version) && !(f.TaggedIn(w.version) && isDefault(value, f)) {
			w.WriteString(comma + `"` + memberName(f.Name) + `":`)
			w.value(value, f)
			comma = ","
		}
	}
	w.WriteByte('}')
}

func isDefault(v reflect.Value, f *msgspec.Field) bool {
	switch {
	case f.Default == "null":
		return v.IsNil()
	case f.Default != "":
		return encode(v) == f.Default
	case v.Kind() == reflect.Slice: // null is not the default, which is empty
		return v.Len() == 0 && (!v.IsNil() || f.Nullable.Empty())
	case v.Kind() == reflect.Pointer:
		return !v.IsNil() && v.Elem().IsZero()
	}
	return v.IsZero()
}

func (w *jsonWriter) value(v reflect.Value, f *msgspec.Field) {
	kind := v.Kind()
	switch {
	case (kind == reflect.Pointer || kind == reflect.Slice && f.Nullable.Has(w.version)) && v.IsNil():
		w.WriteString("null")
	case kind == reflect.Pointer:
		w.value(v.Elem(), f)
	case kind == reflect.Struct:
		w.object(v, f.Fields)
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		decoded := ""
		if w.consumers {
			decoded = consumerJSON(f.Name, v.Bytes())
		}
		w.WriteString(cmp.Or(decoded, base64JSON(v.Bytes())))
	case kind == reflect.Slice:
		w.WriteByte('[')
		for i := range v.Len() {
			if i > 0 {
				w.WriteByte(',')
			}
			w.value(v.Index(i), f)
		}
		w.WriteByte(']')
	case kind == reflect.Float64:
		w.WriteString(command.JavaDouble(v.Float()))
	default:
		put(&w.Builder, v)
	}
}

func base64JSON(b []byte) string {
	if string(b) == hidden {
		return quote(hidden)
	}
	return quote(base64.StdEncoding.EncodeToString(b))
}

// consumerJSON returns the subscription or the assignment of a consumer, or "" if the bytes are something else.
func consumerJSON(field string, b []byte) string {
	type topic struct {
		Topic      string
		Partitions []int32
	}
	plain := func(v any) string { return encode(reflect.ValueOf(v)) }
	userData := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return base64JSON(b)
	}
	var topics []topic
	if a := new(kmsg.ConsumerMemberAssignment); field == "Assignment" && a.ReadFrom(b) == nil {
		for _, t := range a.Topics {
			topics = append(topics, topic{t.Topic, t.Partitions})
		}
		return fmt.Sprintf(`{"assignedPartitions":%s,"userData":%s}`, plain(topics), userData(a.UserData))
	}
	s := new(kmsg.ConsumerMemberMetadata)
	if field != "Subscription" || s.ReadFrom(b) != nil || s.Version < 0 {
		return ""
	}
	for _, t := range s.OwnedPartitions {
		topics = append(topics, topic{t.Topic, t.Partitions})
	}
	added := []string{`,"ownedPartitions":` + plain(topics), `,"generationId":` + plain(s.Generation), `,"rackId":` + plain(s.Rack)} // by versions 1 to 3
	return fmt.Sprintf(`{"topics":%s,"userData":%s%s}`, plain(s.Topics), userData(s.UserData), strings.Join(added[:min(s.Version, 3)], ""))
}
