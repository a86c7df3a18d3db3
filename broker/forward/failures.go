package forward

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/conn/failure"
)

// Failure returns why this node does not reach the active controller, or is not accepted by it. For Links.Reports
// this covers the quorum's requests, the registrations and the heartbeats.
func (c *Client) Failure() failure.Series {
	if s := c.o.QuorumFailure(); s.IsCurrent() {
		return s
	}
	if s := c.last.Series(); s.IsCurrent() {
		return s
	}
	return failure.Series{}
}

// whyNoLeader returns the error of a request that has waited for a leader until its time was over.
func (c *Client) whyNoLeader() error {
	if cause := c.o.QuorumFailure().Err; cause != nil {
		return cause
	}
	return errors.New("the controllers have not named a leader")
}

// record stores the result of one attempt. It logs refusals, because the client of a forwarded request sees only a general error.
func (c *Client) record(resp kmsg.Response, err error) {
	if refusal := refusalIn(resp); refusal != nil {
		_, leader, _, _ := c.current()
		err = fmt.Errorf("controller %d refuses %s: %w", leader.Leader, kmsg.NameForKey(resp.Key()), refusal)
	}
	c.last.Record(err)
	if !failure.IsRefusal(err) {
		return
	}
	if cause := c.last.ToLog(0); cause != nil {
		c.o.Logger.Warn("Requests to the active controller fail", zap.Error(cause))
	}
}

// refusalIn returns the error of a response if it is about this node, and not about the content of one request.
func refusalIn(resp kmsg.Response) error {
	err := kerr.ErrorForCode(errorCode(resp))
	switch resp.(type) {
	case *kmsg.BrokerRegistrationResponse, *kmsg.BrokerHeartbeatResponse, *kmsg.ControllerRegistrationResponse:
		return err
	}
	if failure.IsRefusal(err) {
		return err
	}
	return nil
}

// gaveUpError ends the retries of a request. Its text is the last cause, and it also wraps the error of the context.
type gaveUpError struct{ cause, ended error }

func (e gaveUpError) Error() string { return e.cause.Error() }

func (e gaveUpError) Unwrap() []error { return []error{e.ended, e.cause} }
