package configs

// ownKeys are the broker keys that Apache Kafka does not have. Kafka ignores them. They are internal, so
// that DescribeConfigs returns them only if they are set.
var ownKeys = []row{
	{"gregor.group.heartbeat.hold.max.ms", Long, "5000", atLeast(0), Low, ReadOnly, acts | internal,
		"Longest time, in ms, for which the response to a heartbeat of a group member is delayed while nothing changes; 0 for no delay."},
	{"gregor.group.rebalance.heartbeat.interval.ms", Int, "500", atLeast(0), Low, ReadOnly, acts | internal,
		"Heartbeat interval, in ms, of consumer group members while their assignment is changing; 0 for the group's normal interval."},
	{"gregor.share.dead.letters.timeout.ms", Long, "-1", atLeast(-1), Low, ReadOnly, acts | internal,
		"Time, in ms, after which dead letters of a share group that cannot be written are given up; -1 for never."},
	{"gregor.slow.connections.after.ms", Int, "30000", atLeast(1), Low, ReadOnly, acts | internal,
		"Time, in ms, after which a connection is slow if it has not sent its first request or has not logged in; a request may take this time plus one second for each 64 KiB."},
	{"gregor.slow.connections.max", Int, "10000", atLeast(1), Low, ReadOnly, acts | internal,
		"Largest number of connections that are slow by gregor.slow.connections.after.ms; above it, those that have been slow for the longest time are closed."},
	{"gregor.slow.connections.max.bytes", Long, "268435456", atLeast(1), Low, ReadOnly, acts | internal,
		"Most memory, in bytes, for incomplete requests of slow connections; above it, those that have been slow for the longest time are closed."},
	{"gregor.audit.log.file", String, null, nil, Low, ReadOnly, acts | internal,
		"File to which this node appends a line for each administrative change, login and refused request; none if it is unset."},
	{"gregor.audit.log.max.bytes", Long, "104857600", atLeast(0), Low, ReadOnly, acts | internal,
		"Size, in bytes, at which the node renames gregor.audit.log.file and begins a new one; 0 for no limit."},
	{"gregor.audit.log.retention.ms", Long, "-1", atLeast(-1), Low, ReadOnly, acts | internal,
		"Time, in ms, after which the node deletes a file of the audit log that it has rotated; -1 for never. The audit topic has its own retention.ms."},
	{"gregor.audit.log.topic", String, null, nil, Low, ReadOnly, acts | internal,
		"Topic to which this node also sends the lines of gregor.audit.log.file, and which it creates if it is missing; none if it is unset."},
	{"gregor.require.authentication", Boolean, "false", nil, Low, ReadOnly, acts | internal,
		"If true, the node does not start with a listener that other machines can reach without a login or a client certificate."},
	{"gregor.ssl.kernel.enable", Boolean, "false", nil, Low, ReadOnly, acts | internal,
		"If true, Linux encrypts the records for consumers and followers with TLS 1.3 (kernel TLS), so that they are sent without a copy; needs the kernel module tls."},
	{"gregor.audit.log.failure", String, "refuse", oneOf("refuse", "count"), Low, ReadOnly, acts | internal,
		"What happens to a change that cannot be written to the audit log: refuse it, or make it and count the missing line."},
	{"gregor.client.metrics.otlp.url", String, null, webAddress{}, Low, ReadOnly, acts | internal,
		"Address to which this broker sends the metrics of clients (KIP-714) with OTLP over HTTP, such as http://collector:4318/v1/metrics; they are not sent if it is unset."},
	{"gregor.client.metrics.otlp.headers", Password, null, headerList{}, Low, ReadOnly, acts | internal,
		"HTTP headers of the requests to gregor.client.metrics.otlp.url, such as Authorization=Bearer abc,X-Scope-OrgID=kafka; write a comma in a value as %2C."},
	{"gregor.remote.storage.url", String, null, nil, Medium, ReadOnly, acts | internal,
		"Store for tiered topics, such as s3://bucket/prefix, gs://bucket/prefix, azure://account/container/prefix or file:///path; it turns tiered storage on."},
	{"gregor.remote.storage.cache.bytes", Long, "268435456", atLeast(1 << 20), Low, ReadOnly, acts | internal,
		"Memory, in bytes, for records and indexes from remote storage; if it is not set, at most an eighth of the memory limit."},
	{"gregor.remote.storage.orphan.age.ms", Long, "86400000", atLeast(1000), Low, ReadOnly, acts | internal,
		"Age, in ms, after which the remains of failed copies are removed from remote storage; it must be longer than any upload. Leaders list their objects twice in this time."},
	{"gregor.remote.storage.owner", String, null, nil, Low, ClusterWide, acts | internal,
		"Name of the cluster's mark in its remote store. Brokers set it with their first copy, and from then on refuse a store without that mark and without their segments."},
	{"gregor.client.state.max.bytes", Long, "0", atLeast(-1), Low, ClusterWide, acts | internal,
		"Memory for each of producers, transactional ids, groups and members. Above it, an application may add only a small share. 0 lets them share a third of the node's memory, -1 for no limit."},
	{"gregor.metrics.groups.max", Int, "500", atLeast(0), Low, ReadOnly, acts | internal,
		"Most consumer groups without members, and most share groups, whose lag a broker shows in /metrics."},
	{"gregor.metrics.partitions.max", Int, "2147483647", atLeast(0), Low, ReadOnly, acts | internal,
		"If the cluster has more partitions than this, /metrics has one series for each topic instead of one for each partition."},
	{"gregor.http.pprof.enable", Boolean, "true", nil, Low, ReadOnly, acts | internal,
		"If false, the HTTP port does not serve /debug/pprof."},
	{"gregor.unclean.recovery.timeout.ms", Long, "300000", atLeast(0), Low, ReadOnly, acts | internal,
		"Time, in ms, for which the controller waits for the log ends of absent replicas when the last leader of a partition has returned from a crash and shows no loss."},
	{"gregor.topic.undelete.ms", Long, "3600000", atLeast(0), Medium, ClusterWide, acts | internal,
		"Time, in ms, for which gregor topic undelete can bring a deleted topic back, unless a disk needs the space; 0 keeps no data. The controller reads it at the deletion."},
	{"gregor.topic.rules.name.pattern", String, null, namePattern{}, Medium, ClusterWide, acts | internal,
		"Regular expression that the whole name of a new topic must match. Topic rules change only for all brokers at once."},
	{"gregor.topic.rules.min.replicas", Int, "1", atLeast(1), Medium, ClusterWide, acts | internal,
		"Fewest replicas of a new topic, and to which a reassignment may reduce a partition."},
	{"gregor.topic.rules.max.partitions", Int, "2147483647", atLeast(1), Medium, ClusterWide, acts | internal,
		"Most partitions with which a topic may be created, or to which it may grow."},
	{"gregor.topic.rules.settings", List, "", settingRules{}, Medium, ClusterWide, acts | internal,
		"Allowed values of topic settings, such as retention.ms=3600000..604800000,min.insync.replicas=2..,compression.type=producer|zstd. Defaults count too."},
	{"gregor.topic.rules.exempt.pattern", String, null, namePattern{}, Medium, ClusterWide, acts | internal,
		"Regular expression for the whole names of topics to which no topic rule applies. Internal topics are always exempt."},
	{"gregor.acl.groups.claim", String, null, nil, Medium, ReadOnly, acts | internal,
		"Claim of OAuth tokens whose values match the principals Group:NAME in ACLs and super.users, such as groups or realm_access.roles. All nodes need the same value."},
	{"gregor.failure.timeout.ms", Int, null, between(leastFailureTimeoutMs, 9000), Medium, ReadOnly, acts | internal,
		"Time, in ms, after which a silent node is replaced. It shortens the defaults of sessions, heartbeats and the quorum's timeouts; set it on all nodes."},
	{"gregor.fast.fencing.enable", Boolean, "true", nil, Low, ReadOnly, acts | internal,
		"If true, the controller fences a broker as soon as its heartbeat connection is closed and its ports refuse connections, and moves leaderships away from brokers that are slow, stall or cannot be reached; otherwise it acts only when a session expires."},
	{"gregor.slow.broker.action", String, SlowBrokerActOnStall,
		oneOf(SlowBrokerReport, SlowBrokerActOnStall, SlowBrokerMoveLeaders, SlowBrokerLeaveISROnStall,
			SlowBrokerLeaveISR), Medium, ClusterWide, acts | internal,
		"What happens to a broker that is slow or stalls. With report, it is only reported. " +
			"With act-on-stall, a slow broker is only reported, and a stalling one loses its leaderships " +
			"and leaves the ISRs. With move-leaders, both lose their leaderships. With leave-isr-on-stall, " +
			"a stalling broker also leaves the ISRs, and with leave-isr both do. All nodes need the same value."},
	{"gregor.balance.auto.enable", Boolean, "false", nil, Low, ClusterWide, acts | internal,
		"If true, the active controller fills new brokers, empties cordoned ones, replaces the replicas of dead ones, repairs racks and relieves full disks."},
	{"gregor.balance.auto.interval.ms", Int, "60000", atLeast(10), Low, ClusterWide, acts | internal,
		"Time, in ms, between two plans of the automatic balancer, and from the arrival or loss of a broker to the next plan."},
	{"gregor.balance.auto.dead.broker.timeout.ms", Long, "900000", atLeast(-1), Low, ClusterWide, acts | internal,
		"Time, in ms, for which a broker must be down before the automatic balancer replaces its replicas; -1 for never."},
	{"gregor.balance.auto.rate", Long, "52428800", atLeast(1000), Low, ClusterWide, acts | internal,
		"Bytes per second that each broker may send, and receive, for the moves of the automatic balancer."},
	{"gregor.format.cluster.id", String, null, nil, Low, ReadOnly, acts | internal,
		"Id of the cluster, which gregor init writes. The node then formats its folders if all are empty and gregor.audit.log.file does not exist, and relative paths begin at the folder of its file."},
	{"gregor.format.scram", Password, null, nil, Low, ReadOnly, acts | internal,
		"The first user of a new cluster, written like an argument of gregor format --add-scram. It applies only when a controller is formatted."},
	{"gregor.http.listener", String, null, hostAndPort{}, Low, ReadOnly, acts | internal,
		"Address, as host:port, for HTTP requests of /metrics, /livez, /readyz, /insyncz and /debug/pprof; no port is opened if it is unset."},
	{"gregor.http.ssl.enable", Boolean, "false", nil, Low, ReadOnly, acts | internal,
		"If true, the HTTP port serves HTTPS with the certificate of listener.name.http.ssl.* or ssl.*; /livez, /readyz and /insyncz also answer without TLS."},
	{"gregor.http.metrics.token", Password, null, nil, Low, ReadOnly, acts | internal,
		"Bearer token that requests of /metrics and /debug/pprof must have; they need none if it is unset."},
	{"gregor.console.listener", String, null, webListener{}, Low, ReadOnly, acts | internal,
		"Address of the web console, as host:port, or as https://host:port with the certificate of listener.name.console.ssl.* or ssl.*; there is no console if it is unset."},
	{"gregor.console.broker.listener.name", String, null, nil, Low, ReadOnly, acts | internal,
		"Listener of the brokers to which the console connects as its user's client; if it is unset, one with SASL if the broker has one."},
	{"gregor.console.allowed.hosts", List, "", nil, Low, ReadOnly, acts | internal,
		"Host names under which browsers reach the console, besides localhost; if it is empty, a console with logins answers to every name."},
	{"gregor.console.allow.anonymous", Boolean, "false", nil, Low, ReadOnly, acts | internal,
		"If true, a console without logins may listen on an address that other machines can reach."},
	{"gregor.console.cluster.name", String, null, nil, Low, ReadOnly, acts | internal,
		"Name under which the console shows the cluster, such as production. Without it, the console shows the broker's address."},
	{"gregor.console.read.only", Boolean, "false", nil, Low, ReadOnly, acts | internal,
		"If true, the console refuses all changes."},
	{"gregor.console.hide.records", Boolean, "false", nil, Low, ReadOnly, acts | internal,
		"If true, the console shows no keys, values or headers of records."},
	{"gregor.registry.listener", String, null, webListener{}, Medium, ReadOnly, acts | internal,
		"Address of this broker's schema registry, as host:port or https://host:port; there is no registry if it is unset. A node that is only a controller ignores it."},
	{"gregor.registry.broker.listener.name", String, null, nil, Low, ReadOnly, acts | internal,
		"Listener whose users, tokens and certificates the schema registry accepts; if it is unset, one that identifies its clients if the broker has one."},
	{"gregor.registry.highest.id", Int, "0", atLeast(0), Low, ClusterWide, acts | internal,
		"Highest id that the schema registry has given out. Brokers set it for the whole cluster, so that no id repeats if the topic _schemas is lost."},
}

// ownTopicKeys are the settings of topics that Apache Kafka does not have.
var ownTopicKeys = []row{
	{"gregor.deletion.protection", Boolean, "false", nil, Medium, ClusterWide, acts | internal,
		"If true, no client can delete the topic."},
	{"gregor.mirror.source", String, "", nil, Medium, ClusterWide, acts | internal,
		"Unless it is empty, the topic is closed: it refuses producers, and takes only copies from the source that the value names. gregor mirror and gregor restore set and remove it."},
	{"confluent.key.schema.validation", Boolean, "false", nil, Medium, ClusterWide, acts | internal,
		"If true, the leader refuses a batch unless each key is null or has the id of a schema in its subject."},
	{"confluent.key.subject.name.strategy", String, TopicNameStrategy, oneOf(TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy), Medium, ClusterWide, acts | internal,
		"Subject that confluent.key.schema.validation requires: TOPIC-key, the name of the record type, or TOPIC-NAME."},
	{"confluent.value.schema.validation", Boolean, "false", nil, Medium, ClusterWide, acts | internal,
		"If true, the leader refuses a batch unless each value is null or has the id of a schema in its subject."},
	{"confluent.value.subject.name.strategy", String, TopicNameStrategy, oneOf(TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy), Medium, ClusterWide, acts | internal,
		"Subject that confluent.value.schema.validation requires: TOPIC-value, the name of the record type, or TOPIC-NAME."},
	{"gregor.schema.payload.validation", Boolean, "false", nil, Medium, ClusterWide, acts | internal,
		"If true, the keys and values whose schema ids are validated must also match their schemas."},
}

// The values of confluent.key.subject.name.strategy and confluent.value.subject.name.strategy.
const (
	TopicNameStrategy       = "io.confluent.kafka.serializers.subject.TopicNameStrategy"
	RecordNameStrategy      = "io.confluent.kafka.serializers.subject.RecordNameStrategy"
	TopicRecordNameStrategy = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"
)

// The values of gregor.slow.broker.action. The default does not act on slowness, because healthy brokers can be slow
// too: one has an older disk, or leads a hot partition, whose next leader would be as slow.
const (
	SlowBrokerReport          = "report"
	SlowBrokerActOnStall      = "act-on-stall"
	SlowBrokerMoveLeaders     = "move-leaders"
	SlowBrokerLeaveISROnStall = "leave-isr-on-stall"
	SlowBrokerLeaveISR        = "leave-isr"
)
