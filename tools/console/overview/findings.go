package overview

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// doctorTimeout is longer than that of a page, because doctor waits for brokers that hang.
const doctorTimeout = 2 * time.Minute

// maxFindings limits the findings on the overview.
const maxFindings = 20

func findingsPart(w http.ResponseWriter, r *web.Request) {
	tooSlow := fmt.Errorf("the checks did not end within %v; run 'gregor doctor'", doctorTimeout)
	ctx, cancel := context.WithTimeoutCause(r.Context(), doctorTimeout, tooSlow)
	defer cancel()
	state, c := r.Health(), r.Monitor.Connection()
	if state.Unreachable { // doctor finds the reason only with the user's own dialer
		c.Dialer = r.User.Connection.Dialer
	}
	report := web.Kept[lastReport](r.User).renew(state, func() *doctor.Report {
		report := doctor.Examine(ctx, c.Dialer, c.Brokers, func(int) {})
		report.Forbidden = slices.Compact(slices.Sorted(slices.Values(report.Forbidden)))
		return report
	})
	if state.IsWell() { // a broker may have failed during the checks
		state = r.Health()
	}
	web.Write(w, http.StatusOK, findings(r, report, byCause(report, state), errors.Join(append(report.Failed, state.Incomplete())...)))
}

// grouped has the findings of a report, with one entry for each cause.
type grouped struct {
	causes []doctor.Cause
	// ofOutage has the findings that follow from what the top of each page reports.
	ofOutage []doctor.Finding
}

// byCause separates the effects of an outage from the other causes.
func byCause(report *doctor.Report, s *health.State) (g grouped) {
	for _, c := range report.ByCause(s.IsSilent) {
		nodes := report.Nodes[c.Finding]
		allSilent := len(nodes) > 0 && !slices.ContainsFunc(nodes, func(id int32) bool { return !s.IsSilent(id) })
		switch {
		case c.State == doctor.TransactionHanging && len(s.Silent) > 0: // its coordinator may be the broker that was not asked
		case allSilent && !c.IsOutage(), c.State == doctor.NoController && s.NoController, c.State == doctor.NoOffsetsTopic && len(s.Silent) > 0,
			s.Unreachable && (c.State == doctor.NoConnection || c.State == doctor.AdvertisedAddress):
			g.ofOutage = append(g.ofOutage, c.Finding)
		default:
			g.causes = append(g.causes, c)
		}
	}
	return g
}

// pageOf returns the address of the page that shows what a finding is about, or "".
func pageOf(f doctor.Finding) string {
	var broker int32
	if _, err := fmt.Sscanf(f.Where, "broker %d", &broker); err == nil {
		return web.BrokerURL(broker)
	}
	for prefix, path := range map[string]string{"share group ": "/queue", "streams group ": "/group", "group ": "/group"} {
		if name, ok := strings.CutPrefix(f.Where, prefix); ok {
			return web.URL(path, "name", name)
		}
	}
	if name, ok := strings.CutPrefix(f.Where, "topic "); ok {
		return web.TopicURL(name)
	}
	switch f.State {
	case doctor.NoLeader, doctor.UnderReplicated, doctor.UnderMinISR:
		return web.URL(web.Topics.URL, "sort", "state")
	case doctor.MoveStuck, doctor.ThrottleForgotten, doctor.RackAtRisk:
		return web.Moves.URL
	case doctor.TransactionStuck, doctor.TransactionHanging:
		return web.Transactions.URL
	case doctor.ProducerPerRequest, doctor.ConnectionPerRequest, doctor.CommitPerRecord, doctor.RebalanceLoop, doctor.MetadataStorm, doctor.LoginLoop:
		return web.Clients.URL
	}
	return ""
}

// toneWithoutFindings is green only if every check has run.
func toneWithoutFindings(report *doctor.Report) web.Tone {
	if report.IsComplete() {
		return web.Good
	}
	return web.Plain
}
