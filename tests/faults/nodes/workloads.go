package nodes

// A workload is a group of clients that runs during all faults.
type workload struct {
	name   string
	chance float64 // that a plan with many workloads has it
	// start creates the topics and starts the clients. The function that it returns may be nil. It is called when the
	// writers have ended and the cluster is healthy, and reports the violations that the streams cannot show.
	start func(r *run) (judge func() error, err error)
}

var workloads = []workload{
	{"records", 1, startRecords},
	{"probes", 1, startProbes},
	{"crowd", 0.5, startCrowd},
	{"compaction", 0.5, startCompaction},
	{"deletions", 0.4, startDeletions},
	{"transactions", 0.95, startTransactions},
	{rdkafkaWorkload, 0.9, startRdkafka},
	{"classic", 0.4, startClassicGroup},
	{"consumer", 0.4, startConsumerGroup},
	{"streams", 0.4, startStreams},
	{"share", 0.5, startShareGroup},
	{"order", 0.3, startOrder},
	{"delay", 0.3, startDelay},
	{"schedule", 0.3, startSchedule},
	{"blocked", 0.3, startBlocked},
	{tieredWorkload, 0.6, startTiered},
	{"metadata", 0.4, startMetadata},
	{"topics", 0.4, startTopics},
	{"moves", 0.6, startMoves},
	{"balancer", 0, startBalancer}, // only by name, because it would move the probes off their brokers
	{"once", 0.4, startExactlyOnce},
	{"idle", 0.5, startIdle},
	{"growth", 0.3, startGrowth},
	{"times", 0.3, startTimes},
	{"backup", 0.3, startBackup},
	{schemasWorkload, 0.4, startSchemas},
	{mirrorWorkload, 0, startMirror}, // alone, because it has its own faults and a second cluster; a long run names it
}
