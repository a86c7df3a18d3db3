package partlog

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A replica truncates and then leads. The producer has got no answer, and sends its five batches again.
func TestRetriesAreRecognizedAfterATruncation(t *testing.T) {
	for rollAt := range ids.Offset(5) {
		for end := range ids.Offset(5) {
			l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), new(DefaultConfig())))
			send := func(n ids.Offset, duplicate bool) {
				b := makeBatch(1, testNow, 10, 1, batch.Options{Producer: &batch.Producer{ID: 1, Sequence: int32(n)}})
				if info, err := l.AppendAsLeader(b, 0, Client, testNow); err != nil || info.FirstOffset != n || info.Duplicate != duplicate {
					t.Fatalf("roll after %d, truncation to %d, batch %d: %+v, %v", rollAt, end, n, info, err)
				}
			}
			for n := range ids.Offset(5) {
				if send(n, false); n == rollAt && l.Roll() != nil {
					t.Fatal("the log cannot roll")
				}
			}
			for _, to := range []ids.Offset{4, end} {
				if err := l.TruncateTo(to); err != nil {
					t.Fatal(err)
				}
			}
			for n := range ids.Offset(5) {
				send(n, n < end)
			}
		}
	}
}
