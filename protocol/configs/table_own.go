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
	{"gregor.slow.connections.max", Int, "10000", atLeast(1), Low, ReadOnly, acts | internal,
		"Largest number of connections that send a request too slowly or have sent none for 30 s; above it, those that have been slow for the longest time are closed."},
	{"gregor.slow.connections.max.bytes", Long, "268435456", atLeast(1), Low, ReadOnly, acts | internal,
		"Most memory, in bytes, for incomplete requests of slow connections; above it, those that have been slow for the longest time are closed."},
	{"gregor.audit.log.file", String, null, nil, Low, ReadOnly, acts | internal,
		"File to which this node appends a line for each administrative change, login and refused request; none if it is unset."},
	{"gregor.audit.log.topic", String, null, nil, Low, ReadOnly, acts | internal,
		"Topic to which this node also sends the lines of gregor.audit.log.file; none if it is unset."},
	{"gregor.require.authentication", Boolean, "false", nil, Low, ReadOnly, acts | internal,
		"If true, the node does not start with a listener that other machines can reach without a login or a client certificate."},
	{"gregor.ssl.kernel.enable", Boolean, "false", nil, Low, ReadOnly, acts | internal,
		"If true, Linux encrypts the records for consumers and followers with TLS 1.3 (kernel TLS), so that they are sent without a copy."},
	{"gregor.audit.log.failure", String, "refuse", oneOf("refuse", "count"), Low, ReadOnly, acts | internal,
		"What happens to a change that cannot be written to the audit log: refuse it, or make it and count the missing line."},
	{"gregor.client.metrics.otlp.url", String, null, webAddress{}, Low, ReadOnly, acts | internal,
		"Address to which this broker sends the metrics of clients (KIP-714) with OTLP over HTTP, such as http://collector:4318/v1/metrics; they are not sent if it is unset."},
	{"gregor.client.metrics.otlp.headers", Password, null, headerList{}, Low, ReadOnly, acts | internal,
		"HTTP headers of the requests to gregor.client.metrics.otlp.url, such as Authorization=Bearer abc,X-Scope-OrgID=kafka."},
	{"gregor.http.pprof.enable", Boolean, "true", nil, Low, ReadOnly, acts | internal,
		"If false, the HTTP port does not serve /debug/pprof."},
	{"gregor.http.listener", String, null, hostAndPort{}, Low, ReadOnly, acts | internal,
		"Address, as host:port, for HTTP requests of /metrics, /livez, /readyz and /debug/pprof; no port is opened if it is unset."},
}
