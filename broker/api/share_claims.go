package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// receiveClaim handles a broker's ReadShareGroupStateSummary that carries a request about claims. It returns
// false if the request has none.
func receiveClaim(c *conn.Call, req *kmsg.ReadShareGroupStateSummaryRequest, receive claims.Send) (found bool) {
	r, found, err := claims.RequestTag.Read(&req.UnknownTags)
	if !found {
		return false
	}
	if err != nil {
		c.Close(err)
		return true
	}
	receive(r, func(a claims.Reply) {
		resp := req.ResponseKind().(*kmsg.ReadShareGroupStateSummaryResponse)
		claims.ReplyTag.Set(&resp.UnknownTags, a)
		c.Reply(resp)
	})
	return true
}
