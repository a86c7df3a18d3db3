package main

import (
	"fmt"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// ofLimits returns loads beyond the thresholds in docs/internals/thresholds.md.
func ofLimits() stage {
	cheaper, asFast := atMost(.7).times(kafka), atLeast(1).times(kafka)
	large := func(name, what, codec string, recordBytes, batchBytes int) measurement {
		run := onNode(largeBatches(codec, recordBytes, batchBytes))
		return measurement{name: "limits-" + name, subject: limits, run: run, kafka: afterWarmUp, rows: []row{
			shows("cpu_s_per_gib", what+": CPU", "s/GiB", cheaper),
			shows("MBps", "… rate", "MB/s", asFast),
		}}
	}
	codec := func(name string) measurement {
		return large(name, "batches that decompress to 5 MB, "+name, name, 1000, 5e6)
	}
	all := []measurement{onlyByName(codec("gzip")), codec("snappy"), onlyByName(codec("lz4")), codec("zstd")}
	request := large("request", "requests of 12 MB without compression", "none", 1000, 12e6)
	sessions := measurement{name: "limits-sessions", subject: limits, run: onNode(fullSessionCache), kafka: afterWarmUp,
		rows: []row{shows("fetch_us", "2,000 idle consumers, 1,000 fetch sessions: CPU of a fetch", "µs", cheaper)}}
	return stage{measurements: append(all, request, sessions)}
}

func largeBatches(codec string, recordBytes, batchBytes int) func(*bench, *node.Server) (figures, error) {
	return func(b *bench, s *node.Server) (figures, error) {
		topic, err := b.newTopic(s, "-config", fmt.Sprint("max.message.bytes=", 64<<20))
		if err != nil {
			return nil, err
		}
		return b.kb(s, "flood", "-t", topic, "-compression", codec, "-size", fmt.Sprint(recordBytes),
			"-batch", fmt.Sprint(batchBytes), "-clients", "2", "-warm", "300ms", "-d", "2s", "-bytes", payload())
	}
}

func fullSessionCache(b *bench, s *node.Server) (figures, error) {
	return b.onTopic(s, "sessions", "-n", "2000", "-warm", "1500ms", "-d", "4s")
}
