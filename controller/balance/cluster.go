// Package balance plans moves of replicas between brokers, and between the disks of a broker. The commands and the active controller use the same planner.
// It is pure: the same cluster gives the same plan.
//
//	required.go  empties brokers
//	repair.go    repairs racks and disks
//	even.go      spreads the load
//	pace.go      picks the next moves
//	log_dirs.go  reads sizes and free space
//
// The planner needs only the metadata and DescribeLogDirs, so it works without an agent or a history, and also for
// Apache Kafka. Bytes and leaderships stand in for traffic and CPU time.
//
// A plan empties brokers, repairs racks, relieves full disks, and then evens out bytes, small partitions and preferred
// leaders. It repeats these steps until none changes anything. The tests check these rules (try -seeds 5000):
//   - A plan repairs each placement that package rackloss reports, if the disks have room.
//   - No partition loses a rack, unless the plan drains the last broker of that rack.
//   - A partition stays if it is already moving or has no leader.
//   - With 40 or more partitions per broker, a plan copies at most 1.2 times the necessary bytes.
//   - A second plan is empty, unless a move needed the room that the first one freed.
package balance

// State says whether a broker may keep and get replicas.
type State int8

const (
	// Serving brokers keep and get replicas.
	Serving State = iota
	// Away brokers are down, and expected back. They keep their replicas, and get none.
	Away
	// Draining brokers run, and give up all replicas: they are cordoned, or an operator drains them.
	Draining
	// Dead brokers are down for good. Their replicas are replaced.
	Dead
)

// Broker is a broker that is registered or has replicas.
type Broker struct {
	ID    int32
	Rack  string // "" = none
	State State
	// Capacity and Free are the bytes of all its disks, and their free part. A Capacity of 0 means not known.
	Capacity, Free int64
	// LogDirs lets the plan choose among its disks. It may be empty.
	LogDirs LogDirs
}

// Partition is a partition as it is now.
type Partition struct {
	Topic    string
	Index    int32
	Replicas []int32 // the first is the preferred leader; during a move, the replicas that it will have
	Leader   int32   // -1 = none; such a partition cannot be copied, and stays
	Size     int64   // of one replica
	Moving   bool    // it is left alone
	// Want is the number of replicas that it should have. 0 means as many as now.
	Want int
	// InSync are the replicas that have all records. When replicas are removed, the others go first.
	InSync []int32
}

// Cluster is the input of the planner. A replica on a broker that is not in Brokers counts as Away.
type Cluster struct {
	Brokers    []Broker
	Partitions []Partition
}

// Goals selects what a plan does beyond emptying Draining and Dead brokers and giving each partition the replicas that it wants.
type Goals struct {
	// Even also repairs racks, relieves full disks, and evens out bytes, replicas and preferred leaders.
	Even bool
}

// Move gives a partition other replicas, or the same in another order.
type Move struct {
	Topic     string
	Partition int32
	From, To  []int32
	Bytes     int64  // to copy, for all new replicas together
	Reason    string // such as "broker 3 is drained"
	// Places has the directories for the new replicas on brokers with several disks. The brokers must know them before the move starts.
	Places []DiskMove
}

// DiskMove puts a replica into a log directory of its broker (KIP-113).
type DiskMove struct {
	Key
	Broker   int32
	From, To string // From is "" for a replica that does not exist yet
	Bytes    int64
	Reason   string
}

// Obstacle is a partition that needs a move and cannot get it.
type Obstacle struct {
	Topic     string
	Partition int32
	Reason    string // with the fix
}

// Plan has at most one move for each partition, the most urgent first.
type Plan struct {
	Moves     []Move
	DiskMoves []DiskMove // of replicas that stay on their brokers
	Obstacles []Obstacle
	// Warnings say what an operator should know, although the plan is complete.
	Warnings []string
}
