package partlog

import (
	"errors"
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
			return l.Checker().Inspect(b, shop, false, func(int32, []byte, []byte, []batch.Header) {}).Refusal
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

func TestPreparedBatchGetsTheTimeAndTheSettingsOfItsAppend(t *testing.T) {
	for _, recompress := range []bool{false, true} {
		cfg := DefaultConfig()
		cfg.LogAppendTime, cfg.Recompress, cfg.Codec = true, recompress, batch.Lz4
		l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), &cfg))
		defer l.Close(true)
		appendAfter := func(change func()) (AppendInfo, error) {
			var from Sender
			b := makeBatch(3, testNow, 10, 1, batch.Options{Codec: batch.Gzip})
			l.Checker().Prepare(b, testNow, &from)
			change()
			return l.AppendAsLeader(b, 0, Client, testNow+500, &from)
		}
		for _, change := range []func(){func() {}, func() { l.config.Store(new(cfg)) }} {
			if info, err := appendAfter(change); err != nil || info.MaxTimestamp != testNow+500 {
				t.Errorf("recompress=%v: got %+v, %v; want the time of the append", recompress, info, err)
			}
		}
		smaller := cfg
		smaller.MaxMessageBytes = 1
		if _, err := appendAfter(func() { l.config.Store(&smaller) }); !errors.Is(err, ErrMessageTooLarge) {
			t.Errorf("recompress=%v: got %v, want a refusal by the new settings", recompress, err)
		}
	}
}
