package overview

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/cmd/gregor/client/doctor"
	"github.com/gregorbroker/gregor/cmd/gregor/console/health"
	"github.com/gregorbroker/gregor/cmd/gregor/console/web"
)

// doctorTimeout is longer than that of a page, because doctor waits for each broker that hangs.
const doctorTimeout = 2 * time.Minute

// maxFindings limits the findings on the overview.
const maxFindings = 20

func findingsPart(w http.ResponseWriter, r *web.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), doctorTimeout)
	defer cancel()
	state, c := r.Health(), r.Monitor.Connection()
	if state.Unreachable { // doctor finds the reason only with the user's own dialer
		c.Dialer = r.User.Connection.Dialer
	}
	report := doctor.Examine(ctx, c.Dialer, c.Brokers, func(int) {})
	if ctx.Err() != nil { // the findings would blame healthy brokers
		report = &doctor.Report{Failed: []error{fmt.Errorf("the checks did not end within %v; run 'gregor doctor'", doctorTimeout)}}
	}
	if state.IsWell() { // a broker may have failed during the checks
		state = r.Health()
	}
	report.Forbidden = slices.Compact(slices.Sorted(slices.Values(report.Forbidden)))
	web.Write(w, http.StatusOK, findings(r, report, byCause(report, state), errors.Join(append(report.Failed, state.Incomplete())...)))
}

// grouped has the findings of a report, with one entry for each cause.
type grouped struct {
	causes []cause
	// ofOutage has the findings that follow from what the top of each page reports.
	ofOutage []doctor.Finding
}

type cause struct {
	doctor.Finding
	effects []doctor.Finding
}

// byCause puts a finding below a fenced broker if all nodes that it blames are down.
func byCause(report *doctor.Report, s *health.State) (g grouped) {
	fenced := map[int32]int{} // indexes in g.causes
	for _, f := range report.Findings {
		if f.State == doctor.BrokerFenced {
			fenced[report.Nodes[f][0]] = len(g.causes)
			g.causes = append(g.causes, cause{Finding: f})
		}
	}
	isFenced := func(id int32) bool { _, ok := fenced[id]; return ok }
	for _, f := range report.Findings {
		nodes := report.Nodes[f]
		allDown := len(nodes) > 0 && !slices.ContainsFunc(nodes, func(id int32) bool { return !isFenced(id) && !s.IsSilent(id) })
		switch i := slices.IndexFunc(nodes, isFenced); {
		case f.State == doctor.BrokerFenced:
		case f.State == doctor.TransactionHanging && len(s.Silent) > 0: // its coordinator may be the broker that was not asked
		case allDown && i >= 0:
			c := &g.causes[fenced[nodes[i]]]
			c.effects = append(c.effects, f)
		case allDown, f.State == doctor.NoController && s.NoController, f.State == doctor.NoOffsetsTopic && len(s.Silent) > 0,
			s.Unreachable && (f.State == doctor.NoConnection || f.State == doctor.AdvertisedAddress):
			g.ofOutage = append(g.ofOutage, f)
		default:
			g.causes = append(g.causes, cause{Finding: f})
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
	for prefix, path := range map[string]string{"share group ": "/queue", "streams group ": "/group"} {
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
	case doctor.MoveStuck, doctor.ThrottleForgotten:
		return web.Moves.URL
	case doctor.TransactionStuck, doctor.TransactionHanging:
		return web.Transactions.URL
	}
	return ""
}
