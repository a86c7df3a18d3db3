package modern

import "github.com/gregorbroker/gregor/protocol/ids"

// Topic is a topic of the metadata image.
type Topic struct {
	Name       string
	ID         ids.TopicID
	Partitions int32
	// CreatedAt is the first Version that may contain the topic, or 0 if that is unknown. It is ids.NoOffset if the topic has
	// records from before its creation: it is undeleted, restored, mirrored or copied.
	CreatedAt ids.Offset
}

// Image is the cluster metadata at one point in time. It is immutable and safe for
// concurrent use.
type Image interface {
	Topic(name string) (Topic, bool)
	TopicByID(id ids.TopicID) (Topic, bool)
	// PartitionsAt returns the index of the first partition that was added to an existing topic after a Version, or the
	// number of its partitions if there is none.
	PartitionsAt(topic string, version ids.Offset) int32
	// Racks returns the racks of a partition's replicas in their order. Replicas without a
	// rack are left out.
	Racks(topic string, partition int32) []string
	// Names calls f with the name of every topic until f returns false.
	Names(f func(string) bool)
	// Version returns the offset of the metadata log that the image represents.
	Version() int64
}
