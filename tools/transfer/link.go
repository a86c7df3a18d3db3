package transfer

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// RequestTimeout ends the wait for a broker that hangs.
const RequestTimeout = 30 * time.Second

// Link is one goroutine's connection to a broker. It opens at its first request, and again after an error. Unlike kgo,
// it reads all responses into one buffer, which halves the memory of a copy.
type Link struct {
	Dialer            *conn.Dialer
	Address, ClientID string

	exchange *conn.Exchange
}

// Send returns a response that is valid until the next call.
func (k *Link) Send(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	if k.exchange == nil {
		nc, err := k.Dialer.Dial(ctx, k.Address)
		if err != nil {
			return nil, err
		}
		if k.exchange, err = conn.NewNodeExchange(ctx, nc, k.ClientID); err != nil {
			return nil, err
		}
	}
	resp, err := k.exchange.Do(ctx, req)
	if err != nil {
		k.Close()
	}
	return resp, err
}

// Close closes the connection, if it is open.
func (k *Link) Close() {
	if k.exchange != nil {
		k.exchange.Close()
		k.exchange = nil
	}
}
