package subjects

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas"
)

// Record is a record of the topic, in the format of Confluent's registry. A nil Value is a tombstone.
//
//	keytype         value
//	SCHEMA          subject, version, id, schema, deleted; optionally schemaType, references, metadata, ruleSet.
//	                A tombstone is a permanent deletion
//	CONFIG, MODE    the settings, or mode. The key of the default context has no subject
//	DELETE_SUBJECT  subject, and the version up to which all are soft-deleted
//	CONTEXT         tenant and context, which the key has too
//	CLEAR_SUBJECT   removes soft-deleted versions; gregor only reads it
//
// A reader skips a record that gives a used id to another schema.
type Record struct{ Key, Value []byte }

// The values of keytype.
const (
	schemaRecord  = "SCHEMA"
	configRecord  = "CONFIG"
	modeRecord    = "MODE"
	deleteRecord  = "DELETE_SUBJECT"
	clearRecord   = "CLEAR_SUBJECT"
	contextRecord = "CONTEXT"
	noopRecord    = "NOOP"
)

// recordKey has its fields in Confluent's order, because compaction compares bytes.
type recordKey struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	Tenant  string `json:"tenant,omitempty"`
	Context string `json:"context,omitempty"`
	Magic   int    `json:"magic"`
	// Seq is the offset at which a node of Redpanda has expected its record. A record at another offset has lost a race.
	Seq *ids.Offset `json:"seq,omitempty"`
}

// recordKeys are all spellings of one key that the topic may have. Each needs its own tombstone, or compaction would bring an old value back.
type recordKeys []string

func (k recordKeys) last() string { return k[len(k)-1] }

func (k recordKeys) with(key string) recordKeys {
	if slices.Contains(k, key) {
		return k
	}
	return append(slices.Clip(k), key)
}

func (k recordKeys) tombstones() (out []Record) {
	for _, key := range k {
		out = append(out, Record{Key: []byte(key)})
	}
	return out
}

func (v *Version) record() Record {
	return Record{Marshal(recordKey{Type: schemaRecord, Subject: v.Subject, Version: v.Number, Magic: 1}), Marshal(v)}
}

// deletedSubject is the value of a DELETE_SUBJECT record.
type deletedSubject struct {
	Subject string `json:"subject"`
	UpTo    int32  `json:"version"`
}

// maxRecordBytes limits a decompressed record.
const maxRecordBytes = 256 << 20

// ApplyBatch applies the records of a batch, and calls skipped for each one that is invalid.
func (s *State) ApplyBatch(v batch.View, skipped func(ids.Offset, error)) error {
	it := batch.Scanner{WholeRecordBytes: maxRecordBytes}
	defer it.Release()
	if err := it.Reset(v); err != nil {
		return err
	}
	for r := new(batch.Record); it.Next(r); {
		if err := s.Apply(r.Offset, Record{r.Key, r.Value}); err != nil {
			skipped(r.Offset, err)
		}
	}
	return it.Err()
}

// Batch returns an uncompressed batch of at least one record. The time is in ms since 1970.
func Batch(records []Record, at ids.Offset, now int64) (batch.View, error) {
	b := batch.NewBuilder(batch.Options{})
	for _, r := range records {
		b.Append(now, r.Key, r.Value, nil)
	}
	v, err := b.Bytes()
	if err == nil {
		v.SetBaseOffset(at)
	}
	return v, err
}

// Apply applies the record at an offset. It parses no schema, and ignores unknown types of records.
func (s *State) Apply(offset ids.Offset, r Record) error {
	var key recordKey
	if err := json.Unmarshal(r.Key, &key); err != nil {
		return err
	}
	if len(r.Value) == 0 {
		s.applyTombstone(&key)
		return nil
	}
	if key.Seq != nil && *key.Seq != offset {
		return fmt.Errorf("its writer has meant it for offset %d", *key.Seq)
	}
	switch key.Type {
	case schemaRecord:
		return s.applyVersion(&key, r)
	case configRecord:
		return applySetting(treesOf(s).configs, key.Subject, r)
	case modeRecord:
		return applySetting(treesOf(s).modes, key.Subject, r)
	case deleteRecord:
		return s.applyDeletion(key.Subject, r.Value)
	case clearRecord:
		for _, v := range s.inScope(key.Subject, OnlyDeleted) {
			s.remove(v)
		}
	case contextRecord:
		keys, _ := treesOf(s).contexts.Get(key.Context)
		treesOf(s).contexts.Set(key.Context, keys.with(string(r.Key)))
	case noopRecord:
		return s.applyUsedID(key.Subject, r.Value)
	}
	return nil
}

func (s *State) applyTombstone(key *recordKey) {
	switch key.Type {
	case schemaRecord:
		s.remove(&Version{Subject: key.Subject, Number: key.Version})
	case configRecord:
		treesOf(s).configs.Delete(key.Subject)
	case modeRecord:
		treesOf(s).modes.Delete(key.Subject)
	case contextRecord:
		treesOf(s).contexts.Delete(key.Context)
	}
}

func (s *State) applyVersion(key *recordKey, r Record) error {
	v := &Version{ID: -1, keys: recordKeys{string(r.Key)}}
	err := json.Unmarshal(r.Value, v)
	v.Subject, v.Number = key.Subject, key.Version
	context := contextOf(v.Subject)
	isNew := s.applyID(context, v.ID) // also for an invalid record, because a client may have the id
	if err != nil || v.ID < 0 || v.Number < 0 {
		return cmp.Or(err, errors.New("it has no id or no version"))
	}
	if !isNew {
		if other := s.Holder(schemas.ID{Number: v.ID}, context); other != nil && other.Text != v.Text && !sameTokens(other.Text, v.Text) {
			return fmt.Errorf("id %d belongs to another schema", v.ID)
		}
	}
	if v.Format == schemas.Avro {
		v.Format = ""
	}
	v.GUID = v.ComputeGUID()
	s.put(v)
	return nil
}

// sameTokens reports whether two texts differ only in spaces or in the order of JSON keys. Some registries store such texts with one id.
func sameTokens(a, b string) bool {
	var x, y any
	if json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil {
		return reflect.DeepEqual(x, y)
	}
	return strings.Join(strings.Fields(a), "") == strings.Join(strings.Fields(b), "")
}

func (s *State) applyDeletion(subject string, value []byte) error {
	d := deletedSubject{UpTo: math.MaxInt32}
	if err := json.Unmarshal(value, &d); err != nil {
		return err
	}
	for _, v := range slices.Collect(s.newestFirst(subject, Live)) {
		if v.Number <= d.UpTo {
			s.put(v.softDeleted())
		}
	}
	return nil
}
