package decide

import (
	"math"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// producerIDBlock is the number of producer ids in one allocation.
const producerIDBlock = 1000

// ProducerIDFloor returns a producer id above those in use at a time, in ms since 1970. It grows faster than a cluster uses ids.
func ProducerIDFloor(wallMs int64) int64 { return wallMs / 10 * producerIDBlock }

// AllocateProducerIDs gives a broker a block of producer ids that were never allocated before.
func AllocateProducerIDs(e *Env, req *kmsg.AllocateProducerIDsRequest) (Decision, error) {
	b, refusal := e.checkEpoch(req.BrokerID, req.BrokerEpoch)
	if refusal != nil {
		return Decision{}, refusal
	}
	first := e.Image.ProducerIDs.Next
	// Metadata that this controller has not written may be an old copy, which lacks later blocks. A producer whose id is used
	// again would get its records acknowledged as retries, and never stored.
	if e.Sessions.inherited {
		first = max(first, ProducerIDFloor(e.Wall))
	}
	if first > math.MaxInt64-producerIDBlock {
		return Decision{}, &Error{Code: kerr.UnknownServerError.Code}
	}
	resp := req.ResponseKind().(*kmsg.AllocateProducerIDsResponse)
	resp.ProducerIDStart, resp.ProducerIDLen = first, producerIDBlock
	d := Decision{Atomic: true, Reply: resp}
	d.add(&records.ProducerIDsRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, NextProducerID: first + producerIDBlock}, 0)
	return d, nil
}
