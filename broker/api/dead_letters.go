package api

import (
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// hasDeadLetters reports whether a broker has sent the request to write dead letters. Like the fetch of a follower,
// such a request counts for no quota, and needs CLUSTER_ACTION.
func (p *produceCall) hasDeadLetters() (tagged bool) {
	if p.req.UnknownTags.Len() == 0 {
		return false
	}
	p.req.UnknownTags.Each(func(tag uint32, _ []byte) { tagged = tagged || tag == sharegroup.LetterTag })
	return tagged && p.access.quiet().cluster(kmsg.ACLOperationClusterAction)
}
