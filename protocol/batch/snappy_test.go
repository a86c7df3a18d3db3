package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"
)

// The blocks have elements of all kinds, and their literals look like the element of S2.
func TestSnappyRefusesOnlyTheRepeatsOfS2(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for round := range 2000 {
		elements, size, repeats := []byte{0, 'x', 1, 1}, 5, false
		for range r.IntN(8) {
			n := 4 + r.IntN(4)
			switch kind := r.IntN(9); kind {
			case 0:
				elements = append(append(elements, byte(n-1)<<2), bytes.Repeat([]byte{1, 0}, n)[:n]...)
			case 1, 2, 3, 4:
				n = 1 + r.IntN(200*kind)
				elements = append(elements, byte(59+kind)<<2)
				elements = append(elements, binary.LittleEndian.AppendUint32(nil, uint32(n-1))[:kind]...)
				elements = append(elements, bytes.Repeat([]byte{1, 0}, n)[:n]...)
			case 5:
				elements = append(elements, byte(n-4)<<2|1, 1)
			case 6:
				elements = append(elements, byte(n-1)<<2|2, 1, 0)
			case 7:
				elements = append(elements, byte(n-1)<<2|3, 1, 0, 0, 0)
			case 8:
				elements, repeats = append(elements, byte(n-4)<<2|1, 0), true
			}
			size += n
		}
		out, err := Decompress(nil, Snappy, append(binary.AppendUvarint(nil, uint64(size)), elements...), 1<<20)
		if repeats != errors.Is(err, errS2) || !repeats && len(out) != size {
			t.Fatalf("round %d, with repeats %v: %d of %d bytes, %v", round, repeats, len(out), size, err)
		}
	}
}
