package setup

// A dead machine closes no connection, so a client finds the new leader only after a timeout of its own.
const (
	// requestTimeoutMs exceeds the 3 s for which a healthy leader waits for a dead follower. Those 3 s, the age of the
	// metadata and this timeout add up to the pause of 10 s.
	requestTimeoutMs = 5000
	connectTimeoutMs = 2000
	// metadataAgeMs lets a client forget the dead broker while a request still waits. Otherwise Java's search for a new
	// coordinator can go to that broker too, and take a second timeout.
	metadataAgeMs = 2000
	// fetchMaxBytes replaces 50 MiB, because a response that outlasts the timeout is requested again indefinitely.
	// A consumer then needs the same bandwidth as a producer with its largest batch.
	fetchMaxBytes = 1 << 20
)

var javaTimeouts = file{
	comment("Leave a dead broker within 10 s. Keep this timeout above fetch.max.wait.ms, and raise it on slow links."),
	set("request.timeout.ms", requestTimeoutMs),
	set("socket.connection.setup.timeout.ms", connectTimeoutMs),
	set("metadata.max.age.ms", metadataAgeMs),
	comment("A response must arrive within the timeout. Larger records are still delivered."),
	set("fetch.max.bytes", fetchMaxBytes),
}

// Since 2.10, librdkafka ends its requests to a broker that the metadata no longer lists. So it needs no short timeout,
// which a quota or a slow link could exceed.
var librdkafkaTimeouts = file{
	comment("Leave a dead broker within 10 s. Before librdkafka 2.10, also set socket.timeout.ms=5000."),
	set("topic.metadata.refresh.interval.ms", metadataAgeMs),
	comment("This is the usual value, which the key above would shorten."),
	set("metadata.max.age.ms", 900_000),
}
