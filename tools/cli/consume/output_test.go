package consume

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"
)

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestOutputEndsBetweenRecordsAfterASignal(t *testing.T) {
	for _, c := range []struct {
		lineBytes int
		blocks    bool
		want      error
	}{{100, false, context.Canceled}, {100, true, context.Canceled}, {20_000, false, context.Canceled}, {20_000, true, ErrCutLine}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, signal := context.WithCancel(t.Context())
			defer signal()
			var got bytes.Buffer
			writes, line := 0, strings.Repeat("x", c.lineBytes-1)+"\n"
			pipe := writerFunc(func(b []byte) (int, error) {
				if writes++; writes == 2 {
					if signal(); c.blocks {
						<-t.Context().Done()
						return 0, errors.New("closed")
					}
				}
				return got.Write(b)
			})
			printed, err := new(flags).newPrinter(pipe).printConsumed(ctx, slices.Repeat([]*kgo.Record{{Value: []byte(line[:c.lineBytes-1])}}, 200))
			if !errors.Is(err, c.want) || printed != got.Len()/c.lineBytes || (got.Len()%c.lineBytes != 0) != errors.Is(err, ErrCutLine) {
				t.Errorf("%+v: %d records in %d bytes, %v", c, printed, got.Len(), err)
			}
		})
	}
}
