package extensions

import "github.com/gregorbroker/gregor/protocol/ids"

var (
	askLastUsesTag = Tag[[]ids.TopicID]{number: 1_000_300}
	lastUsesTag    = Tag[LastUses]{number: askLastUsesTag.number}
)

// OutdatedDisksTag in the response to BrokerRegistration says that the broker's clean shutdown was not that of its
// latest run, as after a restore of its disks from a snapshot.
const OutdatedDisksTag Flag = 1_000_320

// Never is the age of something that has not happened.
const Never = -1

// LastUses is what one broker knows about the clients of topics.
//
// Times are ms since 1970, and are only for display. Ages are ms in which the broker has run, so no clock can change them.
type LastUses struct {
	Time int64 `json:"time"`
	// ObservedMs is the age of the last gap, in which the broker may have served clients that it does not remember.
	ObservedMs int64 `json:"observedMs"`
	// ObservedFrom is the offset of the broker's first registration after that gap.
	ObservedFrom ids.Offset `json:"observedFrom"`
	// Topics lacks those of which the broker never had a replica.
	Topics []TopicUses `json:"topics"`
}

// TopicUses is the part of LastUses about one topic.
type TopicUses struct {
	ID ids.TopicID `json:"id"`
	// KnownMs is the age of the broker's first replica of the topic. Hosts covers this time.
	KnownMs int64       `json:"knownMs"`
	Hosts   []TopicHost `json:"hosts"`
	// QuietMs is the age of the last use that counts, or Never.
	QuietMs int64       `json:"quietMs"`
	Clients []ClientUse `json:"clients,omitempty"`
	// Hidden is the number of clients whose names the asking user may not see. Their times are in the entry "other".
	Hidden int `json:"hidden,omitempty"`
}

// TopicHost is a broker that has or had a replica of a topic, and so may have served its clients.
type TopicHost struct {
	Broker ids.NodeID `json:"broker"`
	// From is an offset of the metadata at which the broker had no replica yet, or NoOffset.
	From ids.Offset `json:"from"`
	// LeftMs is the age of the removal of its last replica, or Never.
	LeftMs int64 `json:"leftMs"`
}

// ClientUse has the times of a client's last write and read, or 0.
type ClientUse struct {
	User     string `json:"user"`
	ClientID string `json:"clientId"`
	Written  int64  `json:"written,omitempty"`
	Read     int64  `json:"read,omitempty"`
}

// Last returns the later of the two times.
func (c ClientUse) Last() int64 { return max(c.Written, c.Read) }

// Add keeps the later times of two entries.
func (c *ClientUse) Add(other ClientUse) {
	c.Written = max(c.Written, other.Written)
	c.Read = max(c.Read, other.Read)
}

// ReadsAnyTopic reports whether a client id is that of a tool which reads topics whether anybody needs them or not. The
// commands consume and topic copy are no such tools, because a person has named the topic.
func ReadsAnyTopic(clientID string) bool {
	return clientID == "gregor-backup" || clientID == "gregor-mirror" || clientID == "gregor-console" || clientID == "gregor-doctor"
}
