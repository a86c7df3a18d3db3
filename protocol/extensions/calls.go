package extensions

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file is the table of all calls. docs/reference/extensions.md is generated from it, including the comments.

const (
	alter           = kmsg.ACLOperationAlter
	clusterAction   = kmsg.ACLOperationClusterAction
	describe        = kmsg.ACLOperationDescribe
	describeConfigs = kmsg.ACLOperationDescribeConfigs
	read            = kmsg.ACLOperationRead
)

// Calls about a node. Their carrier is not ApiVersions, because a listener with SASL answers that before the login.
var (
	// CheckPeer asks a broker or a controller for its id, and whether it accepts the sender as a node.
	CheckPeer = declare(checkPeerLayout, Declaration{
		Name: "check-peer", Carrier: kmsg.DescribeCluster,
		Without: "the test of a link ends after the login",
	})
	// GetReport asks a broker or a controller for its report to doctor.
	GetReport = declare(reportLayout, Declaration{
		Name: "report", Carrier: kmsg.DescribeCluster, Needs: onCluster(describeConfigs), IsRelayed: true,
		Without: "doctor uses DescribeConfigs, and names the checks that it skips",
	})
	// GetStatus asks a broker or a controller whether it has caught up.
	GetStatus = declare(statusLayout, Declaration{
		Name: "status", Carrier: kmsg.DescribeCluster, Needs: onCluster(describe), IsRelayed: true,
		Without: "the node's status is unknown",
	})
	// GetUsage asks a broker what its clients do.
	GetUsage = declare(usageLayout, Declaration{
		Name: "usage", Carrier: kmsg.DescribeCluster, Needs: onCluster(describe),
		Without: "top and doctor say that the broker's clients are missing",
	})
	// ListLagging asks a broker for those of its groups whose records wait. The answer has only the groups and topics
	// that the client may describe.
	ListLagging = declare(inTags(askLaggingTag, laggingTag), Declaration{
		Name: "list-lagging", Carrier: kmsg.DescribeCluster,
		Without: "doctor does not check the progress of the broker's groups",
	})
	// GetLastUses asks a broker who has used some topics. The answer has only the topics that the client may describe,
	// and names the clients of other users only if it may describe the cluster.
	GetLastUses = declare(inTags(askLastUsesTag, lastUsesTag), Declaration{
		Name: "last-uses", Carrier: kmsg.DescribeCluster,
		Without: "commands say that the broker's clients are missing, and list none of its topics as unused",
	})
	// ListHiddenQueues asks a broker which topics are read by queues whose settings the client may not read. The answer
	// has only the topics that the client may describe, and may lack a queue of the last minute.
	ListHiddenQueues = declare(inTags(askHiddenQueuesTag, hiddenQueuesTag), Declaration{
		Name: "hidden-queues", Carrier: kmsg.DescribeCluster,
		Without: "a preview says that it has not checked such queues",
	})
	// GetTopicRoles asks a broker for what the cluster needs some topics. The answer has only the topics that the client
	// may describe.
	GetTopicRoles = declare(inTags(askTopicRolesTag, topicRolesTag), Declaration{
		Name: "topic-roles", Carrier: kmsg.DescribeCluster,
		Without: "commands list none of the broker's topics as unused",
	})
	// GetLagHistory asks the coordinator of a group for its lags of the last 90 s. The answer is empty unless the client
	// may describe the group, and has only the topics that it may describe.
	GetLagHistory = declare(inTags(askLagHistoryTag, lagHistoryTag), Declaration{
		Name: "lag-history", Carrier: kmsg.DescribeCluster,
		Without: "group describe and share describe say that the trend is unknown",
	})
	// SwitchToListener turns a connection to the inter-broker listener into a new connection to another listener. A
	// client then begins with TLS and its own login.
	SwitchToListener = declare(switchToListenerLayout, Declaration{
		Name: "switch-to-listener", Carrier: kmsg.DescribeCluster, Needs: onCluster(clusterAction),
		Without: "the sender connects to the listener's advertised address",
	})
)

// Calls of a client about itself.
var (
	// GetOwnAccess asks a broker for the client's permissions, so that a command can avoid requests that are denied.
	GetOwnAccess = declare(inTags(askOwnAccessTag, ownAccessTag), Declaration{
		Name: "own-access", Carrier: kmsg.DescribeCluster,
		Without: "commands send their requests, and report the denials",
	})
	// FindNewReaders asks a broker whether somebody may read a new name who may not read the old one. The client needs READ
	// on the old name and DESCRIBE on the new one, or DESCRIBE on the cluster, with which it also gets the principals.
	FindNewReaders = declare(inTags(askNewReadersTag, newReadersTag), Declaration{
		Name: "new-readers", Carrier: kmsg.DescribeCluster,
		Without: "commands compare the ACLs themselves, which needs DESCRIBE on the cluster",
	})
	// GetOwnUsage is like GetUsage, but has only the rows of the client's user.
	GetOwnUsage = declare(inTags(askOwnUsageTag, ownUsageTag), Declaration{
		Name: "own-usage", Carrier: kmsg.DescribeCluster,
		Without: "top says that the broker's clients are missing",
	})
	// GetOwnQuotas asks for the quotas that limit the client's user with some client ids, and the client's address.
	GetOwnQuotas = declare(inTags(askOwnQuotasTag, ownQuotasTag), Declaration{
		Name: "own-quotas", Carrier: kmsg.DescribeCluster,
		Without: "quota list needs DESCRIBE_CONFIGS on the cluster",
	})
)

// Calls about the schema registry.
var (
	// FindRegistry asks a broker whether it serves a schema registry.
	FindRegistry = declare(findRegistryLayout, Declaration{
		Name: "find-registry", Carrier: kmsg.DescribeCluster,
		Without: "the broker serves no registry",
	})
	// SwitchToRegistry turns the connection into an HTTP connection to the registry. The registry checks the
	// permissions of the connection's principal.
	SwitchToRegistry = declare(switchToRegistryLayout, Declaration{
		Name: "switch-to-registry", Carrier: kmsg.DescribeCluster,
		Without: "it is not sent, because FindRegistry has no answer",
	})
	// CheckRegistry asks a broker for the health of its copy of the registry.
	CheckRegistry = declare(checkRegistryLayout, Declaration{
		Name: "check-registry", Carrier: kmsg.DescribeCluster, Needs: onCluster(describe),
		Without: "doctor does not check the broker's registry",
	})
	// AppendSchemas appends a batch to _schemas, if the log ends where the sender expects it. Like any Produce, it also
	// needs WRITE on the topic.
	AppendSchemas = declare(inPartitions(SchemasBatchTag), Declaration{
		Name: "append-schemas", Carrier: kmsg.Produce, Needs: onCluster(clusterAction),
		Without: "the partition is refused, because it has no records",
	})
)

// Calls about logs.
var (
	// AppendRestored appends the batches of a backup or a mirror at their offsets. Like any Produce, it also needs WRITE
	// on the topics.
	AppendRestored = declare(inPartitions(RestoredBatchesTag, Flag(MirrorTag.number)), Declaration{
		Name: "append-restored", Carrier: kmsg.Produce, Needs: onCluster(alter, clusterAction),
		Without: "the partition is refused, because it has no records",
	})
	// FindRecordTimes asks a leader for the timestamp of the first record at or after each position. Each is in ms, or
	// is NoRecord or Unknown. A client without CLUSTER_ACTION gets Unknown for the topics that it may not describe.
	FindRecordTimes = declare(inTags(positionsTag, recordTimesTag).orEmpty(), Declaration{
		Name: "record-times", Carrier: kmsg.ListOffsets,
		Without: "the commands and the console fetch the records, and metrics have no lag in seconds",
	})
	// DescribeDeleted asks a broker for the deleted topics, and for its logs of the topic with an id other than zero.
	DescribeDeleted = declare(describeDeletedLayout, Declaration{
		Name: "describe-deleted", Carrier: kmsg.DescribeLogDirs, Needs: onCluster(describe),
		Without: "the broker keeps no deleted topics",
	})
	// EndDeletedTransaction ends a transaction in the log of a deleted topic. The answer is the text of an error, or empty.
	EndDeletedTransaction = declare(inTags(deletedMarkerTag, markerErrorTag).orEmpty(), Declaration{
		Name: "end-deleted-transaction", Carrier: kmsg.AlterReplicaLogDirs, Needs: onCluster(alter),
		Without: "the topic cannot return",
	})
)

// Calls of operators about queues.
var (
	// ListJobs asks the leader of a partition for the unfinished records of a group.
	ListJobs = declare(listJobsLayout, Declaration{
		Name: "list-jobs", Carrier: kmsg.DescribeShareGroupOffsets, Needs: onGroupAndTopic(describe),
		Without: "the command says that the broker cannot list jobs",
	})
	// ChangeJob skips or retries a record, or retries all delayed ones. It needs the permissions of a member that rejects or releases the record.
	ChangeJob = declare(changeJobLayout, Declaration{
		Name: "change-job", Carrier: kmsg.AlterShareGroupOffsets, Needs: onGroupAndTopic(read),
		Without: "it is not sent, because ListJobs has no answer",
	})
	// Redrive delivers failed jobs again. It needs the permissions of a reset. Package failures binds it.
	Redrive = declareUnbound(Declaration{
		Name: "redrive", Carrier: kmsg.AlterShareGroupOffsets, Needs: onGroupAndTopic(read),
		Tag:     redriveTag,
		Without: "the command says that the cluster cannot redrive jobs",
	})
)

// memberTimeout is short, because a broker that does not answer must not delay the renewal of pauses on the others.
const memberTimeout = 400 * time.Millisecond

// Calls of brokers about queues.
var (
	// Claim holds, commits, aborts or lists the records that transactions acknowledge. Package claims binds it.
	Claim = declareUnbound(Declaration{
		Name: "claim", Carrier: kmsg.ReadShareGroupStateSummary, Needs: onCluster(clusterAction), IsExempt: true,
		Tag:     uint32(ClaimsTag),
		Without: "the controller refuses gregor.share.transactions.enable",
	})
	// PauseMember asks a broker to give a member no records while the member gets a job alone. The answer says whether
	// the member is occupied on that broker.
	PauseMember = declare(pauseLayout, Declaration{
		Name: "pause-member", Carrier: kmsg.ReadShareGroupStateSummary, Needs: onCluster(clusterAction), IsExempt: true,
		Timeout: memberTimeout,
		Without: "the member counts as free",
	})
	// ReportProgress tells a broker which members have got or answered records, which have long jobs, and when the locks
	// of a former leader end.
	ReportProgress = declare(progressLayout, Declaration{
		Name: "report-progress", Carrier: kmsg.ReadShareGroupStateSummary, Needs: onCluster(clusterAction), IsExempt: true,
		Timeout: memberTimeout,
		Without: "it has no effect",
	})
	// ReportWorkers tells a group's coordinator which members are busy or idle. The answer lists the busy members that
	// have left the group.
	ReportWorkers = declare(workersLayout, Declaration{
		Name: "report-workers", Carrier: kmsg.ReadShareGroupStateSummary, Needs: onCluster(clusterAction), IsExempt: true,
		Timeout: memberTimeout,
		Without: "no member counts as gone",
	})
	// ListQueueStarts asks a share-state coordinator where the unfinished jobs of its queues begin, so that retention keeps them.
	ListQueueStarts = declare(inTags(askQueueStartsTag, queueStartsTag), Declaration{
		Name: "list-queue-starts", Carrier: kmsg.ReadShareGroupStateSummary, Needs: onCluster(clusterAction), IsExempt: true,
		Without: "the states of that coordinator hold no records back",
	})
	// ResumeLetters tells the leader of share partitions that their dead letters wait.
	ResumeLetters = declare(resumeLettersLayout, Declaration{
		Name: "resume-letters", Carrier: kmsg.ReadShareGroupStateSummary, Needs: onCluster(clusterAction), IsExempt: true,
		Without: "it has no effect",
	})
)
