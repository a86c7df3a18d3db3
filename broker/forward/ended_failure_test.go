package forward

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestFailureEndsWhenNobodyRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Options{Dial: func(context.Context, ids.NodeID) (Peer, error) { return nil, kerr.NotController }})
		defer c.Close()
		c.SetLeader(ids.LeaderAndEpoch{Leader: 1, Epoch: 1})
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		_, err := c.Do(ctx, kmsg.NewPtrControllerRegistrationRequest())
		time.Sleep(10 * time.Second)
		if s := c.Failure(); !errors.Is(s.Err, kerr.NotController) {
			t.Errorf("want %v during the pause between two attempts, got %v", err, s.Err)
		}
		time.Sleep(5 * time.Second)
		if s := c.Failure(); s.Err != nil {
			t.Errorf("want no failure without attempts, got %v", s.Err)
		}
	})
}
