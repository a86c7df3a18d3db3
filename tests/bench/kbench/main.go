// Command kbench measures a Kafka-compatible server as its clients see it: rates, latencies, memory,
// and the CPU seconds that the server uses per GiB.
//
//	kbench MODE -b HOST:PORT -pid SERVER_PID [flags]
//
// In this list of modes, the text in brackets says what a mode measures:
//
//	create    creates a topic with -partitions partitions
//	topics    creates -n topics with -partitions partitions each, and waits until every partition has a leader
//	produce   writes -bytes bytes in records of -size bytes
//	consume   reads the records that produce has written
//	flood     -clients producers write prebuilt batches of -batch bytes, for the time -d or until they have written -bytes
//	flood-floor  the same with -rf processes that only checksum, append and replicate; baseline of flood
//	batches   -clients franz-go producers write small batches to random partitions, and -n consumer groups read them
//	fetch     reads a topic -n times, without decoding its records
//	files-floor  a process only sends the log files of a topic in -dir; baseline of consume
//	fan-out   -n consumers wait at the end of a partition that gets -rate records/s [CPU time of a delivery]
//	fan-out-floor  the same with a process that only reads requests and writes responses
//	sessions  -n consumers ask for fetch sessions as Java does, and poll an idle topic [CPU time of a fetch]
//	growth    fills two new clusters with the size -grow of package growth [CPU time of each request, large ÷ small]
//	touch     writes a record to each partition of the topics that the mode topics has created
//	steady    -n producers write -rate records/s to some of these partitions [CPU time; longest pause]
//	steady-floor  the same with the processes of flood-floor
//	e2e       sends -rate records/s for the time -d [latency of acknowledgements, and from producer to consumer]
//	pace      sends -rate records/s for the time -d, with a client that needs little CPU [latency of acknowledgements]
//	load      writes -mbps MB/s in batches of keyed records of -size bytes, until interrupted
//	drain     reads partition 0 repeatedly at -mbps MB/s, until interrupted
//	discard   -clients consumers each read a part of partition 0, without decoding its records
//	awake     keeps the cores from halting, until interrupted
//	floor-ack acknowledges records while the disk is as busy as with a broker, until interrupted; baseline of pace
//	gap       sends a record to each partition every 5 ms, until interrupted, and then reads all records [longest pause]
//	careless  -clients instances of an application repeat a -mistake, until interrupted
//	idle      opens -n connections that are idle for the time -d
//	members   -n members join a KIP-848 group; nothing changes for the time -d; then another member joins
//	rebalance -n members read -topics topics; one more joins; members are replaced for the time -d [commits of another group]
//	classic   -n members join a classic group [time from the last join until all members have their partitions]
//	commits   -clients groups commit offsets for the time -d, each with -inflight requests at the same time
//	fill-offsets  commits -n offsets
//	loaded    waits until a restarted server has loaded the offsets of fill-offsets
//	changes   changes a topic's configuration -n times, with -inflight requests at the same time; -b is a controller
//	txn       commits transactions of 10 records, one after another, for the time -d
//	share     -clients consumers of one share group read -bytes bytes of a topic that already has records
//	share-ack one share consumer acknowledges the records of each poll, for the time -d
//	share-txn like share, with and without results, and with and without transactions of 500 records
//	s3        serves a bucket in memory that answers each request after the time -d, until interrupted; prints its URL
//	upload    puts the sealed segments of the folder -dir into the bucket with the URL -b [its own CPU time]
//	download  reads the remote segments of a topic from that bucket, with -clients requests of -size bytes at a time
//	floor     only receives, checksums, writes and sends data back; baseline of a broker's work [CPU time]
//	disk-rate writes and syncs -bytes bytes for each of -rf replicas, without a server [rate of the disk]
//	disk-sync overwrites and syncs one block -n times [time of one fsync]
//	volume    mounts a simulated volume at -dir, with -rate transfers/s, -mbps MB/s and the latency -d, until its input ends
//
// Every mode prints one line of key=value figures. Each run needs a new topic. The server's CPU and
// memory are read from /proc, so -pid works on Linux only; without -pid these figures are zero.
package main

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"
)

// options holds the flags. Each mode uses only some of them.
type options struct {
	addr, topic, acks, codec          string
	pid                               processes
	size, batch, clients              int
	minBytes, partitionBytes          int
	partitions, rf, rate, n           int
	bytes                             int64
	linger, duration                  time.Duration
	group, samples, mistake           string
	dir, cold, copy, address          string
	ready, http, profile, config      string
	perRequest, leader                int
	leastBatch, topics, perConnection int
	racks, grow                       string
	ca, login                         string
	warm                              time.Duration
	inflight, addresses, mbps         int
	idempotent, transactions          bool
}

func parse(args []string) options {
	var o options
	fs := flag.NewFlagSet("kbench", flag.ExitOnError)
	fs.StringVar(&o.addr, "b", "127.0.0.1:9092", "bootstrap servers")
	fs.StringVar(&o.topic, "t", "kbench", "topic")
	fs.Var(&o.pid, "pid", "the server's processes, for their CPU and memory")
	fs.IntVar(&o.size, "size", 1024, "bytes of a record's value")
	fs.Int64Var(&o.bytes, "bytes", 2<<30, "payload to move")
	fs.StringVar(&o.acks, "acks", "all", "all, 1 or 0")
	fs.StringVar(&o.codec, "compression", "none", "none, gzip, snappy, lz4 or zstd")
	fs.DurationVar(&o.linger, "linger", 5*time.Millisecond, "producer linger")
	fs.IntVar(&o.batch, "batch", 1<<20, "largest batch in bytes")
	fs.IntVar(&o.minBytes, "fetch-min-bytes", 1, "fetch.min.bytes (consume)")
	fs.IntVar(&o.partitionBytes, "partition-bytes", 4<<20, "max.partition.fetch.bytes (consume)")
	fs.BoolVar(&o.idempotent, "idempotent", true, "idempotent producer")
	fs.BoolVar(&o.transactions, "transactional", false, "transactional producer (produce)")
	fs.IntVar(&o.clients, "clients", 1, "producers or share consumers at once")
	fs.IntVar(&o.partitions, "partitions", 6, "partitions of a topic")
	fs.IntVar(&o.rf, "rf", 1, "replication factor")
	fs.StringVar(&o.dir, "dir", "", "folder to write to (floor-ack, disk-rate, disk-sync), to read (files-floor) or to mount (volume)")
	fs.StringVar(&o.address, "address", "", "file to write the address to (floor-ack)")
	fs.StringVar(&o.cold, "cold", "", "file to read as well (floor-ack)")
	fs.StringVar(&o.copy, "copy", "", "file to copy -cold to (floor-ack)")
	fs.StringVar(&o.ready, "ready", "", "file to create when the measurement begins (gap)")
	fs.StringVar(&o.samples, "samples", "", "file for every single latency (pace)")
	fs.IntVar(&o.mbps, "mbps", 10, "MB/s (load, drain)")
	fs.IntVar(&o.rate, "rate", 2000, "records a second (e2e)")
	fs.DurationVar(&o.duration, "d", 15*time.Second, "how long (e2e, idle)")
	fs.IntVar(&o.n, "n", 500, "topics or connections")
	fs.StringVar(&o.group, "group", "kbench", "group, or the beginning of groups' names")
	fs.IntVar(&o.inflight, "inflight", 1, "requests at a time on a connection (commits)")
	fs.IntVar(&o.addresses, "addresses", 1, "spread connections over 127.0.0.1, 127.0.1.1, … (members)")
	fs.IntVar(&o.topics, "topics", 0, "topics that the mode topics has created (rebalance)")
	fs.IntVar(&o.perConnection, "per-connection", 1, "members that share a connection (members, rebalance)")
	fs.StringVar(&o.racks, "racks", "", "comma-separated racks of the members (rebalance)")
	fs.StringVar(&o.grow, "grow", "", "name of a size (growth)")
	fs.StringVar(&o.config, "config", "", "KEY=VALUE of the topic (create)")
	fs.IntVar(&o.perRequest, "per-request", 1, "partitions in a request (flood, sessions)")
	fs.DurationVar(&o.warm, "warm", time.Second, "time before the measured part (flood, fan-out)")
	fs.IntVar(&o.leastBatch, "least-batch", 4096, "smallest batch in bytes (batches)")
	fs.StringVar(&o.ca, "ca", "", "PEM file of the authority, which turns on TLS (batches)")
	fs.StringVar(&o.login, "login", "", "USER:PASSWORD for SCRAM-SHA-256 (batches)")
	fs.IntVar(&o.leader, "leader", -1, "the node that will be killed (steady)")
	fs.StringVar(&o.http, "http", "", "HTTP addresses of gregor's nodes, to save their profiles")
	fs.StringVar(&o.profile, "profile", "kbench", "beginning of the names of the profiles' files")
	fs.StringVar(&o.mistake, "mistake", "", "what the application does wrong (careless)")
	_ = fs.Parse(args) // ExitOnError
	return o
}

func main() {
	modes := map[string]func(context.Context, options) error{
		"create": create, "topics": topics, "produce": produce, "consume": consume, "e2e": endToEnd, "pace": paceLean, "load": loadLean, "drain": drainLean, "discard": discard, "awake": awake, "floor-ack": floorAck, "gap": gap, "idle": idle,
		"members": members, "rebalance": rebalance, "classic": classic, "commits": commits, "fill-offsets": fillOffsets, "loaded": awaitLoaded, "changes": changes, "txn": transactions, "share": share, "share-ack": shareAcknowledgements, "share-txn": shareTransactions, "s3": serveS3, "upload": upload, "download": download, "floor": floor, floorServerMode: floorServer,
		"batches": batches, "flood": flood, "flood-floor": floodFloor, floorLogMode: floorLog, "fetch": fetchAll, "fan-out": fanOut, "touch": touch, "steady": steady,
		"steady-floor": steadyFloor, "fan-out-floor": fanOutFloor, floorFanMode: floorFan, "careless": beCareless,
		"files-floor": filesFloor, floorFilesMode: floorFiles,
		"sessions": sessions, "growth": measureGrowth, "disk-rate": diskRate, "disk-sync": diskSync, "volume": volume,
	}
	if len(os.Args) < 2 || modes[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: kbench", strings.Join(slices.Sorted(maps.Keys(modes)), "|"), "[flags]")
		os.Exit(2)
	}
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt)
	defer cancel()
	if err := modes[os.Args[1]](ctx, parse(os.Args[2:])); err != nil {
		fmt.Fprintln(os.Stderr, "kbench:", err)
		os.Exit(1)
	}
}
