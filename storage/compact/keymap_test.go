package compact

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// TestKeyMap compares a keyMap with a Go map until it is full.
func TestKeyMap(t *testing.T) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 4))
		keys := 1 + r.IntN(5000)
		m, model := newKeyMap(keys+r.IntN(keys), keys), map[string]ids.Offset{}
		m.superseded = superseded{first: ids.Offset(r.IntN(keys)), span: ids.Offset(r.IntN(3 * keys))}
		stored := map[ids.Offset][]byte{}
		for off := range ids.Offset(3 * keys) {
			key := binary.AppendUvarint(nil, uint64(r.IntN(2*keys)))
			_, known := model[string(key)]
			if ok := m.put(m.entry(key, off)); ok != (known || len(model) < keys) {
				t.Fatalf("seed %d: put with %d of %d keys, known %v: %v", seed, len(model), keys, known, ok)
			} else if ok {
				model[string(key)] = off
				stored[off] = key
			}
		}
		for off, key := range stored {
			if got := m.hasNewer(key, off); got != (model[string(key)] > off) {
				t.Fatalf("seed %d: offset %d has a newer record: %v", seed, off, got)
			}
		}
		for i := range 2 * keys {
			key := binary.AppendUvarint(nil, uint64(i))
			want, known := model[string(key)]
			if !known {
				want = -1
			}
			e := m.entry(key, 0)
			if got := m.place(e.a, e.b).next - 1; got != want {
				t.Fatalf("seed %d: key %d: %d, want %d", seed, i, got, want)
			}
		}
		if len(m.slots) > m.limit {
			t.Fatalf("%d slots, limit %d", len(m.slots), m.limit)
		}
	}
}

func TestKeyMapKeepsRecordsWithOneOffsetApart(t *testing.T) {
	m := newKeyMap(0, 0)
	m.superseded.span = maxSupersededSpan
	a, b := []byte("a"), []byte("b")
	m.putAll([]slot{m.entry(a, 0), m.entry(b, 0), m.entry(a, 1)})
	if !m.hasNewer(a, 0) || m.hasNewer(b, 0) || m.superseded.hasAll(0, 0) {
		t.Error("only the first record has a newer one")
	}
}

// TestBrokenDisk: an I/O error takes the directory offline, as in Kafka. After
// ErrDiskFull the log is tried again.
func TestBrokenDisk(t *testing.T) {
	for _, c := range []struct {
		fault   vfs.Fault
		offline bool
	}{
		{vfs.Fault{Op: vfs.OpRead, Name: ".log", Err: syscall.EIO}, true},
		{vfs.Fault{Op: vfs.OpWrite, Name: ".cleaned", Err: syscall.EIO}, true},
		{vfs.Fault{Op: vfs.OpSync, Name: ".cleaned", Err: syscall.EIO}, true},
		{vfs.Fault{Op: vfs.OpRename, Name: ".cleaned", Err: syscall.EIO}, true},
		{vfs.Fault{Op: vfs.OpWrite, Name: ".cleaned", Err: vfs.ErrNoSpace, Short: true}, false},
		{vfs.Fault{Op: vfs.OpOpen, Name: ".cleaned", Err: syscall.EMFILE}, false},
	} {
		t.Run(fmt.Sprint(c.fault.Op, c.fault.Name, c.fault.Err), func(t *testing.T) {
			mem := vfs.NewMem()
			fs := vfs.NewFaulty(mem)
			set := newSet(t, fs, func() int64 { return start })
			cfg := partlog.DefaultConfig()
			cfg.Compact, cfg.Delete, cfg.SegmentBytes = true, false, 1500
			l, dir, err := set.OpenPartition(ids.TopicPartition{Topic: "t"}, ids.TopicID{1}, nil, &cfg)
			if err != nil {
				t.Fatal(err)
			}
			for i := range 60 {
				b := batch.NewBuilder(batch.Options{})
				b.Append(start, fmt.Appendf(nil, "k%d", i%5), make([]byte, 100), nil)
				v, _ := b.Bytes()
				if _, err := l.AppendAsLeader(v, 1, partlog.Client, start, nil); err != nil {
					t.Fatal(err)
				}
			}
			cl := Cleaner{Set: set, Stable: func(ids.TopicPartition) (ids.Offset, bool) { return 60, true },
				OnFailure: func(tp ids.TopicPartition, err error) { t.Errorf("%v is blamed: %v", tp, err) }}
			fs.Set(c.fault)
			for cl.CleanOne(start, nil) {
			}
			if offline := dir.Err() != nil; offline != c.offline {
				t.Fatalf("offline: %v", dir.Err())
			}
			if c.offline {
				return
			}
			fs.Set()
			if !cl.CleanOne(start, nil) || l.Size() > 3500 || errors.Is(l.Err(), partlog.ErrFailed) {
				t.Fatalf("%d bytes are left when there is room again", l.Size())
			}
		})
	}
}
