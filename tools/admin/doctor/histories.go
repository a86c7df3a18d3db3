package doctor

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/conn"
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

// controllerHistory asks an address that accepts connections but is no broker's. A broker that starts without a quorum or with another history
// opens no port for clients, so the controllers may be the only nodes that can be asked. The last finding must be that of the address.
func (r *Report) controllerHistory(ctx context.Context, d *conn.Dialer, address string, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	nc, err := d.Dial(ctx, address)
	if err != nil {
		return // the address has a finding already
	}
	defer nc.Close()
	v := &visit{exchange: conn.NewExchange(nc, clientID)}
	resp, err := v.exchange.Do(ctx, describeQuorum())
	if err != nil {
		return
	}
	q := resp.(*kmsg.DescribeQuorumResponse)
	ofAddress := len(r.Findings) - 1
	r.conflicts(address, &q.UnknownTags) // before the next response reuses the buffer
	nodes := askController(ctx, v)
	follows := len(q.Topics) == 1 && len(q.Topics[0].Partitions) == 1 && q.Topics[0].Partitions[0].ErrorCode != 0
	knowsLeader := len(nodes) > 0 && nodes[0].KnowsLeader
	if follows && !knowsLeader && !controllersRefuse(nodes) {
		r.Findings[ofAddress].Cure += ". " + lostQuorumCure
	}
	checks := nodeChecks{r, nodes}
	checks.reportedCertificates(now)
	if controllersRefuse(nodes) {
		checks.links()
	}
}

func describeQuorum() *kmsg.DescribeQuorumRequest {
	req := quorum.Request()
	extensions.ConflictsTag.Ask(&req.UnknownTags)
	return req
}
