package api

import "strings"

// The names that clients give their software in ApiVersions (KIP-511).
const (
	javaClient   = "apache-kafka-java"
	franzClient  = "kgo"
	gregorClient = "gregor"
)

// isLibrdkafka reports whether a client's software is librdkafka, or one of its bindings that say so.
func isLibrdkafka(name, version string) bool {
	return strings.Contains(name, "rdkafka") || strings.Contains(version, "rdkafka") || strings.HasPrefix(name, "confluent-kafka-")
}
