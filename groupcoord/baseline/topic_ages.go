package baseline

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// DiscoveryMs is how long a client's own pattern may need to find a topic: three times the default of metadata.max.age.ms.
	DiscoveryMs = 900_000
	// sightingMs is the precision of the topics' ages. It bounds the number of sightings.
	sightingMs = 60_000
)

// sighting says that a version of the metadata image has existed at a time in ms.
type sighting struct {
	version ids.Offset
	at      int64
}

// TopicsSeen must be called after a load, and when topics were created. Topics have no time of creation, so their ages count
// from these calls. An age is thus never too high.
func (x *Table) TopicsSeen(ctx modern.DecisionContext) {
	version := ids.Offset(ctx.Image.Version())
	if last := len(x.sightings) - 1; last >= 0 && ctx.Now <= x.sightings[last].at {
		x.sightings[last].version = version
		return
	}
	for len(x.sightings) > 1 && x.sightings[1].at <= ctx.Now-DiscoveryMs {
		x.sightings = x.sightings[1:]
	}
	x.sightings = append(x.sightings, sighting{version, ctx.Now + sightingMs})
}

// discovered returns a version of the image whose topics all patterns have found by now, or 0.
func (x *Table) discovered(now int64) (version ids.Offset) {
	for _, s := range x.sightings {
		if s.at <= now-DiscoveryMs {
			version = s.version
		}
	}
	return version
}
