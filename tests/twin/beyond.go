package twin

// subject is a heading in docs/reference/compatibility.md.
type subject string

const (
	aboutRequests      subject = "Requests and their limits"
	aboutRecords       subject = "Producing and fetching"
	aboutLogs          subject = "Log files"
	aboutTieredStorage subject = "Tiered storage"
	aboutTransactions  subject = "Transactions"
	aboutGroups        subject = "Groups and offsets"
	aboutShareGroups   subject = "Share groups"
	aboutStreamsGroups subject = "Streams groups"
	aboutReplication   subject = "Replication and leaders"
	aboutController    subject = "The controller"
	aboutConfiguration subject = "Configuration"
	aboutListeners     subject = "Listeners"
	aboutJava          subject = "Java classes and Java's settings"
	aboutQuotas        subject = "Quotas and client metrics"
	aboutEncryption    subject = "TLS"
	aboutLogins        subject = "Logins"
	aboutPermissions   subject = "Permissions"
)

// beyond lists the intended differences from Apache Kafka that a single request and response do not
// show: timing, limits and order. docs/reference/compatibility.md has the subjects in this order.
var beyond = []struct {
	subject     subject
	differences []string
}{
	{aboutRequests, []string{
		"A malformed request closes its connection, as in Kafka. gregor also refuses input that Kafka's decoder accepts: tagged fields of another version, known tags of the wrong size, more than 1024 unknown tags in a request, requests with more than 1,048,576 elements in their arrays (such as partitions), and requests that would need more than 1 MiB + 16 times their size (at most 64 MiB) of memory.",
		"The records of a produced batch may take at most 256 MiB when decompressed (MESSAGE_TOO_LARGE beyond), and [less in some cases](../guide/sizing.md#memory) of a node below 1 GiB. Kafka limits only single records, by max.decompressed.message.bytes.",
		"Producers, transactional ids, groups, members and unread replies have [limits that follow from the node's memory](limits.md). Kafka has none. A quarter of `queued.max.request.bytes` is kept for applications that use little.",
		"All fetch sessions together have at most 1,048,576 partitions. Beyond that a Fetch gets no session, as when all session slots are in use. Kafka limits only the number of sessions.",
		"All share sessions together have at most 1,048,576 partitions, and one session at most 100,000. Beyond the total, each session may still have an equal part of it. Beyond that a ShareFetch is answered SHARE_SESSION_LIMIT_REACHED. Kafka limits only the number of sessions.",
		"A client may create at most 10,000 delegation tokens, each with at most 100 renewers, whose principals have at most 4 KiB together. Beyond that CreateDelegationToken is answered POLICY_VIOLATION. Kafka has no limit.",
		"If a request names the same resource, group or partition more than 16 times, the answer is INVALID_REQUEST from the 17th time on (DescribeConfigs, DescribeGroups, ConsumerGroupDescribe, StreamsGroupDescribe, OffsetFetch, DescribeProducers, DescribeTransactions, DescribeShareGroupOffsets, AlterShareGroupOffsets). Kafka has no limit.",
		"A regular expression that would need more than 32,768 instructions when its repetitions are written out, or has more than 16 Unicode classes, is answered INVALID_REGULAR_EXPRESSION (ConsumerGroupHeartbeat, ListTransactions). Kafka has no limit.",
	}},
	{aboutRecords, []string{
		"A Fetch whose response was cut off by a limit is answered at once, although it has less than MinBytes. Kafka waits if the limits of the partitions add up to less than MinBytes.",
		"A Produce request that reaches a follower waits up to 100 ms, because the metadata that make the follower the leader may be a few milliseconds behind the client. Kafka answers NOT_LEADER_OR_FOLLOWER at once, and the client waits for its retry backoff.",
		"A batch is a retry only if it has the stored batch's keys, values and headers. Otherwise it is [refused, or stored as a new batch](../internals/timeouts-and-retries.md#retries-of-batches). Kafka compares only the sequence numbers, and acknowledges other records without storing them.",
		"A batch that leaves a gap because an earlier one has just failed is answered NOT_ENOUGH_REPLICAS. Kafka answers OUT_OF_ORDER_SEQUENCE_NUMBER, after which librdkafka stores records twice.",
		"If the leader or its disk fails after an append, the answer is REQUEST_TIMED_OUT, except for Java and franz-go. Kafka answers NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR, which librdkafka reports as not stored.",
		"A waiting Fetch is answered at once when another request arrives on the same connection. In Kafka that request waits for the Fetch.",
		"Stored messages from before Kafka 0.11 are handled as in Kafka 4.",
		"A Fetch of a batch that is [known to be damaged](../internals/integrity.md#damaged-batches) is answered CORRUPT_MESSAGE, and the batches before it are returned. Kafka checks only the headers of batches: it returns damaged records with error code 0, and only clients that verify checksums notice.",
	}},
	{aboutLogs, []string{
		"A node whose clock is wrong uses [the time of the other nodes](../guide/guarantees.md#clocks) for timestamps, retention and expiry. Each node of Kafka uses its own clock.",
		"The files, remote segments and share states of a deleted topic are kept for gregor.topic.undelete.ms (one hour), unless a disk needs the space. So are the offsets of its groups, which no request sees meanwhile. Kafka removes the files after file.delete.delay.ms.",
		"retention.ms also counts from the arrival of the records, and [keeps unfinished jobs and dead letters](../guide/queues.md#retention). Kafka goes only by timestamps, like gregor.retention.from.arrival=false with gregor.retention.hold.ms=0.",
		"Compacted and tiered logs roll after segment.ms or max.compaction.lag.ms without an append. With max.compaction.lag.ms, expired tombstones are removed without an append too. Kafka leaves a quiet log unchanged.",
		"Index files of active segments contain only their entries. Kafka preallocates segment.index.bytes. Each can open the files of the other.",
		"A record [counts only when it is on the disk](../guide/guarantees.md), for acks=all and for consumers. Kafka relies on the page caches of the replicas.",
		"flush.ms takes effect within a second. Kafka checks it every log.flush.scheduler.interval.ms, which by default is never.",
		"A partition without records has no directory. Kafka creates an empty one.",
	}},
	{aboutTieredStorage, []string{
		"The stores are built in, and gregor.remote.storage.url names one. Kafka needs a plugin, and [its keys](object-stores.md#the-same-store-in-apache-kafka). gregor reads and writes the objects of Aiven's plugin and of LocalTieredStorage, with [some limits](../guide/tiered-storage.md#limits).",
		"A cluster [marks its store](object-stores.md#when-it-is-the-wrong-store), and uploads and deletes only there. Kafka writes no mark.",
		"A leader that may have lost records [compares its log with the store](object-stores.md#when-disks-are-lost) before it serves, and may wait for that.",
		"While tiered topics exist, `__remote_log_metadata` cannot be deleted, emptied or given a retention.",
	}},
	{aboutTransactions, []string{
		"A leader that [knows a producer only in part](../internals/timeouts-and-retries.md#answers-to-producers), for example from a marker, accepts its next sequence number. Kafka answers OUT_OF_ORDER_SEQUENCE_NUMBER, which ends a librdkafka producer.",
		"A reply to DescribeProducers has at most 200,000 producers whose transactions have ended. It has all others, and thus all open transactions.",
		"A transaction is aborted as soon as its timeout has passed. Kafka searches for such transactions every transaction.abort.timed.out.transaction.cleanup.interval.ms; if this key is set, gregor also waits that long between two searches.",
		"Before transaction version 2, an EndTxn, TxnOffsetCommit or marker that [may be late](../internals/timeouts-and-retries.md#late-and-repeated-requests) gets a retriable error once. Kafka applies it to the producer's next transaction.",
		"A batch with the sequence numbers of an ended transaction is refused, so that its transaction is aborted. librdkafka gets UNKNOWN_PRODUCER_ID, and Java gets OUT_OF_ORDER_SEQUENCE_NUMBER. Other clients get the first error before Produce v11, and the second from v11 on. Kafka acknowledges the batch as a retry, and the transaction commits without it.",
		"If librdkafka aborts a transaction whose first request has failed, the abort [mostly succeeds](../internals/timeouts-and-retries.md#answers-to-producers). Kafka answers INVALID_TXN_STATE, which ends the producer.",
		"A [repeated InitProducerId](../internals/timeouts-and-retries.md#repeated-requests-of-clients) gets the first answer, also from a new coordinator and after the transactional id has expired. Kafka answers PRODUCER_FENCED then.",
		"If a partition refuses a transaction marker with INVALID_PRODUCER_EPOCH, gregor's coordinator completes the transaction. Kafka's stops sending its markers, and the producer waits until the coordinator moves.",
		"InitProducerId waits until the broker has a block of producer ids. Kafka answers COORDINATOR_LOAD_IN_PROGRESS until then.",
		"After the first restart or change of the controller, blocks of producer ids follow the clock and have 15 digits. Kafka counts on, so metadata from a backup gives out ids again, and new records are dropped as retries.",
	}},
	{aboutGroups, []string{
		"OffsetFetch returns the start of the log for a [partition that is new to a group](../guide/groups.md#where-a-group-starts) and has no committed offset, or whose offset is before that start. Kafka returns -1 or the offset, so `auto.offset.reset` applies. A request for all offsets gets the stored ones, and 0 for new partitions unless the group runs and has never committed. gregor.group.start.policy=kafka turns this off.",
		"For 10 s after a rebalance, an OffsetFetch for a partition that a classic group has assigned, and that the coordinator does not know, is answered COORDINATOR_LOAD_IN_PROGRESS. Kafka returns -1.",
		"The retention time of offsets starts when their group [stops reading the topic](../guide/groups.md#offset-retention), or at a later commit. Kafka counts from the commit, except that it counts only from the last member's departure in an empty classic group.",
		"A group without members [keeps its offsets](../guide/groups.md#offset-retention) after offsets.retention.minutes, up to gregor.offsets.retention.max.minutes and as far as memory allows. Kafka deletes them, so a group that returns skips records.",
		"If a member repeats a JoinGroup or SyncGroup while the first one waits, the first one is answered REBALANCE_IN_PROGRESS. Kafka never answers it.",
		"A JoinGroup is answered UNKNOWN_SERVER_ERROR if the metadata of one protocol is larger than `max.message.bytes` of `__consumer_offsets`, or that of all protocols is more than eight times as large. There is no such limit if `offsets.topic.compression.codec` is set. Kafka accepts the member; if it cannot store the group, it answers the SyncGroup of every member with this error.",
		"A static member of a consumer group may join again with its member id, as after a lost response. Kafka 4.3 answers UNRELEASED_INSTANCE_ID.",
		"The assignor `uniform` [spreads each topic evenly, and follows racks](../guide/groups.md#partition-assignment). Kafka's balances only the totals, so one member may get a whole topic.",
		"A consumer group is assigned again when a member changes its rack, drops a regular expression, or changes the group's assignor. Kafka 4.3 may keep the old assignment, and leaves partitions unread if the new expression matches nothing.",
		"A static member that rejoins a consumer group without a rack, an assignor or a regular expression has none. In Kafka it keeps the previous one.",
		"A classic group rebalances if a static member restarts with other topics, or while it revokes partitions. Kafka keeps the assignment.",
		"A group with librdkafka's `cooperative-sticky` can [migrate to the consumer protocol](../guide/groups.md#migrate-to-the-consumer-protocol). During a classic group's first rebalance, the new consumer gets the retriable COORDINATOR_LOAD_IN_PROGRESS. Kafka 4.3 answers both with fatal errors.",
		"A JoinGroup that waits while its group migrates is answered NOT_COORDINATOR. Kafka answers REBALANCE_IN_PROGRESS, which librdkafka reports to the application.",
		"If a static member converts its group to the other protocol, the new protocol's assignor takes over at once. Kafka keeps the assignment.",
		"A JoinGroup with a malformed subscription to a consumer group is answered INCONSISTENT_GROUP_PROTOCOL (KAFKA-20662). A SyncGroup to a loading coordinator is answered REBALANCE_IN_PROGRESS (KAFKA-21468).",
		"A static member keeps its place in a full group while it restarts. Kafka 4.3 answers GROUP_MAX_SIZE_REACHED.",
		"A ConsumerGroupHeartbeat gets the assignment again if the member [may have missed it](../internals/timeouts-and-retries.md#repeated-requests-of-clients). In the previous epoch it need not report its partitions; Kafka answers FENCED_MEMBER_EPOCH then.",
		"When a classic member leaves or expires, gregor stores that in a small record, which Kafka skips. Kafka stores nothing " +
			"before the next assignment, so a coordinator that is elected in between waits for the member's session.",
		"Members of consumer and share groups get a [shorter heartbeat interval](../internals/decisions/0005-heartbeat-intervals.md) than their group's.",
		"Classic members of a consumer group need no common assignor; the group becomes classic only if they have " +
			"one. Kafka answers INCONSISTENT_GROUP_PROTOCOL.",
		"A member's OffsetCommit for an unknown topic id is answered UNKNOWN_TOPIC_OR_PARTITION. Kafka answers " +
			"UNKNOWN_TOPIC_ID, which Java retries instead of giving up the deleted topic, so its group cannot rebalance.",
		"Metadata for Java's clients omits unknown topic ids. Kafka lists them without a name, after which a consumer " +
			"with a pattern can stop its heartbeats for good.",
		"A JoinGroup is not compared with the protocols that the same member had before. If it lacks the selected " +
			"protocol of a group that was loaded or converted, it gets COORDINATOR_LOAD_IN_PROGRESS until the " +
			"members have sent their lists again. Kafka answers INCONSISTENT_GROUP_PROTOCOL.",
		"A rebalance waits at most 2 s for a client that has received MEMBER_ID_REQUIRED. Kafka waits for its session timeout.",
		"The id that a static member gets during a classic rebalance is stored before the JoinGroup is answered. Kafka stores it with the assignment, and a coordinator that is elected in between fences the member.",
		"The JoinGroup of a static member is answered COORDINATOR_LOAD_IN_PROGRESS once if its connection is older than that of the member which it would replace.",
		"A request with a `group.instance.id` and an empty member id is answered UNKNOWN_MEMBER_ID, except for a join or a leave. Kafka answers FENCED_INSTANCE_ID, which ends a static member of librdkafka whose coordinator was silent for a session.",
		"When a member is refused with GROUP_MAX_SIZE_REACHED, the rebalance can complete at once. Kafka waits for the rebalance timeout.",
		"If a member leaves while its SyncGroup waits, the SyncGroup is answered UNKNOWN_MEMBER_ID. Kafka never answers it.",
		"If members of a group vote for several assignment protocols equally often, the preference of the oldest member decides. In Kafka the order of a hash map decides.",
		"An OffsetFetch by topic name never returns an offset that was committed for an earlier topic with the same name.",
		"An OffsetFetch waits for pending commits of the offsets that it requests.",
		"A commit of more than 100 offsets that exceeds max.message.bytes of __consumer_offsets is written in several batches. Kafka answers UNKNOWN_SERVER_ERROR.",
	}},
	{aboutShareGroups, []string{
		"Unless `share.auto.offset.reset` is set, a topic that is created while the group subscribes to it starts at its first record. Kafka starts at the end.",
		"A queue gets start offsets for added partitions and for a topic that is created again, even without members. DeleteShareGroupOffsets ends that, also for a deleted topic. Kafka waits for a member.",
		"The coordinator of a share group assigns partitions as soon as their share state exists. In Kafka the next heartbeat of a member, up to 5 s later, starts the assignment. Unless share.assignment.interval.ms is configured, the least time between two assignments depends on the size of the group.",
		"If a member of a share group sends no heartbeat within its interval and 2 s after a coordinator has loaded the group, other members get its partitions too. In Kafka they wait for the end of its session.",
		"The partitions of a share session [deliver equal numbers of records](queues.md#fairness-between-partitions), and the assignor spreads each topic evenly. In Kafka, a worker's commits change which partitions it is served from (KAFKA-21344).",
		"A WriteShareGroupState with a batch that ends before it begins is answered INVALID_REQUEST. It makes Kafka's coordinator loop indefinitely.",
		"Dead-letter topics of share groups (KIP-1191) are those of Kafka 4.4, but need no `share.version` 2. A record is archived only when its letter is stored, unless gregor.share.dead.letters.timeout.ms is set. The letter of a queue waits if it is too large, and keeps its copy of the record.",
		"A dead letter also has the headers `__dlq.errors.topic.id` and `__dlq.errors.series`, and needs READ on the topic of its job. A topic `dlq.queue.GROUP` has the permissions of its group, and the list of all topics marks it as internal.",
		"Unless `errors.deadletterqueue.topic.name.prefix` is set, a dead-letter topic needs no prefix if the client that names it has WRITE or ALTER_CONFIGS on it. A name that the brokers cannot use is rejected, and so is a compacted topic.",
		"The start offset that share.auto.offset.reset chooses is stored at the first fetch, so DescribeShareGroupOffsets returns it from then on, unless the partition has never had a record. Kafka stores it with the first acknowledgement.",
		"The [lag of a share group](../guide/queues.md#autoscale-workers-on-lag) counts neither deleted records, transaction markers, compacted batches, nor aborted records that the group does not read. Kafka counts every unfinished offset, so the lag of a group without members may never reach 0.",
		"A broker sends a failed request for share state again after 20 ms, and then ever more rarely for 30 s. Kafka waits for a second before the second of its five attempts.",
		"After an unclean election or a lost tail, a share group [gets the new records](queues.md#where-a-group-starts) at offsets that it had finished. Kafka skips them.",
		"Share states of topics that were deleted while their coordinator was down are deleted when it is loaded. Kafka keeps them.",
		"A new share group begins above the epochs of all share groups that were deleted from its partition of " +
			"`__consumer_offsets`, so that a late write of a deleted group is rejected. Kafka begins at epoch 1.",
	}},
	{aboutStreamsGroups, []string{
		"A stateful task moves only when its new owner has restored the state as a warm-up task; `streams.num.warmup.replicas=0` turns this off. StreamsGroupDescribe shows the final target, and the warm-up tasks in the current assignment. Kafka assigns no warm-up tasks.",
		"A standby task becomes active in one step, so the client keeps its stores open. With Kafka, the client closes one more store. Apache's RestoreIntegrationTest counts the closed stores, so its test of a promoted standby task fails with gregor in a streams group.",
		"Standby tasks are spread over the values of `streams.rack.aware.assignment.tags`. Kafka only reports members that lack these tags.",
		"Tasks are assigned without waiting for a heartbeat. As in consumer groups, members get a shorter heartbeat interval.",
		"An internal topic that could not be created is tried again after 1 s, and then after pauses that double up to 10 s. The status has the last reason all the time. Kafka waits for two heartbeat intervals, and reports no reason while it tries again.",
		"The status about the assignment interval goes only to members without tasks.",
		"A topology may have at most 10,000 subtopologies and 1,000,000 tasks (STREAMS_INVALID_TOPOLOGY beyond). Kafka has no limit.",
		"Errors and statuses name at most 50 invalid or unauthorized topics, and at most 500 bytes of the reason for a failed creation. Kafka has no limit.",
		"The only plugin for descriptions of topologies (KIP-1331) is Kafka's InMemoryTopologyDescriptionPlugin, which is built in. With another class, a node warns and keeps no descriptions.",
	}},
	{aboutReplication, []string{
		"If a second reassignment adds replicas, those of the first one stay in AddingReplicas if they [wait for their broker or a leader](../internals/replication.md#tombstones). A cancellation removes them too. Kafka treats them as old replicas.",
		"A partition without a leader gets one as soon as its configuration allows an unclean election. Kafka waits up to unclean.leader.election.interval.ms.",
		"After a crash of all replicas in sync, the controller [compares their logs or waits](../internals/replication.md#unclean-recovery). Kafka elects the last leader at once, even with an empty disk.",
		"Producers do not wait for a broker that has returned and [still catches up](../internals/replication.md#replicas-that-catch-up). In Kafka the high watermark waits for it if it was in sync within replica.lag.time.max.ms.",
		"A Fetch response leaves out the partitions whose records are [still being read from the disk](../internals/architecture.md#speed), if other partitions have records. Kafka waits for all of them.",
		"A preferred replica leads two seconds after it has joined the ISR. Kafka waits up to leader.imbalance.check.interval.seconds.",
		"AlterPartition is answered INELIGIBLE_REPLICA if it adds a replica whose log directory is offline. Kafka adds the replica.",
		"A change of min.insync.replicas keeps the eligible leader replicas of partitions without a leader. In Kafka such a partition then needs an unclean election.",
		"A leader that has lost contact with the controller and with its followers rejects requests, except for reads of committed records. Kafka goes on answering with what it has.",
		"A broker that hears no controller [closes a connection](../internals/replication.md#clients-of-a-broker-that-is-cut-off) on which Metadata, FindCoordinator or InitProducerId is repeated. It does not name itself as the leader or coordinator of what it refuses to serve. Kafka keeps such clients.",
		"A follower that does not hear its leader answers a consumer at its high watermark with NOT_LEADER_OR_FOLLOWER, if it is out of sync or hears no controller. Kafka sends empty responses.",
		"If `default.replication.factor` is not set, a new topic gets up to three replicas. If `min.insync.replicas` is not set, a topic with three or more gets 2 at its creation or after a reassignment, which is described as a default. Kafka uses 1 for both.",
		"A topic that is created again begins above the leader epochs of its name, so that a running consumer finds a truncation and reads all new records, unless it ignores leader epochs, as KafkaJS does. If a group has run since before that, a member's commit with an older epoch counts as offset 0. The controller remembers at least the last 18,000 deleted names. In Kafka it begins at epoch 0.",
		"A new replica goes to a broker with the fewest replicas of its topic, as far as the racks allow. Kafka's placements are different but also valid.",
		"DeleteRecords also waits for eligible leader replicas whose brokers are down. Kafka does not, and the deleted records return if such a replica becomes the leader.",
		"A follower that returns with an empty log and a later log start continues at the leader's start. In Kafka it keeps its own. After an unclean election it then deletes new records before that offset when it leads again.",
		"A replica that is removed from a partition is also removed from its eligible leader replicas. Kafka keeps it there.",
		"AssignReplicasToDirs for a directory that the broker has neither registered nor reported as failed is answered LOG_DIR_NOT_FOUND. Kafka takes the replica offline.",
		"While its disk is full, a broker assigns replicas to the directory id `Z3JlZ29yOmRpc2stZnVsbA` (AssignReplicasToDirs), so that they count as offline. Kafka takes the directory offline until a restart.",
	}},
	{aboutController, []string{
		"After kill -9 a combined node registers its broker at once, because the lock of the log directory shows that the earlier process has ended. So does every broker that comes back with its directories after another controller became active. Kafka waits until the old session expires.",
		"A request to the controller is answered REQUEST_TIMED_OUT if its records are not committed within its timeout. In Kafka the timeout only covers the time before the request is processed.",
		"The controller writes NoOp records only while other nodes fetch the metadata log, so that an idle single node does not write to its disk.",
	}},
	{aboutConfiguration, []string{
		"If a configuration violates several rules, each violation is reported on its own line. Kafka reports only the first.",
		"DescribeConfigs returns gregor's own documentation of configuration keys.",
		"A comma at the end of a list in server.properties is ignored. Kafka refuses it in most lists.",
		"If a configuration provider has no value for a placeholder, a node warns and uses the placeholder as the value, as Kafka does. There are two exceptions, because anybody could guess the placeholder. In `sasl.jaas.config` a random text takes its place, so that nobody can log in with this password. In `delegation.token.secret.key` it turns delegation tokens off. In the dynamic configuration, only passwords can refer to providers, and only to those of server.properties, so that a client cannot read files of the node.",
	}},
	{aboutListeners, []string{
		"A listener on localhost is open on both 127.0.0.1 and ::1, because librdkafka picks one of them at random. Kafka opens only the first address of the name.",
		"An invalid value of a key with the prefix of a listener that the node does not have causes a warning; Kafka ignores it silently. This listener cannot be added until the key has a valid value.",
		"Dynamic values of `connections.max.reauth.ms` and `ssl.principal.mapping.rules` with a listener's " +
			"prefix apply to its new connections at once. Other read-only keys with such a prefix, such as " +
			"`sasl.oauthbearer.jwks.endpoint.url`, are rejected: write them into the file. Kafka accepts them " +
			"all, and reads them when it opens the listener.",
		"A listener that is added while the broker runs is refused if its certificates or its SASL settings cannot be used. Kafka accepts it, does not open its port, and logs an error.",
		"A listener that was added while the broker ran is advertised to clients after the next start, unless `advertised.listeners` is set. Kafka does this only if the metadata snapshot on its disk contains the change.",
		"If the dynamic value of `listeners` contains another port for a listener of server.properties, Kafka may use this port after a restart. gregor uses the port in server.properties.",
	}},
	{aboutJava, []string{
		"gregor loads no Java classes. A node does not start with a third party's authorizer, " +
			"`sasl.server.callback.handler.class`, `sasl.oauthbearer.jwt.validator.class` or " +
			"`group.share.persister.class.name`, nor with its `ssl.engine.factory.class` or " +
			"`ssl.trustmanager.algorithm` on a TLS listener.",
		"Policies, quota callbacks, principal builders, unknown options of login modules, and Java's " +
			"revocation checks [stop the start](../guide/migration.md#check-the-configuration). Other " +
			"classes cause a warning. `sasl.oauthbearer.jwt.retriever.class` chooses the grant jwt-bearer if it " +
			"names Kafka's JwtBearerJwtRetriever.",
		"Java's choice of groups and signature schemes for TLS (`jdk.tls.namedGroups`, " +
			"`jdk.tls.server.SignatureSchemes`), its security providers, and the crypto policies of the operating " +
			"system are ignored.",
		"Java's system properties come from the options `-Dname=value` in `KAFKA_OPTS`, `JAVA_TOOL_OPTIONS` and the similar variables. They name the JAAS file and the default trust store, which must be a file, and replace `${name}` in the JAAS file. As in Java, JAAS files can also be named by `login.config.url.N` in the file of `-Djava.security.properties` or in the `java.security` of `$JAVA_HOME`, and the default is `~/.java.login.config`. URLs must be `file:` URLs, and `include` in `java.security` is ignored.",
		"A third party's assignor of groups stops the start too. So does, on a broker with tiered storage, a `remote.log.storage.manager.class.name` other than Aiven's plugin and LocalTieredStorage, or a third party's `remote.log.metadata.manager.class.name`.",
		"Regular expressions in `ssl.principal.mapping.rules`, `sasl.kerberos.principal.to.local.rules` and `allowlist.pattern` have Java's syntax. A node does not start with the flag `c`, `\\N{name}`, `\\b{g}`, `\\p{javaMirrored}`, the four-letter code of a script (`\\p{IsLatn}`), or a Unicode block other than the 25 common ones in `internal/javaregexp/properties.go`. `(?i)` also ignores the case of letters outside ASCII. A match that takes more than a second fails the login.",
	}},
	{aboutQuotas, []string{
		"Quotas of users and client ids are token buckets: a client can save up the quota of quota.window.num - 1 periods, and begins with that of one. The debt is limited to the same window: only the connections with the largest requests pause for longer, and nothing remains after a window of silence. Kafka averages over these periods, and all connections pause equally long.",
		"A share consumer beyond its consumer_byte_rate acquires no records. While it has locked records, it pauses for at most 500 ms at a time, so that it can acknowledge them. Kafka's pause may outlast the locks.",
		"The response that exceeds consumer_byte_rate still has its records, and the next ones are empty until the client is within its quota. Kafka never sends the former, so that a batch that is larger than the quota of 10 s cannot be read. Only the bytes of records count.",
		"The time of a request for request_percentage is that of its handler; Kafka also counts the time of its network threads.",
		"GetTelemetrySubscriptions and PushTelemetry are advertised only while a client-metrics configuration exists; clients learn it on their next connection. Kafka needs a plugin for them. gregor shows the metrics on /metrics, and sends them on with OTLP if gregor.client.metrics.otlp.url is set.",
	}},
	{aboutEncryption, []string{
		"TLS has the versions 1.2 and 1.3, and the cipher suites of Go. If `ssl.enabled.protocols` has only older versions, a node warns and uses 1.2 and 1.3. If `ssl.cipher.suites` has only suites that Go lacks, such as those with DHE or with CBC and SHA-384, it warns and uses ECDHE with AES-GCM. Clients without these cannot connect. It refuses to start instead if such a list has a name that Java does not know, or if no suite in the list belongs to an enabled version. If `ssl.cipher.suites` has one suite of TLS 1.3, all three are allowed.",
		"The certificates of clients must pass Java's checks. gregor also rejects these chains, which Java " +
			"accepts and OpenSSL does not: an intermediate CA whose extended key usage lacks the client's, and a " +
			"root whose path length or name constraints are violated. Of a root's constraints on distinguished " +
			"names, only critical ones apply.",
		"For the certificates of servers, nodes and commands leave out the checks that only Java makes, such " +
			"as that of the key usage. `init` and `doctor` warn if Java or OpenSSL would reject such a chain.",
		"Revocation lists come from [a file](security.md#revoked-certificates). Java downloads them, or uses " +
			"OCSP. The verdicts are Java's, except that a file with a delta list or an indirect one is invalid, and that an " +
			"expired list still revokes until its key signs a current one. A certificate whose distribution point has a " +
			"relative name is never accepted.",
		"A node accepts a key store of a new authority together with its trust store, and warns. Kafka refuses this for the inter-broker listener.",
		"Certificates with a SHA-1 signature are not accepted; Java accepts them. Java also accepts any expired certificate that is itself in the trust store; gregor does so only for authorities and self-signed certificates. A node refuses to start if its inter-broker listener has a certificate that it does not accept: issue the certificate again.",
		"Private keys must be RSA, EC with a NIST curve, or Ed25519. Others, such as DSA, RSASSA-PSS and Ed448, are left out with a warning. A node refuses to start if a key store has only such keys, because it would lead partitions that the clients of this listener cannot reach. Trusted certificates that Go cannot read are left out with a warning.",
		"A node that is broker and the only controller starts with a warning if its controller listener with TLS has no private key. Kafka starts so only with the role controller alone.",
		"With `-Djavax.net.ssl.trustStore=NONE`, a listener without its own trust store trusts no certificate, as in Java. But `-Djavax.net.ssl.trustStoreType` is ignored, so stores such as PKCS11 and Windows-ROOT are not read: set `ssl.truststore.location`.",
	}},
	{aboutLogins, []string{
		"Kerberos uses only AES, as Java 17 does by default, and only ticket caches that are files of version 3 or 4. A node starts while its KDC is down. Nodes and commands can log in to another realm only if it trusts theirs directly; clients have no such limit. It never runs kinit and renews no tickets, but requests new ones with its keytab. A replayed authenticator is answered SASL_AUTHENTICATION_FAILED; Kafka closes the connection.",
		"Login modules other than Kafka's and the JDK's Krb5LoginModule are ignored with a warning, together with their users, passwords and keytabs. The users of SCRAM in the metadata can still log in. A node refuses to start if PLAIN has only the module of a third party, because this class would decide who may log in: use PlainLoginModule.",
		"Unknown SASL mechanisms cause a warning, and clients are not told of them. If a listener has no other mechanism, the node starts and no client can log in there, as in Kafka. A dynamic change that would leave a listener without a known mechanism is refused.",
		"A node refuses to start with OAUTHBEARER if it could not check tokens: with Kafka's unsecured validator, without `sasl.oauthbearer.jwks.endpoint.url`, with an empty key set, or without an expected issuer or audience (as Kafka 4.4 does). As in Kafka, the URL of the keys may redirect to another server, but not between https and http. The URL for tokens may redirect only within its server: otherwise set the final URL.",
		"Connections are closed when their password, delegation token or certificate is revoked, and the " +
			"delegation tokens of a user are deleted with its last SCRAM credential. Kafka keeps both.",
		"With the option `scramUsers=\"true\"` of PlainLoginModule, a listener with TLS checks PLAIN against the SCRAM users. Kafka ignores the option.",
		"librdkafka before 2.6.1, and so many builds of kcat, can log in with SCRAM, although it repeats its part of the nonce. Kafka 4 refuses it.",
		"A node starts while the server with the keys for access tokens is down; Kafka does not. It accepts no token until it has the keys.",
	}},
	{aboutPermissions, []string{
		"Access control entries may have ranges of addresses as hosts at every metadata version. Kafka 4.4 refuses them below 4.4-IV1, and Kafka 4.3 ignores such entries.",
		"A client without ALTER_CONFIGS on the cluster is refused before the broker validates the broker's new configuration. Kafka validates it first, and answers INVALID_REQUEST if it is invalid.",
	}},
}
