package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Log is the log of __consumer_offsets, see runtime.Log.
type Log = runtime.Log

// Clock is the coordinator's clock, see runtime.Clock.
type Clock = runtime.Clock

// Topics looks up topics in this broker's metadata image. Its methods are called
// concurrently.
type Topics interface {
	// IDOf returns the id of the topic with this name; false if there is none.
	IDOf(name string) (ids.TopicID, bool)
	// NameOf returns the name of the topic with this id; false if there is none.
	NameOf(id ids.TopicID) (string, bool)
	// Partitions returns the number of partitions of the topic with this name, 0 if there is
	// none.
	Partitions(name string) int32
	// MirrorSource returns the gregor.mirror.source of a closed topic, and "" for any other name.
	MirrorSource(name string) string
	// LeaderEpoch returns the present epoch of a partition, and ids.NoEpoch if there is none.
	LeaderEpoch(ids.TopicPartition) ids.LeaderEpoch
	// FirstEpoch returns the leader epoch below which a partition has no records. It is 0 unless the topic was created again.
	FirstEpoch(ids.TopicPartition) ids.LeaderEpoch
	// Find returns the name of the topic with this id, or reports whether it is deleted and can return.
	Find(id ids.TopicID) (name string, waits bool)
	// Deleted returns the topics that can return, and those that have returned under another name, with their former names.
	Deleted() []DeletedTopic
}

// Caller identifies the client that sent a request. ClientID and Host are stored with the member and
// returned by DescribeGroups.
type Caller struct {
	ClientID string
	Host     string // "/" and the address, in Kafka's form: "/127.0.0.1"
	// Connection is higher for a connection that was accepted later.
	Connection uint32
	// Admit is asked before the request adds a group or a member.
	Admit fair.Admission
	// Describes reports whether the client may describe a topic. Topics that it may not describe do not match
	// its regular expression. nil = the client may describe all topics. Describes may be called after the
	// request was answered, from any goroutine.
	Describes func(topic string) bool
}

// DeletedTopic is a deleted topic, whose committed offsets have to be deleted too.
type DeletedTopic struct {
	Name string
	ID   ids.TopicID
	// CanReturn keeps offsets and the states of share groups. Purged is set when the topic is reported again, because it can no longer return.
	CanReturn, Purged bool
}
