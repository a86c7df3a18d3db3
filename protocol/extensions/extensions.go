// Package extensions is the only table of gregor's private signals in Kafka's protocol. Apache Kafka ignores them or passes
// them on, so that mixed clusters work. A released value never changes, and is never used for something else.
// docs/internals/extensions.md has the same table, and a test compares both.
package extensions

// Tagged fields (KIP-482). A response to a client has such a field only if the request has it, unless the comment says
// otherwise. All other responses have the same bytes as Kafka's.
const (
	// RebalancesTag in DescribeGroups or ConsumerGroupDescribe asks for the last rebalances. Each group in the response
	// then has []groupcoord.Rebalance as JSON.
	RebalancesTag = 1_000_001
	// ShareStatsTag in DescribeShareGroupOffsets asks for []sharegroup.Stats as JSON, for the groups in the request and the
	// partitions that the broker leads.
	ShareStatsTag = 1_000_002
	// LetterTag is empty. It marks the Produce requests with which a broker writes dead letters, because the quotas of clients
	// do not apply to them. In ReadShareGroupStateSummary, it tells the leader of the partitions that they have dead letters.
	LetterTag = 1_000_003
	// ClaimsTag of ReadShareGroupStateSummary has a claims.Request, and a claims.Reply in the response. The request then
	// has no topics.
	ClaimsTag = 1_000_004
	// MarkerFenceTag of a topic in WriteTxnMarkers fences late copies. In ApiVersions it asks whether the broker checks this field.
	MarkerFenceTag = 1_000_005
	// MarkerWaitTag of a transaction in a DescribeTransactions response says since when its markers wait (int64, ms since
	// 1970), and why (text). It is sent unasked, if markers have failed or are slow.
	MarkerWaitTag = 1_000_006
	// TurnTag of ReadShareGroupStateSummary has a sharegroup.Pause as JSON, and the request has no topics. The response has
	// the empty field if the member is not free. The same JSON also carries the reports of sharegroup.Progress.
	TurnTag = 1_000_007
	// JobsTag in DescribeShareGroupOffsets has a sharegroup.JobQuery as JSON, and in AlterShareGroupOffsets a
	// sharegroup.JobChange. Both requests then have no topics, and their responses have a sharegroup.JobList.
	JobsTag = 1_000_008
	// CheckpointTag of a partition in WriteShareGroupState, and unasked in the response to ReadShareGroupState, has a
	// sharestate.Checkpoint. Only groups with scheduled jobs have one.
	CheckpointTag = 1_000_009

	// LogEndsTag of a BrokerHeartbeat request has the broker's records.LogEnd entries.
	LogEndsTag = 1_000_010
	// HistoryTag of the quorum's requests and responses has the committed history of the sender.
	HistoryTag = 1_000_011
	// OtherHistoryTag is empty. It says that a request of the quorum was refused because of its history.
	OtherHistoryTag = 1_000_012
	// ConflictsTag in DescribeQuorum, or in DescribeCluster on brokers, asks for one line for each node whose history of the
	// metadata differs from that of the node that answers.
	ConflictsTag = 1_000_013
	// MetadataOffsetTag of a BrokerHeartbeat response has the offset of the last metadata record before the response.
	MetadataOffsetTag = 1_000_014
	// StampTag of a request to the active controller has a records.Stamp.
	StampTag = 1_000_015
	// ClockTag of the response to a request that was refused because of its stamp has the controller's time, in ms since 1970.
	ClockTag = 1_000_016
	// HealthTag of BrokerHeartbeat has a records.HealthReport as JSON. In DescribeCluster on brokers it is empty. The responses
	// to both have []records.Impairment as JSON, if a broker is impaired.
	HealthTag = 1_000_019

	// BacklogTag of ListOffsets has []backlog.Query as JSON, and the result of backlog.Counter.Count in the response.
	BacklogTag = 1_000_020
	// RecordTimesTag of ListOffsets has []backlog.Position as JSON, and the result of backlog.RecordTimes.Find in the response.
	RecordTimesTag = 1_000_021

	// StreamTag in a follower's Fetch has a fetchsession.Flow, and asks for a stream of responses.
	// In a response it has the offset at which each partition was read (int64). In ApiVersions it asks whether the broker knows this field.
	StreamTag = 1_000_023
	// ProbesTag in a follower's Fetch has the positions of the probes among all its partitions (int32), during and after a stream.
	ProbesTag = 1_000_024

	// RestoredBatchesTag of a partition in Produce has batches of a backup, which keep their offsets. The partition has no other records,
	// so Apache Kafka refuses it. In ApiVersions it asks whether the broker knows this field.
	RestoredBatchesTag = 1_000_025
	// CredentialTag in DescribeUserScramCredentials asks for the stored key, the server key and the salt of each credential. An upsertion of
	// AlterUserScramCredentials has the same bytes, and negated iterations, so Apache Kafka refuses it.
	CredentialTag = 1_000_026
	// SchemasBatchTag of the partition _schemas-0 in Produce has a batch that the leader appends only at the batch's own base offset
	// and leader epoch. The partition has no other records, so Apache Kafka refuses it.
	SchemasBatchTag = 1_000_081

	// StraysTag in DescribeLogDirs asks for logdir.Strays as JSON in each directory.
	StraysTag = 1_000_030
	// LossesTag of a directory in the response to StraysTag has []logdir.Loss as JSON, if the directory lacks records.
	LossesTag = 1_000_031
	// VolumeTag in DescribeLogDirs asks for balance.VolumeInfo as JSON in each directory.
	VolumeTag = 1_000_037
	// TierStatsTag in DescribeLogDirs asks a broker with a store for tier.StoreStats in each directory, and for
	// tier.PartitionStats in each partition of a tiered topic, as JSON.
	TierStatsTag = 1_000_040
	// RestoreTag of a topic in CreateTopics has the decide.Identity of a topic that continues records in remote storage.
	// Apache Kafka answers with another topic id.
	RestoreTag = 1_000_050

	// UndeleteTag of a topic in CreateTopics has a decide.Undeletion as JSON. The topic has 0 partitions, so Apache Kafka refuses it.
	UndeleteTag = 1_000_060
	// PurgeTag in DeleteTopics asks to keep no data. If it has an image.DeletedTopic.LeaderEpoch in decimal, ids name topics that are deleted already.
	PurgeTag = 1_000_061
	// DeletedTopicsTag in DescribeLogDirs asks for replica.DeletedReport as JSON. It has the id of the topic whose logs are examined, or zeros for a list.
	DeletedTopicsTag = 1_000_062
	// DeletedMarkerTag in AlterReplicaLogDirs has replica.DeletedMarker as JSON. In the response it has the text of an error, or is empty.
	DeletedMarkerTag = 1_000_063
)

// Marks in Kafka's settings for replication throttles, by which the balancer and the commands find their own throttles.
// A mark is a pair of partition and broker that cannot exist. The digits are the last three of a rate.
const (
	ControllerThrottleMark = "2147483646:2147483646"
	ControllerRateDigits   = 997
	CommandsThrottleMark   = "2147483647:2147483647"
	CommandsRateDigits     = 373
)

// IncarnationPrefix begins the incarnation id of a gregor that keeps the gregor.share.* settings of groups. Its last
// byte makes the id a UUID of version 8 (RFC 9562). Apache Kafka and earlier versions of gregor choose ids of version 4.
// Every controller stores the id in the broker's registration and only compares it, whereas Kafka's controller would warn
// about an unknown feature.
const IncarnationPrefix = "gregor\x81"

// UndeletePrefix begins the incarnation id of a gregor that also keeps deleted topics.
const UndeletePrefix = IncarnationPrefix + "u\x80"

// SchedulePrefix begins the incarnation id of a gregor that also keeps scheduled jobs and their checkpoints. 40 bits remain random.
const SchedulePrefix = UndeletePrefix + "s\x80"

// DeletedTopicResource is the resource type of the ConfigRecords that describe deleted topics. It is Kafka's type UNKNOWN.
const DeletedTopicResource = 0

// FullDirectory has the 16 bytes of ids.FullDir.
const FullDirectory = "gregor:disk-full"

// GroupsFeaturePrefix and the value of gregor.acl.groups.claim form the name of a feature. Only nodes with this value support it.
const GroupsFeaturePrefix = "gregor.acl.groups."

// SessionFeature in the registration of a broker asks for a shorter session. Its highest level is the timeout in ms. It is never finalized.
const SessionFeature = "gregor.session.timeout.ms"

// PrincipalWithGroups is the version of a principal in an Envelope that has groups. Other controllers refuse this version,
// whereas they would skip a tagged field and ignore a DENY.
const PrincipalWithGroups = 10_000
