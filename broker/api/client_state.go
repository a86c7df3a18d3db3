package api

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/storage/producers"
)

// refusalPause slows a client whose new state was refused.
const refusalPause = 500 * time.Millisecond

// auditClient begins the client id with which nodes write their audit logs.
const auditClient = "gregor-audit-"

// admission returns the fair.Admission of a request. It may be called on any goroutine, but only before the reply.
func admission(c *conn.Call) fair.Admission {
	return func(t *fair.Table, bytes int64) error {
		isNode := c.Conn.IsTrusted() || strings.HasPrefix(c.Header.ClientID, auditClient)
		if isNode || t.Admit(c.Owner(), bytes) {
			return nil
		}
		c.Throttle(refusalPause)
		c.WarnOfOwner("Refused new state of an application that has its share: run gregor doctor", zap.String("table", t.Name()))
		return fair.ErrFull
	}
}

// AdmitProducer implements replica.AppendOptions.NewProducers.
func (p *produceCall) AdmitProducer() error {
	if p.hasDeadLetters() || admission(p.c).Check(p.h.producers, producers.EntryBytes) == nil {
		return nil
	}
	return withMessage{kerr.NotEnoughReplicas, fair.ErrFull.Error()} // all clients retry it, and know that nothing was stored
}
