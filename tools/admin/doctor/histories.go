package doctor

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
)

// conflicts reports the nodes with another history of the metadata that a response names.
func (r *Report) conflicts(where string, tags *kmsg.Tags) {
	lines, _ := extensions.ConflictsTag.Get(tags)
	r.addConflicts(location{name: where}, lines)
}

func (r *Report) addConflicts(where location, lines []string) {
	for _, line := range lines {
		fix := records.ConflictsFix
		if strings.Contains(line, records.SecondQuorum) {
			fix = records.SecondQuorumFix
		}
		r.addAt(HistoriesDiffer, where, line, fix)
	}
}

func describeQuorum() *kmsg.DescribeQuorumRequest {
	req := quorum.Request()
	extensions.ConflictsTag.Ask(&req.UnknownTags)
	return req
}
