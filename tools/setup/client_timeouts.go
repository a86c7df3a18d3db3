package setup

// A dead machine closes no connection, so a client finds the new leader only after a timeout of its own.
const (
	// requestTimeoutMs exceeds the 3 s for which a healthy leader waits for a dead follower. Those 3 s, the age of the
	// metadata and this timeout add up to the pause of 10 s.
	requestTimeoutMs = 5000
	connectTimeoutMs = 2000
	// metadataAgeMs lets Java forget the dead broker while a request still waits. Otherwise the search for a new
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
	comment("Without this key, a throttled consumer drops its metadata at each refresh, and rebalances."),
	set("metadata.recovery.strategy", "none"),
	comment("A response must arrive within the timeout. Larger records are still delivered."),
	set("fetch.max.bytes", fetchMaxBytes),
}

// A frequent refresh of the metadata cannot replace this timeout, because librdkafka may send it to the dead broker.
var librdkafkaTimeouts = file{
	comment("Leave a dead broker within 10 s. Keep this timeout above fetch.wait.max.ms, and raise it on slow links."),
	set("socket.timeout.ms", requestTimeoutMs),
	comment("Remove this key for librdkafka before 1.9."),
	set("socket.connection.setup.timeout.ms", connectTimeoutMs),
	comment("A response must arrive within the timeout. Keep this limit at least as high as message.max.bytes."),
	set("fetch.max.bytes", fetchMaxBytes),
}
