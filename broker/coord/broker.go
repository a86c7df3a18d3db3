package coord

import (
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Broker has the parts of the broker that every coordinator uses.
type Broker struct {
	Node     ids.NodeID
	Replicas *replica.Manager
	Image    func() *image.Image    // the current metadata
	Config   func() *configs.Values // the current configuration
	Now      func() time.Time       // the wall clock
	Tables   fair.Tables            // count what clients create
	// ExpiryTime is runtime.Clock.ExpiryTime; nil = Now.
	ExpiryTime func() int64
}
