package setup

import "github.com/gregorbroker/gregor/protocol/configs/clienttimes"

// A dead machine closes no connection, so a client finds the new leader only after a timeout of its own.

// fetchMaxBytes replaces 50 MiB, because a response that outlasts the timeout is requested again indefinitely.
// A consumer then needs the same bandwidth as a producer with its largest batch.
const fetchMaxBytes = 1 << 20

var javaTimeouts = file{
	comment("Leave a dead broker within 10 s. Keep this timeout above fetch.max.wait.ms, and raise it on slow links."),
	set("request.timeout.ms", clienttimes.RequestTimeout),
	set("socket.connection.setup.timeout.ms", clienttimes.JavaConnectTimeout),
	set("metadata.max.age.ms", clienttimes.MetadataAge),
	comment("Without this key, a throttled consumer drops its metadata at each refresh, and rebalances."),
	set("metadata.recovery.strategy", "none"),
	comment("A response must arrive within the timeout. Larger records are still delivered."),
	set("fetch.max.bytes", fetchMaxBytes),
}

// A frequent refresh of the metadata cannot replace this timeout, because librdkafka may send it to the dead broker.
var librdkafkaTimeouts = file{
	comment("Leave a dead broker within 10 s. Keep this timeout above fetch.wait.max.ms, and raise it on slow links."),
	set("socket.timeout.ms", clienttimes.RequestTimeout),
	comment("This time includes TLS and the login. Remove this key for librdkafka before 1.9."),
	set("socket.connection.setup.timeout.ms", clienttimes.LibrdkafkaConnectTimeout),
	comment("A response must arrive within the timeout. Keep this limit at least as high as message.max.bytes."),
	set("fetch.max.bytes", fetchMaxBytes),
}
