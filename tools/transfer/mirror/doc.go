// Package mirror keeps an exact copy of another cluster's topics, and switches between the two clusters. It is a client of both,
// and continues at the log ends of the copies. docs/internals/mirroring.md has the design.
//
//	origin             how a copy names its source
//	site               reads the topics of one cluster
//	survey             decides how the topics of both clusters are related
//	mirror             a running mirror: its goroutines, and the state that they share
//	upkeep             copies group settings, ACLs, quotas and users
//	topics             creates topics and partitions
//	topic_settings     follows their settings
//	lanes              assigns each partition to a lane
//	lane               the worker between two brokers; link is its connection to one of them
//	lane_copy          one fetch and its writes; package continuity decides what the answers mean
//	turns              the order of the partitions in a fetch
//	cursor             a lane's state for one partition
//	compare            compares the end of a copy with its source
//	open_transactions  finds out whether group offsets must wait for a blocked partition
//	progress           how far a partition is
//	rounds             takes snapshots of the source's group offsets and log starts
//	round_wait         delays a snapshot until its records are copied
//	round_early        the changes that are safe during that wait
//	round_offsets      commits the offsets
//	round_starts       moves the log starts
//	groups             reads and commits the offsets of groups and queues
//	own_offsets        distinguishes the commits of consumers from those of a mirror
//	schemas            copies a registry that shows no topic
//	moved              watches the topics that were promoted before the others; moved_names remembers deleted ones
//	moved_old_topics   reads their old topics on the source
//	report             stores the mirror's progress in the destination; report_format is how
//	verdict            judges a report
//	status             lists the verdicts
//	plan               says what a mirror would do; trial tries its first requests
//	keys               closes and opens topics
//	promote            a planned switch
//	last_round         waits until the source no longer changes; running_groups finds its consumers
//	queues             keeps a switch from repeating jobs
//	failover           a switch without the source
//	demote             turns the topics of a former source into copies
package mirror
