package forward

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestStampsFollowTheConnectionAndTheControllersClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stamps []extensions.Stamp
		c := &cluster{do: func(_ context.Context, _ ids.NodeID, req kmsg.Request) (kmsg.Response, error) {
			s, _ := extensions.StampTag.Get(extensions.StampedTags(req))
			if stamps = append(stamps, s); len(stamps) == 1 {
				return nil, io.EOF
			}
			resp := &kmsg.BrokerHeartbeatResponse{}
			if now := time.Now().Add(time.Hour).UnixMilli(); s.Sent != now {
				resp.ErrorCode = kerr.NotController.Code
				extensions.ClockTag.Set(&resp.UnknownTags, now)
			}
			return resp, nil
		}}
		client := c.client()
		defer client.Close()
		client.SetLeader(leader(1, 5))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := client.Do(ctx, &kmsg.BrokerHeartbeatRequest{})
		if err != nil || len(stamps) != 3 || stamps[1].Connection <= stamps[0].Connection || stamps[1].Link != stamps[0].Link || stamps[2].Epoch != 5 {
			t.Errorf("%v after %+v", err, stamps)
		}
	})
}

func TestDeletionIsNotSentAfterItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{fail: io.EOF}
		client := c.client()
		defer client.Close()
		defer time.AfterFunc(10*time.Second, func() { client.SetLeader(leader(1, 1)) }).Stop()
		ctx, cancel := whileClientWaits(&kmsg.DeleteTopicsRequest{TimeoutMillis: 5000})
		defer cancel()
		if _, err := client.envelope(ctx, nil, Origin{}); Code(err) != kerr.RequestTimedOut.Code || c.dials != 0 {
			t.Errorf("%v after %d connections", err, c.dials)
		}
	})
}
