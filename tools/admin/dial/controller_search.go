package dial

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// ControllerSearch says which broker reaches the active controller.
type ControllerSearch struct {
	// Via is the address of such a broker, or "" if there is none.
	Via string
	// Silent has the addresses of the brokers that do not answer at all. It is complete only if Via is "".
	Silent map[string]bool
}

// FindController finds a broker that reaches the active controller. It prefers the broker of the exchange, which has this
// address and has named the other brokers. It waits for half of the dialer's timeout, which is enough for an election.
// The exchange cannot be used afterwards.
func FindController(ctx context.Context, d *conn.Dialer, address string, x *conn.Exchange, brokers []kmsg.MetadataResponseBroker) ControllerSearch {
	limit := d.Timeout / 2
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	own := make(chan bool, 1)
	go func() { own <- reachesController(ctx, x) }()
	select {
	case reaches := <-own:
		if reaches {
			return ControllerSearch{Via: address}
		}
		return ControllerSearch{}
	case <-time.After(limit / 10):
	}
	results := make(chan brokerResult, len(brokers))
	for _, b := range brokers {
		go func() { results <- askBroker(ctx, d, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))) }()
	}
	found := ControllerSearch{Silent: map[string]bool{}}
	for open := len(brokers) + 1; open > 0; open-- {
		select {
		case reaches := <-own:
			if reaches {
				return ControllerSearch{Via: address}
			}
		case r := <-results:
			if !r.answers {
				found.Silent[r.address] = true
			}
			if r.reachesController && found.Via == "" {
				found.Via = r.address
				time.AfterFunc(limit/5, cancel) // brokers learn of an election at different moments
			}
		}
	}
	return found
}

type brokerResult struct {
	address                    string
	answers, reachesController bool
}

func askBroker(ctx context.Context, d *conn.Dialer, address string) brokerResult {
	r := brokerResult{address: address}
	nc, err := d.Dial(ctx, address)
	if err != nil {
		return r
	}
	defer nc.Close()
	x := conn.NewExchange(nc, checkClientID)
	if _, err := x.Do(ctx, kmsg.NewPtrApiVersionsRequest()); err == nil {
		r.answers, r.reachesController = true, askController(ctx, x) == nil
	}
	return r
}

// reachesController reports whether a broker does not hold a request for the controller. Other failures count as success:
// the command then finds and explains them itself.
func reachesController(ctx context.Context, x *conn.Exchange) bool {
	err := askController(ctx, x)
	return err == nil || (ctx.Err() == nil && !conn.IsTimeout(err))
}

// askController sends a request that a broker forwards to the active controller, and holds while there is none. The
// request names no topic, so it changes nothing and needs no permission.
func askController(ctx context.Context, x *conn.Exchange) error {
	_, err := x.Do(ctx, &kmsg.CreatePartitionsRequest{Version: 2, ValidateOnly: true, TimeoutMillis: 60_000})
	return err
}
