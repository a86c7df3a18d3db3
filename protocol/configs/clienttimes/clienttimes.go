// Package clienttimes contains the timeouts that `gregor init` writes for clients. All times are in ms.
package clienttimes

// RoundTrip is the longest round trip at which the files of `gregor init` must work unchanged.
const RoundTrip = 300

// RequestTimeout exceeds the 3 s for which a healthy leader waits for a dead follower. Those 3 s, MetadataAge and
// this timeout add up to a pause of 10 s.
const RequestTimeout = 5000

// MetadataAge lets Java forget a dead broker while a request still waits. Otherwise the search for a new
// coordinator can go to that broker too, and take a second timeout.
const MetadataAge = 2000

// slack is for a retransmission, a pause of the client, or the work of a login.
const slack = 700

// loginRoundTrips are those of TCP, TLS 1.2 (two), ApiVersions, SaslHandshake and SCRAM (two).
const loginRoundTrips = 7

// JavaConnectTimeout covers a login and one more round trip, even if Java's jitter takes a fifth off. Java doubles
// the time after each failed attempt, so a longer round trip only delays it.
const JavaConnectTimeout = (loginRoundTrips + 1) * RoundTrip * 5 / 4

// LibrdkafkaConnectTimeout covers a whole login. librdkafka never raises it, and could not connect at all if it were
// too short. It therefore allows for twice the round trip.
const LibrdkafkaConnectTimeout = max(RequestTimeout, loginRoundTrips*2*RoundTrip+slack)
