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
	// ObservedFrom is always the highest offset. Only the commands of the last release read it: they would take 0 for a
	// broker that has never missed a use.
	ObservedFrom ids.Offset `json:"observedFrom"`
	// Topics lacks those of which the broker never had a replica.
	Topics []TopicUses `json:"topics"`
}

// TopicUses is the part of LastUses about one topic.
type TopicUses struct {
	ID ids.TopicID `json:"id"`
	// ObservedMs is the time before now in which the topic has been on the same Brokers, and this broker has missed no use.
	ObservedMs int64 `json:"observedMs"`
	// IsWhole means that this time began with the topic's creation.
	IsWhole bool `json:"whole,omitempty"`
	// Brokers are the brokers that have replicas of the topic, in ascending order.
	Brokers []ids.NodeID `json:"brokers"`
	// QuietMs is the age of the last use that counts, or Never.
	QuietMs int64       `json:"quietMs"`
	Clients []ClientUse `json:"clients,omitempty"`
	// Hidden is the number of clients whose names the asking user may not see. Their times are in the entry "other".
	Hidden int `json:"hidden,omitempty"`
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
