package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// Services asks a broker about its schema registry. known is false for Apache Kafka and for earlier releases of gregor.
func Services(ctx context.Context, broker kmsg.Requestor, question extensions.ServiceRequest) (_ extensions.Services, known bool, _ error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	extensions.ServiceTag.Set(&req.UnknownTags, question)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return extensions.Services{}, false, err
	}
	answer, known := extensions.ServicesTag.Get(&resp.UnknownTags)
	return answer, known, nil
}
