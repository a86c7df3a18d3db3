package top

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// toolClientIDs identify the commands and the console. Backups and mirrors are workloads, so they are always listed.
var toolClientIDs = []string{"gregor-cli", "gregor-console", "gregor-doctor", "gregor-try", "gregor-undelete"}

// A tool that reaches one of these rates is listed, because an export or a script in a loop can be the noisy neighbour.
const (
	busyRequestsPerSec = 100
	busyBytesPerSec    = 100_000
)

// quietTools returns the keys of the tools that only inspect the cluster, if the query hides them.
func (q Query) quietTools(brokers [][]extensions.UsagePeriod) map[usage.Key]bool {
	if !q.hidesNodes() || q.HasTopics() {
		return nil
	}
	quiet := map[usage.Key]bool{}
	for _, r := range (Query{By: Dimensions}).sum(brokers, nil) {
		isBusy := r.Writes > 0 || r.Requests >= busyRequestsPerSec || r.BytesIn+r.BytesOut >= busyBytesPerSec
		hasProblem := r.Throttled > 0 || r.FailedLogins > 0
		if slices.Contains(toolClientIDs, r.ClientID) && !isBusy && !hasProblem {
			quiet[r.UsageKey] = true
		}
	}
	return quiet
}
