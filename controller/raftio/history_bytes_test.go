package raftio

import (
	"encoding/hex"
	"testing"
)

// The bytes are those of released code: the end, then the epoch, start and time of one origin.
func TestHistoryKeepsItsBytes(t *testing.T) {
	const released = "0000000000000009" + "00000002" + "0000000000000003" + "0000000000000004"
	b, _ := hex.DecodeString(released)
	h := decodeHistory(b)
	if h == nil || h.End != 9 || len(h.Epochs) != 1 || h.Epochs[0].Epoch != 2 || h.Epochs[0].Start != 3 || h.Epochs[0].Time != 4 {
		t.Fatalf("got %+v", h)
	}
	if got := hex.EncodeToString(encodeHistory(*h)); got != released {
		t.Errorf("got %s", got)
	}
}
