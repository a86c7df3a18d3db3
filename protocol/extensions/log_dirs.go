package extensions

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// These fields are in each directory of a DescribeLogDirs response, if the request asks for them.
var (
	// StraysTag is absent from a directory that has failed.
	StraysTag = Tag[Strays]{number: 1_000_030}
	// LossesTag comes with StraysTag, if the directory lacks records.
	LossesTag = Tag[[]Loss]{number: 1_000_031}
	// JournalTag comes with StraysTag, and describes the directory's journal.
	JournalTag = Tag[JournalInfo]{number: 1_000_401}
	// VolumeTag describes the directory's file system.
	VolumeTag = Tag[VolumeInfo]{number: 1_000_037}
	// StoreStatsTag is absent if the broker has no remote store.
	StoreStatsTag = Tag[StoreStats]{number: 1_000_040}
	// RemoteLogTag comes with StoreStatsTag, in each partition of a tiered topic.
	RemoteLogTag = Tag[RemoteLog]{number: StoreStatsTag.number}
)

// Strays counts the stray directories in a log directory. No log uses them.
type Strays struct {
	Folders int   `json:"folders"`
	Bytes   int64 `json:"bytes"`
	// Latest is the path of the directory that the broker has found last.
	Latest string `json:"latest,omitempty"`
}

// Loss describes the offsets [From, To) of a partition, which are missing although nobody has deleted them.
type Loss struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	From      ids.Offset `json:"from"`
	To        ids.Offset `json:"to"`
	// Final is set for a line of logdir.LossFile. Otherwise readers stop at From, and the broker still looks for a copy.
	Final bool `json:"final"`
	// Damaged means that a damaged batch begins at From. Its end is unknown.
	Damaged bool `json:"damaged,omitempty"`
}

func (l Loss) String() string {
	return fmt.Sprintf("offsets %d to %d of %s-%d", l.From, l.To-1, l.Topic, l.Partition)
}

// JournalInfo describes the journal of a log directory.
type JournalInfo struct {
	// CommitMs is the median time of its recent commits, or 0 if there are too few.
	CommitMs int64 `json:"commitMs"`
	// Damage is the first damage that the broker has found at its start, or "".
	Damage string `json:"damage,omitempty"`
}

// VolumeInfo names a file system, and has the bytes that the broker is about to free there.
type VolumeInfo struct {
	ID      string `json:"id"` // of the file system; "" = not known
	Freeing int64  `json:"freeing"`
}

// StoreStats describes the remote store of a broker.
type StoreStats struct {
	Store string `json:"store"` // without secrets
	// Failing has the number of partitions whose last attempt has failed, for copy, delete, clean, read and metadata.
	Failing map[string]int `json:"failing"`
	// Kept has the topics that have remote segments, and have left the metadata without a record of their deletion.
	Kept []KeptTopic `json:"kept,omitempty"`
}

// KeptTopic names a topic that the cluster no longer has.
type KeptTopic struct {
	Topic string `json:"topic"`
	ID    string `json:"id"`
}

// RemoteLog describes the remote log of a replica. The lags are known only on the leader.
type RemoteLog struct {
	Loaded            bool   `json:"loaded"` // if false, the numbers are unknown
	Leader            bool   `json:"leader"`
	Bytes             int64  `json:"bytes"` // of the log files of the finished segments, before compression
	Segments          int    `json:"segments"`
	Records           int    `json:"records"`   // segments in any state, of any lineage; on the leader
	CopiedEnd         int64  `json:"copiedEnd"` // the first offset that is not copied
	CopyLagBytes      int64  `json:"copyLagBytes"`
	CopyLagSegments   int    `json:"copyLagSegments"`
	CopyLagMs         int64  `json:"copyLagMs"` // age of the newest record of the oldest sealed segment that is not copied
	DeleteLagBytes    int64  `json:"deleteLagBytes"`
	DeleteLagSegments int    `json:"deleteLagSegments"`
	MissingOffsets    int64  `json:"missingOffsets"`  // offsets of the log that neither tier has; on the leader
	Error             string `json:"error,omitempty"` // of the last attempt to copy, delete, read or clean, with its fix
	// HiddenSegments counts the segments without a record whose offsets the log uses for other records; on the leader.
	HiddenSegments int `json:"hiddenSegments,omitempty"`
}
