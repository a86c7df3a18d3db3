package consume

import "testing"

// The new leader's log is longer than the cursor's offset, so no fetch would fail.
func TestCursorContinuesWhereTheLogOfANewLeaderDiverges(t *testing.T) {
	for epochEnd, want := range map[int64]int64{2: 2, 5: 5, 7: 5, -1: 5} {
		r := &reader{flags: &flags{follow: true}}
		c := &cursor{epoch: 4, nextEpoch: 3, started: true, next: 5, end: noEnd}
		if err := r.place(c, logOffsets{end: 9, epochEnd: epochEnd}); err != nil || c.next != want {
			t.Errorf("the epoch ends at %d: the cursor is at %d, want %d: %v", epochEnd, c.next, want, err)
		}
	}
}
