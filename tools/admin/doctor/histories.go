package doctor

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
)

// conflicts reports the nodes with another history of the metadata that a response names.
func (r *Report) conflicts(where string, tags *kmsg.Tags) {
	lines, _ := extensions.ConflictsTag.Get(tags)
	for _, line := range lines {
		cure := records.ConflictsCure
		if strings.Contains(line, records.SecondQuorum) {
			cure = records.SecondQuorumCure
		}
		r.add(HistoriesDiffer, where, line, cure)
	}
}

// brokerHistory asks a broker whether it refuses the metadata of the controllers.
func (r *Report) brokerHistory(ctx context.Context, where string, v *visit) {
	req := kmsg.NewPtrDescribeClusterRequest()
	extensions.ConflictsTag.Ask(&req.UnknownTags)
	if resp, err := req.RequestWith(ctx, v); r.answered("history of the metadata", err) {
		r.conflicts(where, &resp.UnknownTags)
	}
}

func describeQuorum() *kmsg.DescribeQuorumRequest {
	req := quorum.Request()
	extensions.ConflictsTag.Ask(&req.UnknownTags)
	return req
}
