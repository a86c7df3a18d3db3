package dump

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/gregorbroker/gregor/controller/records"
	groups "github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
)

// topicOf splits the name of a partition's directory, such as "topic-3" or "topic-3.<id>-delete", into
// the topic and the remaining text.
func topicOf(folder string) (topic, rest string) {
	name, _ := retired.CutSuffix(folder)
	i := strings.LastIndexByte(name, '-')
	if i < 0 {
		return folder, ""
	}
	return folder[:i], folder[i+1:]
}

func isSnapshot(name string) bool { return strings.Contains(name, checkpointSuffix) }

// place returns the first fields of a record's line: its offset and timestamp.
func place(r *batch.Record) []field {
	return []field{num("offset", r.Offset), num("timestamp", r.Timestamp)}
}

// record prints a data record. If the format of the record is known, its content is decoded.
func (l *log) record(r *batch.Record) {
	fields := place(r)
	switch l.decoder {
	case Metadata:
		fields = append(fields, metadata(r.Value)...)
	case Groups:
		fields = append(fields, group(r.Key, r.Value)...)
	case Transactions:
		fields = append(fields, state(staterecords.Transactions, r)...)
	case Shares:
		fields = append(fields, state(staterecords.Shares, r)...)
	case Remote:
		fields = append(fields, remoteMetadata(r.Value)...)
	default:
		fields = append(fields, data("key", r.Key), data("value", r.Value))
	}
	if len(r.Headers) > 0 {
		fields = append(fields, headers(r.Headers))
	}
	l.out.line("record", fields...)
}

func headers(list []batch.Header) field {
	var b strings.Builder
	b.WriteByte('[')
	for i, h := range list {
		if i > 0 {
			b.WriteByte(',')
		}
		v := data("value", h.Value)
		fmt.Fprintf(&b, `{"key":%s,"%s":%s}`, quote(string(h.Key)), v.name, v.value)
	}
	b.WriteByte(']')
	return field{"headers", b.String()}
}

// metadata decodes a record of the metadata log. Unknown records are printed without decoding.
func metadata(value []byte) []field {
	rec, version, err := records.Parse(value)
	if err != nil {
		return []field{data("value", value), text("undecoded", err.Error())}
	}
	hide(rec)
	return []field{text("type", typeName(rec)), num("version", version), {"data", encode(reflect.ValueOf(rec))}}
}

// hidden is printed instead of a secret.
const hidden = "[hidden]"

// hide replaces secrets in a record.
func hide(rec records.Record) {
	switch r := rec.(type) {
	case *records.UserScramCredentialRecord:
		r.Salt, r.StoredKey, r.ServerKey = []byte(hidden), []byte(hidden), []byte(hidden)
	case *records.ConfigRecord:
		if d, ok := configs.Lookup(configs.Broker, r.Name); r.Value != nil && (!ok && mayBeSecret(r.Name) || ok && d.Sensitive) {
			s := hidden
			r.Value = &s
		}
	}
}

// mayBeSecret reports whether the value of an unknown configuration key may be a secret, because the key
// ends like a known secret key. Unknown keys are keys with a listener prefix or keys of a plug-in.
func mayBeSecret(name string) bool {
	for _, end := range []string{"password", "secret", "jaas.config", "keystore.key", "passphrase"} {
		if strings.HasSuffix(name, end) {
			return true
		}
	}
	return false
}

// group decodes a record of __consumer_offsets.
func group(key, value []byte) []field {
	k, err := groups.ParseKey(key)
	if err != nil {
		return []field{data("key", key), data("value", value), text("undecoded", err.Error())}
	}
	fields := []field{text("type", strings.TrimSuffix(typeName(k), "Key")), {"key", encode(reflect.ValueOf(k))}}
	v, version, err := groups.ParseValue(k, value)
	switch {
	case err != nil:
		return append(fields, data("value", value), text("undecoded", err.Error()))
	case v == nil:
		return append(fields, field{"value", "null"})
	}
	return append(fields, num("version", version), field{"value", encode(reflect.ValueOf(v))})
}

// state decodes a record of __transaction_state or __share_group_state.
func state(kind staterecords.RecordType, r *batch.Record) []field {
	key, value, version, err := kind.Parse(r.Key, r.Value)
	switch {
	case err != nil:
		return []field{data("key", r.Key), data("value", r.Value), text("undecoded", err.Error())}
	case value == nil:
		return []field{text("type", strings.TrimSuffix(typeName(key), "Key")), {"key", encode(reflect.ValueOf(key))}, {"value", "null"}}
	}
	return []field{text("type", strings.TrimSuffix(typeName(key), "Key")), {"key", encode(reflect.ValueOf(key))}, num("version", version), {"value", encode(reflect.ValueOf(value))}}
}

// controlNames maps the types of control records to the names that Kafka prints.
var controlNames = map[batch.ControlType]string{
	batch.ControlAbort: "ABORT", batch.ControlCommit: "COMMIT", batch.ControlLeaderChange: "LEADER_CHANGE",
	batch.ControlSnapshotHeader: "SNAPSHOT_HEADER", batch.ControlSnapshotFooter: "SNAPSHOT_FOOTER",
	batch.ControlKRaftVersion: "KRAFT_VERSION", batch.ControlKRaftVoters: "KRAFT_VOTERS",
}

// control prints a control record.
func (l *log) control(r *batch.Record) {
	fields := place(r)
	t, err := batch.ControlTypeOf(r.Key)
	name, known := controlNames[t]
	if err != nil || !known {
		l.out.line("control", append(fields, data("key", r.Key), data("value", r.Value))...)
		return
	}
	fields = append(fields, text("type", name))
	if m, err := batch.ParseEndTxnMarker(t, r.Value); err == nil {
		l.out.line("control", append(fields, num("coordinatorEpoch", m.CoordinatorEpoch))...)
		return
	}
	m, err := batch.ParseControlMessage(t, r.Value)
	if err != nil {
		l.out.line("control", append(fields, data("value", r.Value), text("undecoded", err.Error()))...)
		return
	}
	l.out.line("control", append(fields, field{"data", encode(reflect.ValueOf(m))})...)
}
