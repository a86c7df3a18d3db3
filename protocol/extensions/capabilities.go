package extensions

import (
	"bytes"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Capability is something that only some nodes can do. N is the description of a node that announces it.
//
// Gregor and GregorPeer tell gregor from Apache Kafka. Add another capability only for a rolling upgrade from the last
// release, and stop asking for it one release later. Choose its sign:
//   - If the sender of a request decides, use a new tag. Add it to Announce, and to the sender's call of Ask.
//   - If the decision comes from the metadata, use a feature gregor.NAME, and add it to image.RegisteredFeatures.
//     Apache Kafka's controller warns of the unknown feature, and stores it. Finalize it only if nodes without it must
//     be refused, as ACLGroups is while ACLs name groups.
type Capability[N Node] struct{ sign sign }

// sign is the way in which a node announces a capability. One field is set.
type sign struct {
	feature string // in its registration
	prefix  string // of its incarnation id
	tag     uint32 // in its response to an ApiVersions request that has this tag
}

// Node is what is known about a node: a Registration or a Peer.
type Node interface{ announces(sign) bool }

// Supports reports whether a node has a capability.
func Supports[N Node](node N, c Capability[N]) bool { return node.announces(c.sign) }

var (
	// Gregor means that a registered node runs gregor, and not Apache Kafka.
	Gregor = Capability[Registration]{sign{prefix: GregorPrefix}}
	// StoresHolds means that the broker asks the controller for the holds of queues, and knows gregor.share.queue.
	StoresHolds = Capability[Registration]{sign{feature: "gregor.holds"}}
	// SteersQueues means that the broker pauses queues, stores their redrives, and shows dead letters only to the readers of their jobs.
	SteersQueues = Capability[Registration]{sign{feature: "gregor.queues"}}
	// GregorPeer means that the broker at the other end of a connection runs gregor, and not Apache Kafka.
	GregorPeer = Capability[Peer]{sign{tag: MarkerFenceTag.number}}
	// TakesCopiedStates means that the broker stores CopiedStateTag.
	TakesCopiedStates = Capability[Peer]{sign{tag: CopiedStateTag.number}}
	// Renames means that a broker keeps the logs and the transactions of a topic that RenameTag renames.
	Renames = Capability[Registration]{sign{feature: "gregor.rename"}}
)

// ACLGroups means that the node reads the groups of clients from this claim (gregor.acl.groups.claim).
func ACLGroups(claim string) Capability[Registration] {
	return Capability[Registration]{sign{feature: GroupsFeaturePrefix + claim}}
}

// GroupsFeaturePrefix and a claim form the name of the feature of ACLGroups.
const GroupsFeaturePrefix = "gregor.acl.groups."

// Feature returns the feature that announces the capability, or "".
func (c Capability[N]) Feature() string { return c.sign.feature }

// Ask makes an ApiVersions request ask for capabilities.
func Ask(req *kmsg.ApiVersionsRequest, wanted ...Capability[Peer]) {
	for _, c := range wanted {
		Flag(c.sign.tag).Set(&req.UnknownTags)
	}
}

// Announce adds this broker's capabilities to a response, as far as the request asks for them. Only the commands of
// the last release ask with LetterTag: without it they would demand the prefix dlq. for dead-letter topics.
func Announce(req *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	for _, flag := range [...]Flag{Flag(GregorPeer.sign.tag), Flag(TakesCopiedStates.sign.tag), LetterTag} {
		if flag.In(&req.UnknownTags) {
			flag.Set(&resp.UnknownTags)
		}
	}
}

// Peer describes the node at the other end of a connection. It supports only what Ask has asked for.
type Peer struct{ tags []uint32 }

// PeerOf returns the sender of a response.
func PeerOf(resp *kmsg.ApiVersionsResponse) (p Peer) {
	resp.UnknownTags.Each(func(tag uint32, _ []byte) { p.tags = append(p.tags, tag) })
	return p
}

func (p Peer) announces(s sign) bool { return slices.Contains(p.tags, s.tag) }

// Registration describes a broker or controller as it has registered.
type Registration struct {
	Incarnation ids.UUID
	Features    []string
}

func (r Registration) announces(s sign) bool {
	if s.feature != "" {
		return slices.Contains(r.Features, s.feature)
	}
	return bytes.HasPrefix(r.Incarnation[:], []byte(s.prefix))
}

// GregorPrefix begins the incarnation id of each gregor node. Every controller stores the id and only compares it. The
// byte 0x81 makes it a UUID of version 8 (RFC 9562), whereas Apache Kafka chooses version 4.
const GregorPrefix = "gregor\x81"

// NewIncarnation returns the id of one run of a node.
func NewIncarnation(rnd io.Reader) (ids.UUID, error) {
	id, err := ids.RandomUUID(rnd)
	copy(id[:], GregorPrefix)
	return id, err
}
