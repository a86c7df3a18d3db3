package recovery

import (
	"fmt"
	"io"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// maxCurrentAge is the age up to which the node's own log counts as current. An older one may be from a restored volume.
const maxCurrentAge = time.Hour

// suspendRetention keeps outdated settings from deleting records. Nothing shows whether a copy has the last settings, so only
// a recent log of the recovered controller itself is trusted. With a copy beside it, that log may have been restored too.
func (p *plan) suspendRetention() []records.Record {
	isRecent := p.Now.Sub(time.UnixMilli(p.source.AppendTime)) <= maxCurrentAge
	if isRecent && len(p.From) == 0 && len(p.Adopt) == 0 && len(p.unknown) == 0 {
		return nil
	}
	return []records.Record{&records.ConfigRecord{ResourceType: image.BrokerResource, Name: prop.GregorRetentionSuspended.Name(), Value: new("true")}}
}

// suspendsRetention is also true if an earlier recovery has suspended it.
func (p *plan) suspendsRetention() bool {
	return isTrue(p.image.Configs.Of(image.Resource{Type: image.BrokerResource})[prop.GregorRetentionSuspended.Name()])
}

func (p *plan) printSuspension(out io.Writer, indent string) {
	if p.suspendsRetention() {
		fmt.Fprintf(out, "%sRetention and compaction are suspended, because the settings may be outdated. The disks fill until you resume them.\n", indent)
		fmt.Fprintf(out, "%s'gregor config unset broker %s --dry-run' shows what they would delete; --execute resumes them.\n",
			indent, prop.GregorRetentionSuspended.Name())
	}
}
