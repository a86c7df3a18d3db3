package partlog

import (
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// If the application waited behind all other batches, the bubble would report a deadlock.
func TestApplicationsTakeTurnsAtDecompression(t *testing.T) {
	shop := &fair.Owner{Client: "shop"}
	for name, decompress := range map[string]func(*Log, []byte) error{
		"append": func(l *Log, b []byte) error {
			_, err := l.AppendAsLeader(b, 0, Client, testNow, &Sender{Owner: shop})
			return err
		},
		"inspection": func(l *Log, b []byte) error {
			return l.Inspect(b, shop, false, func(int32, []byte, []byte, []batch.Header) {}).Refusal
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			env := testEnv(t)
			env.makeSlots.Do(func() { env.codecSlots = fair.NewTurns(1) })
			l := mustOpen(t, testOptions(vfs.NewMem(), env, new(DefaultConfig())))
			defer l.Close(true)
			for range 10 {
				go env.codecSlots.Take(t.Context(), nil)
			}
			synctest.Wait()
			done := make(chan error)
			go func() { done <- decompress(l, makeBatch(3, testNow, 10, 1, batch.Options{Codec: batch.Gzip})) }()
			for range 2 {
				synctest.Wait()
				env.codecSlots.Release()
			}
			if err := <-done; err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
