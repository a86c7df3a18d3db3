package node

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// stallTime is the time for which work that needs other nodes may fail. An election or a restart takes less.
const stallTime = 15 * time.Second

// stalledWork returns the background work whose last attempt has failed. Doctor has its own checks for replication,
// transactions, queues, remote storage and the registry.
func (h *reporter) stalledWork() []extensions.StalledWork {
	n := h.n
	out := slices.Concat(n.certificates.refused(), h.stalledAudit(), h.stalledCompaction(),
		h.refusedLogs(), h.heldFolder())
	if series := n.links.Reports.Failure(); series.Err != nil && time.Since(series.Since) > stallTime {
		out = append(out, extensions.StalledWork{Problem: "its requests to the active controller fail",
			Error: series.Err.Error(), Fix: "The logs of both nodes have the details", NeedsCluster: true})
	}
	if err := n.folders.disk.err(); err != nil {
		out = append(out, extensions.StalledWork{Problem: "it cannot store metadata", Error: err.Error(),
			Fix: "Repair the disk; the node exits after log.dir.failure.timeout.ms"})
	}
	if n.logins.refused.Load() { // the error may quote a JAAS configuration
		out = append(out, extensions.StalledWork{
			Problem: "it cannot use its new SASL settings, and keeps the previous ones",
			Error:   "see the node's log for the cause", Fix: "Correct the dynamic sasl.* keys of this node"})
	}
	if n.logins.isFileOutdated.Load() {
		out = append(out, extensions.StalledWork{Problem: "its server.properties has outdated SASL credentials",
			Error: "the other nodes may refuse it after a restart",
			Fix: "Copy server.properties from the newest directory of gregor init, " +
				"or the SASL settings from another node"})
	}
	if failure := n.controller.BalancerMetrics().Failure; failure != "" {
		out = append(out, extensions.StalledWork{Problem: "the balancer pauses, because it cannot read the sizes of the logs",
			Error: failure, Fix: "Let the controller reach the inter-broker listener, and describe the cluster there", NeedsCluster: true})
	}
	return out
}

func (h *reporter) stalledAudit() (out []extensions.StalledWork) {
	n := h.n
	if n.audit == nil {
		return nil
	}
	if err := n.audit.WriteError(); err != nil {
		out = append(out, extensions.StalledWork{Problem: "it cannot write its audit log",
			Error: err.Error(), Fix: "Repair or free the disk of gregor.audit.log.file"})
	}
	if b := n.audit.Backlog(); b.Entries > 0 && time.Since(b.Since) > stallTime {
		cause := "no broker has acknowledged them"
		if b.Err != nil {
			cause = b.Err.Error()
		}
		problem := fmt.Sprintf("the audit topic is missing %d of its entries, because sending has failed for %v", b.Entries, time.Since(b.Since).Round(time.Second))
		out = append(out, extensions.StalledWork{Problem: problem, Error: cause, NeedsCluster: true,
			Fix: "Fix that cause; the node then sends the entries from its file"})
	}
	return out
}

func (h *reporter) refusedLogs() []extensions.StalledWork {
	if h.n.broker == nil {
		return nil
	}
	errs := h.n.broker.MetricSources().Replicas.FolderNameConflicts()
	if len(errs) == 0 {
		return nil
	}
	return []extensions.StalledWork{{Problem: fmt.Sprintf("it refuses to open %d of its logs", len(errs)),
		Error: errs[0].Error(),
		Fix:   "Delete the refused topic, and create it under another name. Other topics keep their records"}}
}

func (h *reporter) heldFolder() []extensions.StalledWork {
	if h.n.broker == nil {
		return nil
	}
	err := h.n.broker.MetricSources().Replicas.Deleted.Held()
	if err == nil {
		return nil
	}
	return []extensions.StalledWork{{
		Problem: "it cannot rename the directory of a deleted partition, so an undelete or a new topic of that name waits",
		Error:   err.Error(),
		Fix:     "Close the program that has the file open, such as a viewer or a virus scanner",
	}}
}

func (h *reporter) stalledCompaction() []extensions.StalledWork {
	if h.n.broker == nil {
		return nil
	}
	errs := h.n.broker.MetricSources().Replicas.Uncompacted()
	if len(errs) == 0 {
		return nil
	}
	cause, _, _ := strings.Cut(errs[0].Error(), "\n") // a panic continues with its stack
	return []extensions.StalledWork{{Problem: fmt.Sprintf("it has stopped compacting %d of its logs", len(errs)),
		Error: cause, Fix: "The broker's log names each partition. Remove the cause, and restart the broker"}}
}

// refused returns one entry for all listeners, because they usually share their files.
func (c *certificates) refused() []extensions.StalledWork {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.failures) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(c.failures)))
	return []extensions.StalledWork{{Problem: "it cannot use its new certificates, and keeps the previous ones",
		Error: c.failures[first], Fix: "Correct the files before the node restarts; it reloads them automatically"}}
}
