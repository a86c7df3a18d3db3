package twin

import (
	"fmt"
	"regexp"
	"slices"
)

// Allowed is a difference that is accepted. Title and Path are regular expressions for the
// heading and the path of a line. Both must match.
type Allowed struct {
	subject             subject
	Title, Path, Reason string
}

const rejoinsMissingGroup = "A heartbeat of a member whose group was deleted, or has another type by now, is " +
	"answered UNKNOWN_MEMBER_ID, so the member joins again. Kafka answers GROUP_ID_NOT_FOUND, which is fatal for " +
	"Java and librdkafka (KAFKA-21857)"

const keysOfKafka44 = `errors\.deadletterqueue\..*|(log\.)?remote\.copy\.lag\..*|max\.decompressed\.message\.bytes|` +
	`(group\.)?streams\.(assignors|assignor\.name|rack\.aware\.assignment\.tags|` +
	`topology\.description\.plugin\.class)|` +
	`sasl\.oauthbearer\.allow\.unverified\..*`

// allowed lists the accepted differences between gregor and Apache Kafka. Their reasons are
// printed in docs/reference/compatibility.md without the titles, so each names its request.
var allowed = []Allowed{
	{aboutConfiguration, `^(CreateTopics|DescribeConfigs) `, `\.Configs(\.len|\["(` + keysOfKafka44 + `)"\])$`,
		"DescribeConfigs and CreateTopics return the configuration keys that are new in Kafka 4.4 only if they are " +
			"set, so that tools show the same as with Kafka 4.3"},
	{aboutShareGroups, `^WriteShareGroupState .*: no epoch$`, ``, "ReadShareGroupState and " +
		"WriteShareGroupState accept the epoch -1, as Kafka 4.3 does. Kafka 4.4 answers INVALID_REQUEST"},
	{aboutShareGroups, `^WriteShareGroupState .*: epochs$`, `DeliveryCompleteCount$`, "A WriteShareGroupState " +
		"always replaces DeliveryCompleteCount, as in Kafka 4.3. Kafka 4.4 keeps the stored count if the start " +
		"offset is older, and the higher count if it is the same"},
	{aboutLogins, `^SASLAuthenticate .*: token: (empty scope|same scope twice)$`, ``, "An OAuth token with an empty or a " +
		"repeated scope logs in, because Keycloak issues such tokens. Kafka rejects them"},
	{aboutRequests, `^ApiVersions .*: on the controller listener$`, `ApiKeys\[(41|50)\]`, "A controller does not " +
		"advertise DescribeDelegationToken and DescribeUserScramCredentials. Kafka's does, but cannot answer them"},
	{aboutRecords, `^Produce .*: null records$`, ``, "A Produce with null records is answered INVALID_RECORD. Kafka fails with an internal error and never answers"},
	{aboutRecords, `^Produce .*: (idempotent: (sequence wraps|unknown producer starts in the middle)|a transaction begins with a later sequence number)$`, ``, "Kafka before 4.5 accepts any first sequence number in a log that has never had a record, and then refuses the batch that was overtaken; gregor answers another number than 0 with the retriable NOT_ENOUGH_REPLICAS, and accepts the oldest batch that the producer sends again"},
	{aboutRecords, `^Produce .*: idempotent: six batches, then the first again$`, `^2 `, "Kafka recognizes the retries of a producer's last five batches, and after a restart only of the last one; gregor also finds older batches in the log, and answers with their offsets, or with DUPLICATE_SEQUENCE_NUMBER if they were deleted or lie far back"},
	{aboutConfiguration, `^AlterConfigs .*: same resource twice$`, ``, "An AlterConfigs that names a resource twice is answered INVALID_REQUEST. Kafka fails with an internal error and never answers"},
	{aboutConfiguration, `^IncrementalAlterConfigs .*: operation that is none$`, `^1 `, "An IncrementalAlterConfigs with an unknown operation is answered INVALID_REQUEST with a reason. Kafka answers UNKNOWN_SERVER_ERROR"},
	{aboutController, `^FetchSnapshot .*: snapshot (in a future epoch|in an old epoch|of another topic)$`, ``, "A FetchSnapshot for another epoch or topic is answered with the partition's error and the leader, which Kafka's followers understand. Kafka fails while it encodes this response, and answers UNKNOWN_SERVER_ERROR"},
	{aboutGroups, `^OffsetFetch .*: (in an epoch, but by nobody|` +
		`streams: by (a member that has left|an unknown member))$`,
		`^1 Groups`, "An OffsetFetch of an unknown member gets the offsets. Kafka answers UNKNOWN_MEMBER_ID, which " +
			"Java throws out of `poll`"},
	{aboutGroups, `^(Consumer|Share|Streams)GroupHeartbeat .*: (a group|two topics|member of a classic group|` +
		`(epoch of|leaves) a group that is not there|leaves a consumer group|(leaves|stays in) an unknown group)$`,
		`1 ErrorCode$`, rejoinsMissingGroup},
	{aboutGroups, `^OffsetCommit v(9|10): a generation of a group that is none$`, `ErrorCode$`,
		"An OffsetCommit of a member whose group was deleted is answered UNKNOWN_MEMBER_ID from version 9 on. " +
			"Kafka answers GROUP_ID_NOT_FOUND, which Java's consumers do not expect"},
	{aboutGroups, `^SyncGroup .*: other protocol$`, `^1 ErrorCode$`, "A SyncGroup with another protocol name than " +
		"the group's is answered REBALANCE_IN_PROGRESS. Kafka answers INCONSISTENT_GROUP_PROTOCOL, which can end a " +
		"member during a rollback to the classic protocol (KAFKA-21858)"},
	{aboutTransactions, `^InitProducerID .*: in a transaction, epoch of the (past|future)$`, `ErrorCode$`, "An InitProducerId with another epoch than the producer's is refused as fenced, also during a transaction. Kafka aborts that transaction, so a zombie can end its successor"},
	{aboutShareGroups, `^ShareGroupHeartbeat .*: previous epoch$`, `Assignment`, "A ShareGroupHeartbeat in the member's previous epoch gets the assignment again, because the member has missed a response. Kafka leaves it out"},
	{aboutController, `^UpdateRaftVoter .*: voter of another cluster$`, `CurrentLeader`, "The response to an UpdateRaftVoter from another cluster does not name the leader. Kafka's does"},
	{aboutRecords, `^(Fetch|ListOffsets) .*: isolation that is none$`, ``, "Fetch and ListOffsets treat an unknown isolation level as read_uncommitted. Kafka answers UNKNOWN_SERVER_ERROR"},
	{aboutRecords, `^Produce .*: same partition twice$`, ``, "If a Produce names a partition twice, gregor appends all batches and answers for each. Kafka appends the last batch and silently drops the others"},
	{aboutShareGroups, `ShareGroupState v.*: (state that exists|leader epochs)$`, `Partitions\[0\].LeaderEpoch$`, "InitializeShareGroupState resets the leader epoch of a state that exists in Kafka, which then accepts writes of former leaders; gregor keeps it"},
	{aboutReplication, `^AlterPartitionAssignments .*: (add a replica and give it up for what there was|another order, then away)$`, ``, "Kafka keeps the replica of a reassignment that another one has taken back, and waits for it without end; gregor completes the reassignment"},
	{aboutRecords, `^Fetch .*: partition limit of one batch$`, `RecordBatches`, "A Fetch returns only complete batches. Kafka cuts off the last batch at the limit, and clients discard it"},
}

// allowedStreams lists the accepted differences in the responses of AskStreams, which Unused does not get.
var allowedStreams = []Allowed{
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: empty group: changed topology in (the same|a later) epoch$`, ``, "A streams group without members accepts a changed topology, and keeps its offsets. Kafka answers INVALID_REQUEST until the group is deleted"},
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: (copartition group with a wrong index|subtopology twice|topology in a negative epoch)$`, `^1 Error(Code|Message)$`, "A topology with a negative epoch, a repeated subtopology or a wrong index in a copartition group is answered STREAMS_INVALID_TOPOLOGY. Kafka answers UNKNOWN_SERVER_ERROR"},
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: joins (an? (empty )?\w+ group|a group that has only offsets)$`,
		`^2 ErrorCode$`, "A StreamsGroupHeartbeat that does not join is answered UNKNOWN_MEMBER_ID by a group of " +
			"another type. Kafka answers GROUP_ID_NOT_FOUND"},
	{aboutGroups, `^StreamsGroupHeartbeat .*: static: instance is in use$`, `^1 (ErrorCode|ThrottleMillis)$`, "A member of a " +
		"consumer or streams group that joins with the instance id of another one gets the retriable " +
		"COORDINATOR_LOAD_IN_PROGRESS, until that member expires or sends a heartbeat. Kafka answers " +
		"UNRELEASED_INSTANCE_ID at once, which ends a static member that restarts after a crash"},
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: static: joins again$`, ``, "A static member of a streams group may join again with its member id, as after a lost response. Kafka answers UNRELEASED_INSTANCE_ID"},
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: tag twice$`, `^1 Error(Code|Message)$`, "A StreamsGroupHeartbeat that has a client tag twice is answered INVALID_REQUEST. Kafka answers UNKNOWN_SERVER_ERROR"},
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: endpoint and a missing source$`, ``, "A member with `application.server` gets the status about a missing source topic, like other members. Kafka answers UNKNOWN_SERVER_ERROR"},
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: endpoint(s| and a repartition topic)$`, `EndpointInformationEpoch$|^3 PartitionsByUserEndpoint`, "The epoch of the endpoints for interactive queries has other numbers, and also grows when a member leaves. A new member gets the endpoints with its first response; in Kafka it may get them only after the next change"},
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: (previous epoch with its tasks|has fewer tasks)$`, `^1 (Active|Standby|Warmup)Tasks`, "A StreamsGroupHeartbeat in the member's previous epoch, or with fewer tasks than are assigned, gets the tasks again, because the member may have missed a response. Kafka leaves them out"},
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: a task moves and returns$`, `^4 (Active|Standby|Warmup)Tasks`, "A StreamsGroupHeartbeat that still reports a revoked task gets the tasks again. Kafka sends them only once"},
	{aboutStreamsGroups, `^StreamsGroup.*: (all fields of a member|changelog that exists|repartition topic that exists|copartitioned with a repartition topic|is kept until the group is deleted)$`, `\.Topology\..*\.NumPartitions$`, "StreamsGroupDescribe has the partition counts of internal topics as soon as the group is ready. Kafka shows 0 until the group changes again"},
	{aboutStreamsGroups, `^StreamsGroupHeartbeat .*: source twice$`, `^2 .*\.SourceTopics$`, "StreamsGroupDescribe names a source topic once, even if the subtopology names it twice"},
	{aboutStreamsGroups, `^ListGroups .*: state NotReady$`, `^1 Groups`, "ListGroups finds streams groups by the state NotReady, which it shows for them. Kafka accepts only not_ready as the filter"},
}

// allowedLogins lists the accepted differences in the responses to login requests. The comparison that
// Unused gets has no logins, so they have their own list.
var allowedLogins = []Allowed{
	{aboutLogins, `^SASLAuthenticate .*: SCRAM: unknown user$`, ``, "Kafka refuses an unknown user at the first message, so that anybody can find out which users exist; gregor refuses at the second one, as for a wrong password"},
	{aboutLogins, `^SASLHandshake .*: another mechanism after a login$`, `^4 `, "Kafka closes the connection of a client that authenticates again with another mechanism; gregor first tells the reason"},
	{aboutLogins, `^SASLAuthenticate .*: message: another scheme$`, ``, "Kafka closes the connection of a client that names another scheme than Bearer in its OAUTHBEARER message; gregor first tells the reason"},
	{aboutLogins, `^SASLAuthenticate .*: another request in the exchange$`, ``, "Kafka answers a Metadata request in the middle of a login with an empty cluster, and then closes the connection; gregor closes it at once"},
}

type matcher struct {
	title, path *regexp.Regexp
	Allowed
}

func matchers(list []Allowed) []matcher {
	ms := make([]matcher, 0, len(list))
	for _, a := range list {
		ms = append(ms, matcher{regexp.MustCompile(a.Title), regexp.MustCompile(a.Path), a})
	}
	return ms
}

// Judge separates the accepted differences from the unexplained ones. A difference is accepted if it
// matches an entry of the lists `allowed`, allowedStreams and allowedLogins. Judge returns the accepted differences by reason.
func Judge(diffs []Diff) (unexplained []Diff, explained map[string][]Diff) {
	ms := matchers(slices.Concat(allowed, allowedStreams, allowedLogins))
	explained = map[string][]Diff{}
next:
	for _, d := range diffs {
		for _, m := range ms {
			if m.title.MatchString(d.Title) && m.path.MatchString(d.Path) {
				explained[m.Reason] = append(explained[m.Reason], d)
				continue next
			}
		}
		unexplained = append(unexplained, d)
	}
	return unexplained, explained
}

// Unused returns the entries of the list `allowed` that match none of the differences. Such entries
// must be removed.
func Unused(diffs []Diff) (out []string) {
	for _, m := range matchers(allowed) {
		used := false
		for _, d := range diffs {
			used = used || m.title.MatchString(d.Title) && m.path.MatchString(d.Path)
		}
		if !used {
			out = append(out, fmt.Sprintf("%s / %s: %s", m.Allowed.Title, m.Allowed.Path, m.Reason))
		}
	}
	return out
}
