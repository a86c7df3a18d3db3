package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"testing"
)

// legacySegment returns messages that the MemoryRecordsBuilder of Apache Kafka 4.3.1 has written: twelve records each of format 0,
// format 1, and format 1 with the log append time. Of each twelve, three each have gzip, snappy, lz4 and no codec. The value
// is the offset. Every third record has the key "k", and the other keys are unique.
func legacySegment(t testing.TB) []byte {
	b, err := os.ReadFile("testdata/legacy.segment")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestUpgradeOfKafkasMessages(t *testing.T) {
	var u Upgrader
	next := int64(0)
	for rest := legacySegment(t); len(rest) > 0; {
		v, after, err := u.Next(rest)
		if err != nil {
			t.Fatal(next, err)
		}
		records, err := v.Records(nil, 1<<20)
		if err := errors.Join(err, v.VerifyCRC()); err != nil {
			t.Fatal(next, err)
		}
		for _, r := range records {
			want := []int64{NoTimestamp, 15e11 + next*1000, 15e11 + next/3*3000}[next/12]
			if int64(r.Offset) != next || string(r.Value) != fmt.Sprint(next) || r.Timestamp != want {
				t.Errorf("record %d: %+v", next, r)
			}
			next++
		}
		for i := range len(rest) - len(after) {
			if _, _, err := u.Next(rest[:i]); !errors.Is(err, ErrIncomplete) {
				t.Errorf("%d bytes of the message before %d: %v", i, next, err)
			}
			rest[i] ^= 1
			if _, _, err := u.Next(rest); err == nil && i >= atLength {
				t.Errorf("damage in byte %d of the message before %d is not found", i, next)
			}
			rest[i] ^= 1
		}
		rest = after
	}
	if next != 36 {
		t.Errorf("%d records", next)
	}
}

func FuzzUpgrade(f *testing.F) {
	for rest := legacySegment(f); len(rest) > 0; {
		m, _ := ParseLegacy(rest)
		f.Add(rest[:m.Size])
		rest = rest[m.Size:]
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := wholeLegacy(b)
		if err != nil {
			return
		}
		b = slices.Clone(b)
		binary.BigEndian.PutUint32(b[LogOverhead:], crc32.ChecksumIEEE(b[atMagic:m.Size]))
		if v, _, err := new(Upgrader).Next(b); err == nil {
			if _, err := v.Validate(maxLegacyBytes); err != nil || v.LastOffset() != m.Last {
				t.Fatal(v.LastOffset(), m.Last, err)
			}
		}
	})
}
