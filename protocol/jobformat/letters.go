package jobformat

import (
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// LetterHeaders begins the headers that say where a dead letter is from, and why (KIP-1191).
const LetterHeaders = "__dlq.errors."

// The headers of a dead letter. Their values are text.
const (
	TopicHeader      = LetterHeaders + "topic" // the name that the job's topic had
	PartitionHeader  = LetterHeaders + "partition"
	OffsetHeader     = LetterHeaders + "offset"
	GroupHeader      = LetterHeaders + "group"
	DeliveriesHeader = LetterHeaders + "delivery.count"
	MessageHeader    = LetterHeaders + "message"
	CauseHeader      = LetterHeaders + "cause"
	// TopicIDHeader has the id of the job's topic, as ids.TopicID prints it. Apache Kafka does not write it, and older
	// letters lack it. A restored or mirrored topic has another id.
	TopicIDHeader = LetterHeaders + "topic.id"
	// SeriesHeader has a Series. The letters without TopicIDHeader lack it too.
	SeriesHeader = LetterHeaders + "series"
)

// NotesSuffix follows the name of a dead-letter topic in the name of a topic that lists its redriven letters. Such notes
// are no longer written, but still read.
const NotesSuffix = ".redriven"

// Series says where and when a letter was written, in terms that a rename, a restore and a wrong clock do not change.
type Series struct {
	Topic ids.TopicID // the dead-letter topic to which the broker has written the letter
	// Redrive is the number of the last redrive in the job's partition. It tells a second failure from a duplicate letter.
	Redrive int64
}

// String returns the value of the header: both fields, separated by a space.
func (s Series) String() string { return s.Topic.String() + " " + strconv.FormatInt(s.Redrive, 10) }

// ParseSeries is the inverse of String. A field that cannot be read is zero.
func ParseSeries(text string) Series {
	topic, number, _ := strings.Cut(text, " ")
	id, _ := ids.ParseUUID(topic)
	redrive, _ := strconv.ParseInt(number, 10, 64)
	return Series{ids.TopicID(id), redrive}
}
