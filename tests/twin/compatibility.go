package twin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/tests/rig/apache"
)

// Compatibility returns the text of docs/reference/compatibility.md. The argument recorded has Kafka's
// responses from testdata, and skip is the content of tests/conformance/skip.txt.
func Compatibility(recorded Answers, skip string) string {
	return "# Compatibility\n\n" +
		"gregor follows Apache Kafka " + apache.Followed + ": its requests, [files](../internals/formats.md), feature levels and [configuration keys](configuration.md).\n" +
		"New clusters start at metadata.version " + image.DefaultMetadataVersion.String() + ", at which nodes of\n" +
		"Apache Kafka 4.3 can join; a higher version is used only [on request](../guide/upgrade.md).\n\n" +
		"This page lists the [requests](#requests), the known [differences](#differences-from-apache-kafka), and the\n" +
		"[tests of Apache Kafka](#tests-of-apache-kafka-that-are-left-out) that do not run with gregor. [Tests](../internals/testing.md) send the same requests, good and bad,\n" +
		"to Apache Kafka " + apache.Followed + " and to gregor, and fail on a difference in an error code or field that is not listed here.\n\n" +
		"<!-- Generated. Edit tests/twin/allow.go or beyond.go, and run: go test ./tests/twin -run TestDocument -rewrite -->\n" +
		requestTable(recordedVersions(recorded)) + differences() + LeftOut(skip)
}

// requestTable returns the section with one row for each key that Kafka has.
func requestTable(kafka map[int16]Range) string {
	gregor := map[int16]Range{}
	for _, k := range slices.Concat(apikey.Advertised(apikey.Controller, false), apikey.Advertised(apikey.Broker, false)) {
		gregor[k.ApiKey] = Range{k.MinVersion, k.MaxVersion}
	}
	var b strings.Builder
	b.WriteString("\n## Requests\n\n" +
		"The table has the versions that ApiVersions advertises. For each key that gregor serves, they are those of Apache Kafka " + apache.Followed + ".\n" +
		"Both servers advertise Produce 0 to 2 for old versions of librdkafka, and refuse requests in these versions. The keys 71 and 72 are advertised only if\n" +
		"[client metrics](#quotas-and-client-metrics) are set up. The keys 4 to 7 do not exist in a KRaft cluster.\n\n" +
		"| key | name | listener | gregor | Apache Kafka " + apache.Followed + " |\n|---:|---|---|---|---|\n")
	for _, e := range apikey.All() {
		if !e.Broker && !e.Controller {
			continue
		}
		var listeners []string
		if e.ServedBroker {
			listeners = append(listeners, "broker")
		}
		if e.ServedController {
			listeners = append(listeners, "controller")
		}
		key := int16(e.Key)
		fmt.Fprintf(&b, "| %d | %s | %s | %s | %s |\n", key, e.Name, strings.Join(listeners, ", "), versions(gregor, key, "not yet"), versions(kafka, key, "–"))
	}
	return b.String()
}

// recordedVersions returns the versions that Kafka has advertised on its two listeners.
func recordedVersions(recorded Answers) map[int16]Range {
	ranges := map[int16]Range{}
	for _, line := range slices.Concat(recorded["ApiVersions v0 (controller listener): on the controller listener"], recorded["ApiVersions v0: as librdkafka asks"]) {
		var key, version int16
		if n, _ := fmt.Sscanf(line, "1 ApiKeys[%d].MinVersion = %d", &key, &version); n == 2 {
			ranges[key] = Range{version, ranges[key].Max}
		}
		if n, _ := fmt.Sscanf(line, "1 ApiKeys[%d].MaxVersion = %d", &key, &version); n == 2 {
			ranges[key] = Range{ranges[key].Min, version}
		}
	}
	return ranges
}

func versions(ranges map[int16]Range, key int16, ifMissing string) string {
	switch r, ok := ranges[key]; {
	case !ok:
		return ifMissing
	case r.Min == r.Max:
		return fmt.Sprint(r.Min)
	default:
		return fmt.Sprintf("%d–%d", r.Min, r.Max)
	}
}

// differences returns the section with the accepted differences, by subject.
func differences() string {
	var b strings.Builder
	b.WriteString("\n## Differences from Apache Kafka\n")
	for _, s := range beyond {
		fmt.Fprintf(&b, "\n### %s\n\n", s.subject)
		for _, text := range s.differences {
			fmt.Fprintf(&b, "- %s\n", text)
		}
		for _, a := range slices.Concat(allowed, allowedStreams, allowedLogins) {
			if a.subject == s.subject {
				fmt.Fprintf(&b, "- %s.\n", a.Reason)
			}
		}
	}
	return b.String()
}
