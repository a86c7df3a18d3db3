package main

import (
	"fmt"
	"slices"
)

// The subjects are the tables of report.md.
const (
	production   = "production"
	throughput   = "throughput"
	latency      = "latency"
	footprint    = "footprint"
	replicated   = "replicated"
	volumes      = "volumes"
	failures     = "failures"
	groups       = "groups"
	controller   = "controller"
	txns         = "transactions"
	queues       = "queues"
	tiered       = "tiered"
	mirroring    = "mirror"
	oldRecords   = "old"
	backlogs     = "backlogs"
	serialShares = "serial"
	limits       = "limits"
)

// stages returns all measurements in the order in which they are made.
func stages() []stage {
	return append([]stage{
		{measurements: slices.Concat(throughputOfOneNode(), requestsOfOneNode(), []measurement{
			// These are the last of their stage, because their topics are not deleted.
			{name: "e2e-1000", subject: latency, run: onNode(wideEndToEnd), disk: oneSync, kafka: afterWarmUp, rows: []row{
				shows("ack_p50_ms", "2,000 records/s, 1,000 partitions: acknowledged, p50", "ms", afterSyncs(1)),
				shows("ack_p99_ms", "… p99", "ms", afterSyncs(1)),
			}},
			{name: "small-batches-1000", subject: throughput, run: onNode(wideBatches), disk: diskRate(1), kafka: afterWarmUp, rows: []row{
				shows("cpu_s_per_gib", "4 KiB batches, 1,000 partitions, 50 clients: CPU", "s/GiB", syncedCPU()...),
				shows("MBps", "… rate", "MB/s", syncedRate()...),
			}},
			{name: "small-batches", subject: throughput, run: onNode(smallBatches("flood")), floor: floodFloor(1, smallBatchFlags()), kafka: afterWarmUp, rows: []row{
				shows("cpu_s_per_gib", "4 KiB batches, 2,000 partitions, 50 clients: CPU", "s/GiB", atMost(1.5).times(floor).withoutFsync()),
				shows("MBps", "… rate", "MB/s"),
			}},
			{name: "small-batches-franz", subject: throughput, run: onNode(smallBatches("batches")), floor: floodFloor(1, smallBatchFlags()), kafka: afterWarmUp, byName: true, rows: []row{
				shows("cpu_s_per_gib", "4 KiB batches of franz-go, 2,000 partitions, 50 clients: CPU", "s/GiB", atMost(1.5).times(floor).withoutFsync()),
			}},
		})},
		{measurements: ofThreeNodes()},
		{measurements: ofEndedNodes()},
		ofProduction(),
		{measurements: []measurement{ofLimitedProduction()}},
		ofSerialShares(),
		ofOldRecords(),
		ofBacklogs(),
		ofTimeSearches(),
		ofLimits(),
		{measurements: []measurement{ofGrowth(), ofThresholds()}},
		{measurements: []measurement{ofCompaction()}},
		{apart: true, measurements: []measurement{ofNewReplica()}},
		ofNeighbours(),
		{measurements: ofNewNodes()},
		{apart: true, measurements: []measurement{
			{name: "idle-15k", subject: replicated, run: onFilledCluster(idleWithManyPartitions(100)), floor: writeSlowlyFloor, rate: 100, rows: []row{
				shows("cpu_pct", "15,000 partitions and 100 records/s: CPU of all nodes, of one core", "%", atMost(1.5).times(floor).withoutFsync()),
			}},
			{name: "idle-15k-slow", subject: replicated, run: onFilledCluster(idleWithManyPartitions(3)), rate: 3, rows: []row{
				shows("cpu_pct", "15,000 partitions and 3 records/s: CPU of all nodes, of one core", "%"),
				shows("rss_mib", "… memory of all nodes", "MiB"),
			}},
			{name: "kill-15k", subject: failures, run: onFilledCluster(killWithManyPartitions), kafka: oneRound, rows: []row{
				shows("broker_ms", "15,000 partitions, kill -9 of a broker: longest pause of acknowledgements", "ms"),
				shows("controller_ms", "… of the active controller and broker in one", "ms"),
			}},
		}},
		{measurements: slices.Concat(ofTieredStorage(), ofMirror(), ofLongRuns())},
		ofDelayedLinks(),
	}, ofVolumes()...)
}

func measurements() (all []measurement) {
	for _, s := range stages() {
		all = append(all, s.measurements...)
	}
	return all
}

func throughputOfOneNode() []measurement {
	codec := func(name string) measurement {
		return measurement{name: "codecs-" + name, subject: throughput, run: onNode(compressed(name)), floor: floodFloor(1, codecFlags(name)), kafka: afterWarmUp, rows: []row{
			shows("cpu_s_per_gib", "200 bytes of JSON, "+name+": CPU", "s/GiB", atMost(1.3).times(floor).withoutFsync()),
		}}
	}
	return []measurement{
		{name: "produce", subject: throughput, run: onNode(produce(1)), floor: transferFloor, disk: diskRate(1), rows: []row{
			shows("cpu_s_per_gib", "produce 1 KiB records in large batches: CPU", "s/GiB", syncedCPU(atMost(1.15).times(floor).withoutFsync())...).withFloor("in_cpu_s_per_gib"),
			shows("MBps", "… rate", "MB/s", syncedRate()...).withFloor("in_MBps"),
			shows("rss_mib", "… memory afterwards", "MiB", atMost(100)),
		}},
		{name: "produce-100b", subject: throughput, run: onNode(produce(4, "-size", "100")), kafka: afterWarmUp, rows: []row{
			shows("cpu_s_per_gib", "produce 100-byte records: CPU", "s/GiB"),
			shows("krec_s", "… rate", "krec/s"),
		}},
		{name: "consume", subject: throughput, run: onNode(consume), floor: transferFloor, rows: []row{
			shows("cpu_s_per_gib", "consume 1 KiB records: CPU", "s/GiB", atMost(1.3).times(floor)).withFloor("out_cpu_s_per_gib"),
			shows("MBps", "… rate", "MB/s").withFloor("out_MBps"),
			shows("franz_cpu", "… CPU with franz-go", "s/GiB", atMost(1.3).times(floor)).withFloor("out_cpu_s_per_gib"),
			shows("librdkafka_cpu", "… CPU with librdkafka", "s/GiB", atMost(1.3).times(floor)).withFloor("out_cpu_s_per_gib"),
		}},
		{name: "consume-min-bytes", subject: throughput, run: onNode(consumeWithMinBytes), byName: true, rows: []row{
			shows("MBps", "consume one partition with fetch.min.bytes = 1 MiB", "MB/s"),
		}},
		codec("gzip"), codec("snappy"), codec("lz4"), codec("zstd"),
	}
}

func requestsOfOneNode() []measurement {
	shareRows := func(consumers string) []row {
		return []row{shows("krec_s", "share group, "+consumers, "krec/s", atLeast(2).times(kafka)), shows("cpu_us", "… CPU of a record", "µs", partOfKafka(3))}
	}
	return []measurement{
		{name: "e2e", subject: latency, run: onNode(endToEnd), disk: oneSync, kafka: afterWarmUp, rows: []row{
			shows("ack_p50_ms", "2,000 records/s, one partition: acknowledged, p50", "ms", afterSyncs(1)),
			shows("ack_p99_ms", "… p99", "ms", afterSyncs(1)),
			shows("ack_p999_ms", "… p99.9", "ms"),
			shows("e2e_p50_ms", "… consumed, p50", "ms"),
			shows("e2e_p99_ms", "… consumed, p99", "ms"),
			shows("cpu_pct", "… CPU, of one core", "%"),
		}},
		{name: "fan-out", subject: latency, run: onNode(fanOut), floor: fanOutFloor, rows: []row{
			shows("delivery_us", "2,000 consumers at the end of a partition: CPU of a delivery", "µs", atMost(1.5).times(floor)),
			shows("ack_p50_ms", "… the producer's acknowledgement, p50", "ms"),
			shows("ack_p99_ms", "… the producer's acknowledgement, p99", "ms"),
		}},
		{name: "members-20", subject: groups, run: onNode(members("members", 20, 10, "1s")), kafka: oneRound, byName: true, rows: []row{
			shows("join_all_s", "20 members, 10 partitions: all have joined", "s"),
			shows("one_more_s", "… one more", "s"),
		}},
		{name: "classic-1k", subject: groups, run: onNode(members("classic", 1000, 10, "1s")), rows: []row{
			shows("after_last_join_s", "1,000 classic members: rebalance after the last join", "s"),
		}},
		{name: "commits", subject: groups, run: onNode(commits(32, 8)), kafka: afterWarmUps, rows: []row{
			shows("kcommits_per_core_s", "offset commits, 8 at a time on each of 32 connections: per second of CPU", "k"),
			shows("krate", "… rate", "k/s"),
		}},
		{name: "commits-1", subject: groups, run: onNode(commits(64, 1)), kafka: afterWarmUp, byName: true, rows: []row{
			shows("kcommits_per_core_s", "offset commits, one at a time on each of 64 connections: per second of CPU", "k"),
		}},
		{name: "metadata-commits", subject: controller, run: onNode(metadataCommits), kafka: afterWarmUp, rows: []row{
			shows("kcommits_per_core_s", "metadata commits: per second of CPU", "k"),
			shows("kcommits_s", "… rate", "k/s"),
		}},
		{name: "txn", subject: txns, run: onNode(transactions), disk: oneSync, kafka: afterWarmUps, rows: []row{
			shows("rate", "transactions of 10 records, one after another", "1/s"),
			shows("p50_ms", "… each, p50", "ms", afterSyncs(3)),
			shows("cpu_us", "… CPU of a transaction", "µs", partOfKafka(10)),
		}},
		{name: "txn-produce", subject: txns, run: onNode(transactionalProduce), byName: true, rows: []row{
			shows("more_pct", "transactional producer: more CPU per GiB than an idempotent one", "%", atMost(10)),
		}},
		{name: "share", subject: queues, run: onNode(shareConsumers(1)), kafka: afterWarmUp, rows: shareRows("1 consumer")},
		{name: "worker", subject: queues, run: onNode(workerOnNode), kafka: noRound, rows: workerRows("one node")},
		{name: "share-4", subject: queues, run: onNode(shareConsumers(4)), kafka: afterWarmUp, byName: true, rows: shareRows("4 consumers")},
		{name: "share-1000", subject: queues, run: onNode(shareConsumers(1000)), byName: true, rows: []row{shows("krec_s", "share group, 1,000 consumers", "krec/s")}},
		{name: "share-ack", subject: queues, run: onNode(shareAcknowledgements), kafka: afterWarmUp, byName: true, rows: []row{
			shows("p99_ms", "an acknowledgement is stored, p99", "ms"),
		}},
	}
}

func workerRows(nodes string) []row {
	return []row{
		shows("order_rate", "the guide's Python worker, "+nodes+": jobs of one key, in order", "1/s"),
		shows("retry_rate", "… with a retry delay, a backlog in one partition", "1/s"),
	}
}

func ofThreeNodes() []measurement {
	return []measurement{
		{name: "replicated-produce", subject: replicated, run: onCluster(replicatedProduce), floor: floodFloor(3, largeBatchFlags()), disk: diskRate(3), kafka: afterWarmUp, rows: []row{
			shows("cpu_s_per_gib", "three replicas, acks=all, large batches: CPU of all nodes", "s/GiB", syncedCPU(atMost(1.3).times(floor).withoutFsync())...),
			shows("MBps", "… rate", "MB/s", syncedRate()...),
		}},
		{name: "same-promise", subject: replicated, run: onCluster(samePromise), kafka: afterWarmUp, rows: []row{
			shows("MBps", "both sync, Kafka with flush.messages=1: 4 KiB batches, 24 partitions, 20 clients", "MB/s", atLeast(10).times(kafka)),
		}},
		{name: "txn-replicated", subject: txns, run: onCluster(replicatedTransactions), disk: oneSync, kafka: afterWarmUps, rows: []row{
			shows("rate", "three replicas: transactions of 10 records, one after another", "1/s"),
			shows("p50_ms", "… each, p50", "ms", afterSyncs(3)),
			shows("cpu_us", "… CPU of a transaction on all nodes", "µs"),
		}},
		{name: "worker-replicated", subject: queues, run: onCluster(workerOnCluster), kafka: noRound, rows: workerRows("three nodes")},
		{name: "replicated-latency", subject: latency, run: onCluster(replicatedLatency(100)), disk: oneSync, kafka: afterWarmUps, rows: []row{
			shows("ack_p50_ms", "three replicas, 100 records/s: acknowledged, p50", "ms", afterSyncs(1)),
			shows("ack_p99_ms", "… p99", "ms", afterSyncs(1)),
		}},
		{name: "replicated-topics", subject: controller, run: onCluster(replicatedTopics), kafka: oneRound, byName: true, rows: []row{
			shows("ready_s", "three replicas: 500 topics × 10 partitions have leaders", "s"),
		}},
		// This is the last of its stage, because its topic is not deleted.
		{name: "replicated-small", subject: replicated, run: onCluster(replicatedWideBatches), disk: diskRate(3), kafka: afterWarmUp, rows: []row{
			shows("cpu_s_per_gib", "three replicas, 4 KiB batches, 1,000 partitions, 50 clients: CPU of all nodes", "s/GiB", syncedCPU()...),
			shows("MBps", "… rate", "MB/s", syncedRate()...),
		}},
	}
}

func ofEndedNodes() []measurement {
	return []measurement{
		{name: "replicated-kill", subject: failures, run: onCluster(killedNodes), kafka: oneRound, rows: []row{
			shows("broker_ms", "kill -9 of a broker: longest pause of acknowledgements", "ms"),
			shows("controller_ms", "… of the active controller and broker in one", "ms"),
		}},
		{name: "replicated-stop", subject: failures, run: onCluster(stoppedNodes), kafka: oneRound, byName: true, rows: []row{
			shows("slowest_ms", "clean stop after much was written: slowest acknowledgement", "ms"),
		}},
	}
}

func ofNewNodes() []measurement {
	return []measurement{
		{name: "start", subject: footprint, run: start, rows: []row{
			shows("ready_ms", "start to an answered request", "ms"),
			shows("idle_mib", "… memory 2 s later", "MiB", partOfKafka(10)),
			shows("format_ms", "format a folder", "ms"),
			shows("program_mb", "program; Kafka: its jars, without a JVM", "MB"),
		}},
		{name: "fixture", subject: footprint, run: fixture, rows: []row{
			shows("one_ms", "a test in Python, without fsync: from its fixture to the first acknowledged record", "ms", partOfKafka(20)),
			shows("three_ms", "… with three nodes", "ms", partOfKafka(10)),
		}},
		{name: "silent-machine", subject: failures, run: silentMachine, kafka: noRound, byName: true, rows: []row{
			shows("java_written_s", "a machine freezes: pause of a Java producer with the file of init", "s", atMost(10)),
			shows("java_read_s", "… of a Java consumer", "s", atMost(10)),
			shows("librdkafka_written_s", "… of a librdkafka producer", "s", atMost(10)),
			shows("librdkafka_read_s", "… of a librdkafka consumer", "s", atMost(10)),
			shows("java-defaults_written_s", "… of a Java producer with its default timeouts", "s"),
			shows("java-defaults_read_s", "… of such a Java consumer", "s"),
			shows("librdkafka-defaults_written_s", "… of such a librdkafka producer", "s"),
			shows("librdkafka-defaults_read_s", "… of such a librdkafka consumer", "s"),
		}},
		{name: "idle", subject: footprint, run: onNewNode(idleConnections), kafka: oneRound, rows: []row{
			shows("kib_per_connection", "10,000 idle connections: memory of each", "KiB", atMost(20)),
		}},
		{name: "topics", subject: controller, run: onNewNode(createTopics), kafka: oneRound, rows: []row{
			shows("ready_s", "500 topics × 10 partitions have leaders", "s"),
			shows("cpu_s", "… CPU", "s"),
		}},
		{name: "recovery", subject: failures, run: recovery, kafka: oneRound, rows: []row{
			shows("ready_s", "start after kill -9, right after the payload was written: ready", "s"),
			shows("served_s", "… the last record of every partition is read", "s"),
			shows("cpu_s", "… CPU until then", "s"),
		}},
		// Each partition and each connection is an open file. With other topics, Kafka would exceed the limit.
		{name: "members-10k", subject: groups, run: onNewNode(members("members", 10_000, 5_000, "5s")), kafka: oneRound, rows: []row{
			shows("join_all_s", "10,000 members, 5,000 partitions: all have joined", "s"),
			shows("steady_cpu_pct", "… CPU while nothing changes, of one core", "%"),
			shows("rss_mib", "… memory", "MiB", atMost(300)),
		}},
		{name: "rebalance-topics", subject: groups, run: largeGroup{1000, 5000, 1, 1}.onNode, kafka: oneRound,
			rows: rebalanceRows("1,000 members, 5,000 topics", shows("one_more_cpu_s", "… CPU in the 6 s after that join", "s", atMost(0.3)))},
		// Apache Kafka opens a file for each partition, which exceeds the limit of open files.
		{name: "rebalance-racks", subject: groups, run: largeGroup{10_000, 1000, 50, 1}.inThreeRacks, kafka: noRound,
			rows: rebalanceRows("10,000 members, 1,000 topics, 50,000 partitions, three racks")},
		{name: "rebalance-100k", subject: groups, run: largeGroup{100_000, 22, 5000, 10}.onNode, kafka: noRound,
			rows: rebalanceRows("100,000 members on 10,000 connections, 110,000 partitions", shows("rss_mib", "… memory", "MiB", atMost(2048)))},
		{name: "spread", subject: groups, run: spreadOfWork, kafka: oneRound, rows: []row{
			shows("backlog_s", "six workers on three topics: a backlog in one topic is finished", "s", atMost(1.2).times(floor)).withFloor("even_s"),
			shows("remote_pct", "… bytes read across zones", "%", atMost(5)),
		}},
	}
}

func ofTieredStorage() []measurement {
	return []measurement{
		{name: "tiered-s3", subject: tiered, run: withS3(copyAndRead), kafka: noRound, rows: []row{
			shows("cold_MBps", "one consumer reads from S3", "MB/s").withFloor("download_MBps"),
			shows("local_MBps", "… the same consumer from local segments", "MB/s"),
			shows("discard_MBps", "… from S3, a consumer that decodes no records", "MB/s", atLeast(.8).times(floor)).withFloor("download_MBps"),
			shows("many_MBps", "… 20 such consumers, each at its own place, in sum", "MB/s", atLeast(.8).times(floor)).withFloor("download_MBps"),
			shows("many_mib", "… peak memory of the node with these 20", "MiB"),
			shows("cold_cpu", "… CPU of reading from S3", "s/GiB").withFloor("download_cpu"),
			shows("copy_cpu", "… CPU of copying to S3", "s/GiB", atMost(1.3).times(floor)).withFloor("upload_cpu"),
		}},
		{name: "tiered-start", subject: tiered, run: withS3(startWithRemoteSegments), kafka: noRound, rows: []row{
			shows("clean_s", "100,000 remote segments: start until a remote record is read", "s"),
			shows("killed_s", "… after kill -9", "s"),
			shows("replay_s", "… without the snapshot of their metadata", "s"),
		}},
		{name: "tiered-replica", subject: tiered, run: withS3(newTieredReplica), kafka: noRound, byName: true, rows: []row{
			shows("sync_s", "a new replica of a tiered partition is in sync", "s"),
			shows("payload_gb", "… payload of the partition", "GB"),
			shows("local_mb", "… local segments of its leader", "MB"),
		}},
		{name: "tiered-folder", subject: tiered, run: readFromFolder, byName: true, rows: []row{
			shows("cpu_s_per_gib", "one consumer reads from LocalTieredStorage: CPU", "s/GiB", partOfKafka(2)),
			shows("MBps", "… rate", "MB/s"),
		}},
	}
}

// ofLongRuns returns measurements that start their own servers and take minutes.
func ofLongRuns() []measurement {
	all := []measurement{
		{name: "offsets", run: loadOffsets, kafka: oneRound, rows: []row{shows("load_s", "a million committed offsets are loaded", "s")}},
		// Apache Kafka opens a file for each partition, which exceeds the limit of open files.
		{name: "partitions-100k", run: hundredThousandPartitions, kafka: noRound, rows: []row{
			shows("ready_s", "100,000 partitions, records in 3,000, after kill -9: ready", "s"),
			shows("kib", "… an idle one, in memory", "KiB", atMost(1)),
			shows("rss_mib", "… memory", "MiB"),
		}},
		{name: "compact", run: compactRate, rows: []row{
			shows("MBps_core", "compaction, 250-byte records: per second of CPU", "MB"),
			shows("lz4_MBps_core", "… with lz4", "MB"),
			shows("MBps", "… rate without compression", "MB/s"),
		}},
		{name: "busy", run: busy, floor: busyFloor, rows: []row{
			shows("quiet_p99_ms", fmt.Sprint(busyRate, " records/s beside 15 MB/s of writes: acknowledged, p99"), "ms"),
			shows("busy_p99_ms", "… while compaction, retention and a cold reader run", "ms"),
			shows("over_pct", "… above quiet", "%", atMost(10)),
		}},
		{name: "failover", run: failover, kafka: oneRound, rows: []row{
			shows("elected_ms", "leader of three controllers killed: the next leads", "ms"),
			shows("created_ms", "… a topic is created", "ms"),
			shows("created_max_ms", "… at the worst of 20 (Kafka: of 5)", "ms"),
		}},
		{name: "million", run: million, kafka: oneRound, rows: []row{
			shows("heap_mib", "image of a million partitions", "MiB"),
			shows("write_mrec_s", "… its snapshot is written", "M records/s"),
			shows("load_mrec_s", "… is loaded", "M records/s"),
			shows("start_s", "… a controller starts on it and carries out a change (Kafka: with a heap of 6 GiB)", "s"),
			shows("rss_mib", "… its memory then", "MiB", atMost(4096)),
		}},
		{name: "replicated-move", run: onNewCluster(nil, movedPartition), floor: moveFloor, rows: []row{
			shows("ratio", fmt.Sprintf("a partition of %g GB moves at %d MB/s: p99 of acknowledgements ÷ p99 without", float64(*moveMB)/1000, moveMBps), "×", atMost(1.1).times(floor)),
			shows("busy_p99_ms", "… p99 while it moves", "ms"),
			shows("quiet_p99_ms", "… p99 before and after", "ms"),
			shows("beside_copy_p99_ms", "… p99 without a move, while another process copies as much", "ms"),
			shows("move_s", "… the move is complete within", "s"),
		}},
		{name: "streams-stateless", run: addInstance("stateless", 0), rows: []row{
			shows("first_s", "an added instance processes its first stateless task", "s", partOfKafka(5)),
			shows("pause_s", "… longest pause of a moved task", "s"),
			shows("client_cpu_pct", "… CPU of the first instance before that, of one core", "%"),
		}},
		{name: "streams-200mb", run: addInstance("store", stateRecords), rows: []row{
			shows("pause_s", "200 MB of state: longest pause of a moved task", "s", partOfKafka(10)),
			shows("all_s", "… the added instance processes both of its tasks", "s"),
		}},
	}
	all = slices.Concat(all, ofManyBrokers(), ofSlowBroker())
	for i := range all {
		all[i].byName = true
	}
	return all
}
