package records

import (
	"context"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/console/health"
)

func TestAClosedConnectionNamesItsBroker(t *testing.T) {
	failWith := func(cause error) error {
		send := withClosedError(3, func(context.Context, kmsg.Request) (kmsg.Response, error) { return nil, cause })
		_, err := send(t.Context(), kmsg.NewPtrFetchRequest())
		return err
	}
	silent := func(id int32) *health.State { return &health.State{Silent: []health.Broker{{ID: id}}} }
	for _, cause := range []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE} {
		err := failWith(fmt.Errorf("socket: %w", cause))
		if got := blameSilentBroker(err, silent(2)); got.Error() != "the connection to broker 3 was closed" {
			t.Errorf("%v while another broker is silent: %v", cause, got)
		}
		if got := blameSilentBroker(err, silent(3)); got != health.ErrSilent {
			t.Errorf("%v of a silent broker: %v", cause, got)
		}
	}
	if got := blameSilentBroker(failWith(context.Canceled), silent(3)); got != context.Canceled {
		t.Errorf("another error has become %v", got)
	}
}

func TestWithoutAControllerOnlyAHealthyBrokersClosedConnectionIsRetried(t *testing.T) {
	outage := &health.State{NoController: true, Silent: []health.Broker{{ID: 3}}}
	for err, want := range map[error]bool{closedError{1}: false, closedError{3}: true, errNoLeader: true} {
		if needsController(err, outage) != want || needsController(err, &health.State{}) {
			t.Errorf("%v: want %v, and only without a controller", err, want)
		}
	}
}
