package doctor

import (
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// suspendedRetention is a check that reminds the operator of the last step of a recovery.
func (r nodeChecks) suspendedRetention() {
	key := prop.GregorRetentionSuspended.Name()
	for _, n := range r.nodes {
		if n.Broker && strings.EqualFold(n.Settings[key], "true") {
			r.warn("retention", "it is suspended, as after 'gregor quorum recover', so the disks fill",
				"Check what it would delete with 'gregor config unset broker "+key+" --dry-run', and resume it with --execute")
			return
		}
	}
}
