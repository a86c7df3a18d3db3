package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/tools/console/health"
)

// closedError means that the connection to a broker was closed before the response.
type closedError struct{ broker int32 }

func (e closedError) Error() string {
	return fmt.Sprintf("the connection to broker %d was closed", e.broker)
}

type sendFunc = func(context.Context, kmsg.Request) (kmsg.Response, error)

// withClosedError makes send return a closedError instead of the socket's error, which may say only "EOF".
func withClosedError(broker int32, send sendFunc) sendFunc {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		resp, err := send(ctx, req)
		hasEnded := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		isReset := neterr.Is(err, syscall.ECONNRESET) || neterr.Is(err, syscall.EPIPE)
		isAborted := errors.Is(err, net.ErrClosed) // by the monitor
		if hasEnded || isReset || isAborted {
			return nil, closedError{broker}
		}
		return resp, err
	}
}

// blameSilentBroker replaces the closedError of a silent broker, so that a page reports the outage only once.
func blameSilentBroker(err error, s *health.State) error {
	if closed, ok := errors.AsType[closedError](err); ok && s.IsSilent(closed.broker) {
		return health.ErrSilent
	}
	return err
}

// needsController reports whether a failed read cannot succeed before a missing controller returns. That is not so if a healthy
// broker's connection was closed: the monitor does that when another request on it waits for the controller.
func needsController(err error, s *health.State) bool {
	closed, isClosed := errors.AsType[closedError](err)
	return s.NoController && (!isClosed || s.IsSilent(closed.broker))
}
