package consume

import (
	"cmp"
	"context"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/admin"
)

// link is a connection for the fetches from one broker. kgo allocates each response, which costs more than to print it. A link
// has two buffers instead, so that one response is printed while the next arrives. It allows one request at a time.
type link struct {
	cl       *kgo.Client
	broker   int32
	exchange *conn.Exchange // nil until the first request, and after an error
	printed  []byte         // the buffer of the last response
}

// Request implements kmsg.Requestor. The response is valid until the second next call.
func (k *link) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if k.exchange == nil {
		if err := k.open(ctx); err != nil {
			return nil, err
		}
	}
	resp, err := k.exchange.Do(ctx, req)
	if err != nil {
		k.close()
		return nil, err
	}
	k.printed = k.exchange.SwapBuffer(k.printed)
	return resp, nil
}

// open uses the client's dialer, which logs in and explains its failures.
func (k *link) open(ctx context.Context) error {
	cluster, err := admin.Metadata(ctx, k.cl, []string{})
	for i := 0; err == nil && i < len(cluster.Brokers); i++ {
		if b := cluster.Brokers[i]; b.NodeID == k.broker {
			dial := k.cl.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
			nc, err := dial(ctx, "tcp", net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
			if err == nil {
				k.exchange, err = conn.NewNodeExchange(ctx, nc, k.cl.OptValue(kgo.ClientID).(string))
			}
			return err
		}
	}
	return cmp.Or[error](err, kerr.LeaderNotAvailable)
}

func (k *link) close() {
	if k.exchange != nil {
		k.exchange.Close()
		k.exchange = nil
	}
}
