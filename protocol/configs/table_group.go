package configs

// groupKeys are the keys of one consumer, share or streams group.
var groupKeys = []row{
	{"consumer.assignment.interval.ms", Int, "1000", atLeast(0), Medium, ClusterWide, acts,
		"Least time, in ms, between two assignments of a consumer group."},
	{"consumer.heartbeat.interval.ms", Int, "5000", atLeast(1), Medium, ClusterWide, acts,
		"Heartbeat interval, in ms, that members of a consumer group are told."},
	{"consumer.session.timeout.ms", Int, "45000", atLeast(1), Medium, ClusterWide, acts,
		"Time, in ms, without heartbeats after which a member leaves its consumer group."},
	{"share.assignment.interval.ms", Int, "1000", atLeast(0), Medium, ClusterWide, acts,
		"Least time, in ms, between two assignments of a share group."},
	{"share.auto.offset.reset", String, "latest", offsetReset{}, Medium, ClusterWide, acts,
		"Where a share group starts at its first fetch from a partition: earliest, latest or by_duration:<ISO 8601 duration>. A partition that is added later starts at its beginning."},
	{"share.delivery.count.limit", Int, "5", atLeast(2), Medium, ClusterWide, acts,
		"Number of times a record is delivered to a share group before it is given up."},
	{"share.heartbeat.interval.ms", Int, "5000", atLeast(1), Medium, ClusterWide, acts,
		"Heartbeat interval, in ms, that members of a share group are told."},
	{"share.isolation.level", String, "read_uncommitted", oneOf("read_committed", "read_uncommitted"), Medium, ClusterWide, acts,
		"Whether a share group sees the records of aborted and open transactions."},
	{"share.partition.max.record.locks", Int, "2000", atLeast(100), Medium, ClusterWide, acts,
		"Most records of one partition that a share group may hold acquired."},
	{"share.record.lock.duration.ms", Int, "30000", atLeast(1000), Medium, ClusterWide, acts,
		"Time, in ms, for which a record delivered to a share group stays acquired."},
	{"share.renew.acknowledge.enable", Boolean, "true", nil, Medium, ClusterWide, acts,
		"Let members of a share group renew the acquisition of a record."},
	{"share.session.timeout.ms", Int, "45000", atLeast(1), Medium, ClusterWide, acts,
		"Time, in ms, without heartbeats after which a member leaves its share group."},
	{"streams.assignment.interval.ms", Int, "1000", atLeast(0), Medium, ClusterWide, acts,
		"Least time, in ms, between two assignments of a streams group."},
	{"streams.heartbeat.interval.ms", Int, "5000", atLeast(1), Medium, ClusterWide, acts,
		"Heartbeat interval, in ms, that members of a streams group are told."},
	{"streams.initial.rebalance.delay.ms", Int, "3000", atLeast(0), Medium, ClusterWide, acts,
		"Time, in ms, for which an empty streams group waits for more members before its first assignment."},
	{"streams.num.standby.replicas", Int, "0", atLeast(0), Medium, ClusterWide, acts,
		"Standby replicas of each stateful task of a streams group."},
	{"streams.session.timeout.ms", Int, "45000", atLeast(1), Medium, ClusterWide, acts,
		"Time, in ms, without heartbeats after which a member leaves its streams group."},
}

// ownGroupKeys are the group keys that Apache Kafka does not have. They are internal, so that DescribeConfigs returns
// them only if they are set.
var ownGroupKeys = []row{
	{"gregor.group.start.policy", String, "no-skip", oneOf("no-skip", "kafka"), Medium, ClusterWide, acts | internal,
		"Where a group starts without a valid offset. no-skip: at the first stored record of a new partition, and after its next record was deleted. " +
			"kafka: always at auto.offset.reset, and offsets expire after offsets.retention.minutes."},
	{"gregor.offsets.retention.max.minutes", Int, "86400", atLeast(0), Medium, ClusterWide, acts | internal,
		"Longest time, in minutes, for which a group without members keeps an offset. After offsets.retention.minutes, the offset is kept only while memory is free. " +
			"A lower value than that key has no effect."},
	{"gregor.share.deliver.at.enable", Boolean, "false", nil, Medium, ClusterWide, acts | internal,
		"Deliver a record to a share group no earlier than its header gregor-deliver-at says, in ms since 1970 or as in RFC 3339."},
	{"gregor.share.delivery.delay.ms", Int, "0", atLeast(0), Medium, ClusterWide, acts | internal,
		"Time, in ms since its timestamp, before which a share group does not get a record. 0 for no delay."},
	{"gregor.share.job.timeout.ms", Int, "0", atLeast(0), Medium, ClusterWide, acts | internal,
		"Time, in ms, for which a member of a share group keeps a record while it sends heartbeats. Each member then gets one record at a time. 0 for ordinary locks."},
	{"gregor.share.max.age.ms", Int, "0", atLeast(0), Medium, ClusterWide, acts | internal,
		"Age, in ms since its timestamp or its scheduled time, at which a share group gives a record up instead of delivering it. 0 for no limit."},
	{"gregor.share.order", String, "none", oneOf("none", "partition", "key"), Medium, ClusterWide, acts | internal,
		"Which records a share group processes in order: none, all of a partition, or those of a partition that have the same key."},
	{"gregor.share.order.block.enable", Boolean, "false", nil, Medium, ClusterWide, acts | internal,
		"In a share group with an order, keep a record that reaches the delivery limit. It blocks its key until it is skipped or retried."},
	{"gregor.share.order.max.records", Int, "1", atLeast(1), Medium, ClusterWide, acts | internal,
		"Records of one key that a member of a share group with an order gets at once. Above 1, a member that releases a record must release the later ones of its key."},
	{"gregor.share.paused", Boolean, "false", nil, Medium, ClusterWide, acts | internal,
		"If true, a share group gets no records, and a delivery that fails meanwhile does not count. This key does not make the group a queue."},
	{"gregor.share.queue", Boolean, "false", nil, Medium, ClusterWide, acts | internal,
		"If true, the share group is a queue: it gets gregor's dispatch, and can hold its unfinished jobs beyond retention.ms. The controller sets it together with any other gregor.share key except gregor.share.paused."},
	{"gregor.share.retry.backoff.max.ms", Int, "900000", atLeast(0), Medium, ClusterWide, acts | internal,
		"Longest time, in ms, to which gregor.share.retry.backoff.ms is doubled."},
	{"gregor.share.retry.backoff.ms", Int, "0", atLeast(0), Medium, ClusterWide, acts | internal,
		"Time, in ms, after which a share group gets a released or expired record again; it doubles with each delivery. 0 for no delay."},
	{"gregor.share.transactions.enable", Boolean, "false", nil, Medium, ClusterWide, acts | internal,
		"Let transactions accept records of a share group, so that each record is processed exactly once."},
}

// clientMetricsKeys are the keys of one client-metrics subscription (KIP-714).
var clientMetricsKeys = []row{
	{"interval.ms", Int, "300000", nil, Medium, ClusterWide, acts,
		"Time, in ms, between two pushes of a client."},
	{"match", List, "", listOf(true), Medium, ClusterWide, acts,
		"Which clients the subscription is for, as name=regular expression,…; empty for all."},
	{"metrics", List, "", listOf(true), Medium, ClusterWide, acts,
		"Prefixes of the metrics that clients shall push; * for all."},
}
