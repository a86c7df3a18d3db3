// Package mirror keeps an exact copy of another cluster's topics, and switches between the two. It is a client of both,
// and stores nothing that it needs in order to continue. docs/internals/mirroring.md has the design.
//
//	origin        how a copy names its source
//	survey        reads the topics of both clusters, and decides what each is to the other
//	mirror        a running mirror: its goroutines, and what they share
//	upkeep        copies what changes rarely
//	topics        creates topics and partitions, and follows their settings
//	lanes         gives each partition to a lane
//	lane          copies the records between two brokers
//	link          has a lane's connection to one broker
//	cursor        decides what a lane writes
//	compare       reads the end of a copy, and the same offsets of its source
//	tail          decides whether they are equal
//	progress      how far a partition is
//	rounds        reads group offsets and log starts
//	round_wait    holds them back until their records are copied
//	round_offsets commits the offsets
//	round_starts  moves the log starts
//	groups        reads and commits the offsets of groups and queues
//	own_offsets   tells those of consumers from those of a mirror
//	schemas       copies a registry that shows no topic
//	report        tells the destination how far the mirror is
//	status        reads that
//	plan          says what a mirror would do
//	keys          closes and opens topics
//	promote       a planned switch
//	last_round    waits for a source that stands still
//	queues        keeps a switch from repeating jobs
//	failover      a switch without the source
//	demote        makes the topics of a former source copies
package mirror
