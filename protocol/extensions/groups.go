package extensions

import (
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// RebalancesTag asks DescribeGroups, ConsumerGroupDescribe or StreamsGroupDescribe for the last rebalances. Each group
// in the response has them.
var RebalancesTag = Tag[[]Rebalance]{number: 1_000_001}

// Rebalance is one rebalance. Epochs are group epochs of consumer groups and generations
// of classic groups.
type Rebalance struct {
	From   int32  `json:"from"`
	To     int32  `json:"to"`
	Reason string `json:"reason"`
	Began  int64  `json:"began"` // ms since 1970
	Ended  int64  `json:"ended"` // ms since 1970; 0 while it runs
	// WaitingFor lists the members for which the rebalance still waits: they have not yet rejoined, or not
	// yet revoked their partitions. When the rebalance has ended, it lists the members that were last.
	WaitingFor []string `json:"waitingFor,omitempty"`
}

var (
	positionsTag   = Tag[[]Position]{number: 1_000_021}
	recordTimesTag = Tag[[]int64]{number: positionsTag.number}
)

// Position is an offset in a partition.
type Position struct {
	ids.TopicPartition
	Offset ids.Offset
	// ReadCommitted skips aborted records, and stops at an open transaction.
	ReadCommitted bool `json:",omitempty"`
}

// NoRecord is the timestamp of a position that has no record before the high watermark.
const NoRecord = math.MaxInt64

// Unknown is the count or timestamp of a backlog whose log the broker cannot read.
const Unknown = -1

var (
	askLaggingTag = Tag[None]{number: 1_000_022}
	laggingTag    = Tag[[]LaggingGroup]{number: askLaggingTag.number}
)

// LaggingGroup is a group with records that have waited for some time.
type LaggingGroup struct {
	Group   string `json:"group"`
	Members int    `json:"members"`
	// PollLimitMs is the longest rebalance timeout of the members. Java and librdkafka send max.poll.interval.ms.
	PollLimitMs int64              `json:"pollLimitMs"`
	Partitions  []LaggingPartition `json:"partitions"`
}

// LaggingPartition has the unread records of a group in one partition, and the pace of the group's earlier commits.
type LaggingPartition struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	Offset    ids.Offset `json:"offset"` // committed
	Lag       int64      `json:"lag"`
	AgeMs     int64      `json:"ageMs"`    // of the next record, by its timestamp
	StillMs   int64      `json:"stillMs"`  // since the offset has changed
	SilentMs  int64      `json:"silentMs"` // since the last commit, which may have repeated the offset
	Pace
}

// Pace describes how a committed offset has moved. It is zero until the offset changes for the first time.
type Pace struct {
	// SpanMs is the time from the first known commit to the last change, up to a day.
	SpanMs int32 `json:"spanMs"`
	// PauseMs is the longest time between two changes, and Step the largest advance. Both shrink with later changes.
	PauseMs int32 `json:"pauseMs"`
	Step    int32 `json:"step"`
}

var (
	askLagHistoryTag = Tag[string]{number: 1_000_314}
	lagHistoryTag    = Tag[[]LagSample]{number: askLagHistoryTag.number}
)

// LagSample is an earlier lag of a group.
type LagSample struct {
	AgoMs int64 `json:"agoMs"`
	// Lags has the records by topic. It lacks a topic in which the lag of a partition was not known.
	Lags map[string]int64 `json:"lags"`
}
