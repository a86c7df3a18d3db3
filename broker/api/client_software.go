package api

import (
	"strconv"
	"strings"
)

// The names that clients give their software in ApiVersions (KIP-511).
const (
	javaClient   = "apache-kafka-java"
	franzClient  = "kgo"
	gregorClient = "gregor"
)

// librdkafkaMajor returns the major version of librdkafka in a client, or 0 if it has none or does not say. Confluent's
// bindings append this version to their own, or have the same one.
func librdkafkaMajor(name, version string) int {
	if _, library, found := strings.Cut(version, "rdkafka-"); found {
		version = library
	} else if name != "librdkafka" && !strings.HasPrefix(name, "confluent-kafka-") {
		return 0
	}
	major, _, _ := strings.Cut(strings.TrimPrefix(version, "v"), ".")
	n, _ := strconv.Atoi(major) // 0 for other text
	return n
}
