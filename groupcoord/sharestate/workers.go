package sharestate

import "github.com/gregorbroker/gregor/protocol/ids"

// Workers is what the leader of share partitions tells the coordinator of a group with options about its members.
type Workers struct {
	Group    string     `json:"group"`
	Busy     []string   `json:"busy,omitempty"` // they work on long jobs
	Idle     []string   `json:"idle,omitempty"` // they ask for jobs, and get none
	Unserved []Unserved `json:"unserved,omitempty"`
}

// Unserved is a partition with jobs that its members do not take.
type Unserved struct {
	TopicID   ids.TopicID `json:"topicId"`
	Partition int32       `json:"partition"`
	Jobs      int64       `json:"jobs"` // an estimate
}
