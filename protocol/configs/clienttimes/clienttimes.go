// Package clienttimes contains the timeouts that `gregor init` writes for clients, and the times for which the
// server may hold their heartbeats. A hold and a round trip must fit into a timeout, so they are chosen together.
// All times are in ms.
package clienttimes

// RoundTrip is the longest round trip at which the files of `gregor init` must work unchanged.
const RoundTrip = 300

// RequestTimeout exceeds the 3 s for which a healthy leader waits for a dead follower. Those 3 s, MetadataAge and
// this timeout add up to a pause of 10 s. Existing files contain this value, so the holds must always fit into it.
const RequestTimeout = 5000

// MetadataAge lets Java forget a dead broker while a request still waits. Otherwise the search for a new
// coordinator can go to that broker too, and take a second timeout.
const MetadataAge = 2000

// slack is for a retransmission, a pause of the client, or the work of a login.
const slack = 700

// MaxHold is the longest hold of a heartbeat of Java or librdkafka.
const MaxHold = RequestTimeout - RoundTrip - slack

// ClassicHold is the longest hold of a heartbeat of the classic protocol. The best limit would be the client's
// heartbeat.interval.ms, but the protocol does not transmit it. This is the default of that setting. If a client has
// a shorter interval, its next heartbeat may be late by the difference.
const ClassicHold = min(3000, MaxHold)

// loginRoundTrips are those of TCP, TLS 1.2 (two), ApiVersions, SaslHandshake and SCRAM (two).
const loginRoundTrips = 7

// JavaConnectTimeout covers a login and one more round trip, even if Java's jitter takes a fifth off. Java doubles
// the time after each failed attempt, so a longer round trip only delays it.
const JavaConnectTimeout = (loginRoundTrips + 1) * RoundTrip * 5 / 4

// LibrdkafkaConnectTimeout covers a whole login. librdkafka never raises it, and could not connect at all if it were
// too short. It therefore allows for twice the round trip.
const LibrdkafkaConnectTimeout = max(RequestTimeout, loginRoundTrips*2*RoundTrip+slack)
