package segment

import (
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

// largeBatchLog returns a log whose second of three batches is several times as large as a read buffer, and that batch's range.
func largeBatchLog() (log []byte, from, to int64) {
	const records = 100_000
	first, large := testBatch(0, 1, 2), testBatch(2, 1, records)
	return slices.Concat(first, large, testBatch(2+records, 1, 2)), int64(len(first)), int64(len(first) + len(large))
}

func fileWith(t *testing.T, content []byte) vfs.File {
	t.Helper()
	f, err := vfs.NewMem().OpenFile("/log", os.O_RDWR|os.O_CREATE)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(content, 0); err != nil {
		t.Fatal(err)
	}
	return f
}

// verifications verify the first `size` bytes of a file.
var verifications = map[string]func(f vfs.File, size int64) error{
	"VerifyBatches": func(f vfs.File, size int64) error { return VerifyBatches(f, 0, size) },
	"VerifyFrom": func(f vfs.File, size int64) error {
		return Extent{File: &File{File: f}, Next: 1 << 20, Size: size}.VerifyFrom(0, size)
	},
	"VerifyPart": func(f vfs.File, size int64) error {
		_, _, err := new(Segment).VerifyPart(f, 0, size, 0, size)
		return err
	},
}

// Each consumer of a backlog verifies its own batch, and no budget counts that memory.
func TestVerificationDoesNotHoldALargeBatch(t *testing.T) {
	log, _, _ := largeBatchLog()
	f := fileWith(t, log)
	for name, verify := range verifications {
		allocations.Below(t, 2*readChunk, func() {
			if err := verify(f, int64(len(log))); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestVerificationFindsDamageInALargeBatch(t *testing.T) {
	log, from, to := largeBatchLog()
	size := int64(len(log))
	expect := func(what string, content []byte, pos int64) {
		f := fileWith(t, content)
		for name, verify := range verifications {
			err := verify(f, size)
			if damage, ok := errors.AsType[*CorruptError](err); !ok || damage.Pos != pos {
				t.Errorf("%s of %s: %v, want damage at %d", name, what, err, pos)
			}
		}
	}
	for what, at := range map[string]int64{"the first part": from + 100, "a middle part": from + 2*readChunk, "the last byte": to - 1} {
		log[at] ^= 1
		expect(what, log, from)
		log[at] ^= 1
	}
	expect("a shortened file", log[:to-1], from)
	log[size-1] ^= 1
	expect("the next batch", log, to)
}
