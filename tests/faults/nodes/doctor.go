package nodes

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
)

// dialer connects commands as a super user.
func (r *run) dialer() *conn.Dialer {
	security := &conn.Security{}
	if r.size.on(useTLS) {
		security.ClientTLS = func(host string) *tls.Config {
			config := r.cluster.TLSConfig()
			config.ServerName = host
			return config
		}
	}
	if r.size.on(login) {
		security.Login = (&conn.ClientLogin{Mechanism: sasl.ScramSHA256, Start: func(context.Context, string) (sasl.Client, error) {
			return sasl.NewScramClient(sasl.ScramSHA256, superUser, load.Secret, false, rand.Reader), nil
		}}).LogIn
	}
	return &conn.Dialer{Security: security, Timeout: dial.Timeout, Connect: r.cluster.Dial}
}

// examine returns the lines with which gregor doctor would fail, except for findings with the given states.
func (r *run) examine(except ...doctor.State) (lines []string) {
	report := doctor.Examine(context.Background(), r.dialer(), r.addresses(), func(int) {})
	for _, f := range report.Findings {
		if !slices.Contains(except, f.State) && f.State != doctor.RestoreUnfinished { // the workload backup interrupts restores
			lines = append(lines, f.String())
		}
	}
	for _, err := range report.Failed {
		lines = append(lines, err.Error())
	}
	return lines
}

// examineService leaves out the findings that stay after a repair until an operator deletes a file. They would hide a silent doctor.
// So would the true findings about what the crowd and the workloads of queues do on purpose.
func (r *run) examineService() []string {
	return slices.DeleteFunc(r.examine(doctor.DataSetAside), func(line string) bool {
		missing := strings.Contains(line, string(doctor.RecordsMissing)) && strings.Contains(line, probesTopic+"-")
		wrongPassword := r.has("crowd") && strings.Contains(line, string(doctor.LoginLoop)) && strings.HasPrefix(line, "user "+appUser+",")
		return missing || wrongPassword || slices.ContainsFunc(r.queues, func(q *queue) bool { return q.causes(line) })
	})
}

// causes reports whether the queue gives doctor a reason for a finding at this time.
func (q *queue) causes(finding string) bool {
	hangs := q.hanging.Load() && strings.Contains(finding, " locks expire; ")
	discards := q.maxAge > 0 && strings.Contains(finding, string(doctor.JobsDiscarded))
	return (hangs || discards) && strings.HasPrefix(finding, "share group "+q.topic+":")
}

// awaitCleanReport waits until doctor has no complaint about a cluster that has recovered.
func (r *run) awaitCleanReport() error {
	if !r.size.on(virtual) { // some findings end only after many seconds
		return nil
	}
	findsNothing := func(context.Context) error {
		if lines := r.examineService(); len(lines) > 0 {
			return fmt.Errorf("false-alarm: %s", strings.Join(lines, "\n"))
		}
		return nil
	}
	err := r.retry("doctor to find nothing", findsNothing)
	// Faults let locks expire and jobs fail, and a broker reports that for five minutes, which is longer than one wait.
	if err != nil && (strings.Contains(err.Error(), string(doctor.LocksExpire)) || strings.Contains(err.Error(), string(doctor.JobsKeepFailing))) {
		return r.retry("doctor to find no more expired locks", findsNothing)
	}
	return err
}

// stallLimit is the time for which a client may stand still while doctor finds nothing. Doctor waits a minute for a transaction.
const stallLimit = 100 * time.Second

// copyStallLimit is the time after which a broker reports a copy that hangs.
const copyStallLimit = 5 * time.Minute

// watchStalls checks that doctor finds something whenever a client makes no progress.
func (r *run) watchStalls(ctx context.Context) {
	marks, since := make([]int64, len(r.watched)), make([]time.Time, len(r.watched))
	for answered := time.Now(); ctx.Err() == nil; load.Pause(ctx, stallLimit/10) {
		resting, oldest := time.Now().UnixMilli() < r.quietUntil.Load(), -1
		storeHangs := r.faultyStore != nil && r.faultyStore.Hanging() > 0
		if !storeHangs || r.has("moves") { // each new leader begins a new copy
			answered = time.Now()
		}
		copyMayHang := storeHangs && time.Since(answered) < copyStallLimit
		for i, p := range r.watched {
			if mark := p.begun.Load(); mark != marks[i] || resting || p.copies && copyMayHang || since[i].IsZero() {
				marks[i], since[i] = mark, time.Now()
			} else if oldest < 0 || since[i].Before(since[oldest]) {
				oldest = i
			}
		}
		if oldest < 0 || time.Since(since[oldest]) < stallLimit/5 {
			continue
		}
		if lines := r.examineService(); len(lines) > 0 {
			r.logs.note("doctor: " + lines[0])
			clear(since)
		} else if time.Since(since[oldest]) > stallLimit && ctx.Err() == nil {
			r.violate("silent-doctor: it finds nothing, and %q has stood still for %v", r.watched[oldest].name, stallLimit)
			return
		}
	}
}
