package recovery

import (
	"fmt"
	"io"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// suspendRetention keeps outdated settings from deleting records. Nothing shows whether a copy has the last settings: even
// a recent log of the recovered controller may have lagged behind its quorum, or be from a restored volume.
func suspendRetention() []records.Record {
	return []records.Record{&records.ConfigRecord{ResourceType: image.BrokerResource, Name: prop.GregorRetentionSuspended.Name(), Value: new("true")}}
}

func printSuspension(out io.Writer, indent string) {
	fmt.Fprintf(out, "%sRetention and compaction are suspended, because the settings may be outdated. The disks fill until you resume them.\n", indent)
	fmt.Fprintf(out, "%s'gregor config unset broker %s --dry-run' shows what they would delete; --execute resumes them.\n",
		indent, prop.GregorRetentionSuspended.Name())
}
