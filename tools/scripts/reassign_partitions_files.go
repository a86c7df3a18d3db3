package scripts

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/controller/balance"
	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/human"
)

// anyLogDir leaves the choice of a log directory to the broker.
const anyLogDir = "any"

// assignmentFile is the JSON of --reassignment-json-file.
type assignmentFile struct {
	Version    int                 `json:"version"`
	Partitions []assignedPartition `json:"partitions"`
}

type assignedPartition struct {
	Topic     string   `json:"topic"`
	Partition *int32   `json:"partition"`
	Replicas  []int32  `json:"replicas"`
	LogDirs   []string `json:"log_dirs"`
}

// replicaKey names a replica.
type replicaKey struct {
	moves.Key
	broker int32
}

func (k replicaKey) String() string { return fmt.Sprintf("%v-%d", k.Key, k.broker) }

func (k replicaKey) compare(other replicaKey) int {
	return cmp.Or(cmp.Compare(k.broker, other.broker), k.Compare(other.Key))
}

// reassignmentPlan is the content of an assignmentFile.
type reassignmentPlan struct {
	replicas map[moves.Key][]int32
	dirs     map[replicaKey]string // without anyLogDir
	repeated []moves.Key           // partitions that the file names again
}

// readVersionedJSON reads a file into `into`, which contains the field `version`.
func readVersionedJSON(file string, into any, version *int) error {
	text, err := textfile.ReadFile(file)
	if err != nil {
		return err
	}
	*version = 1
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("The input string is not a valid JSON: %w", err)
	}
	if *version != 1 {
		return fmt.Errorf("Not supported version field value %d", *version)
	}
	return nil
}

func readReassignmentPlan(file string) (reassignmentPlan, error) {
	var f assignmentFile
	plan := reassignmentPlan{replicas: map[moves.Key][]int32{}, dirs: map[replicaKey]string{}}
	if err := readVersionedJSON(file, &f, &f.Version); err != nil {
		return plan, err
	}
	for i, p := range f.Partitions {
		if p.Topic == "" || p.Partition == nil || p.Replicas == nil {
			return plan, fmt.Errorf("Entry %d of the partitions needs the fields topic, partition and replicas", i+1)
		}
		k := moves.Key{Topic: p.Topic, Partition: *p.Partition}
		if p.LogDirs != nil && len(p.LogDirs) != len(p.Replicas) {
			return plan, fmt.Errorf("Size of replicas list [%s] is different from size of log dirs list [%s] for partition %v", human.Join(p.Replicas, ", "), human.Join(p.LogDirs, ", "), k)
		}
		if plan.replicas[k] != nil {
			plan.repeated = append(plan.repeated, k)
		}
		plan.replicas[k] = p.Replicas
		for i, dir := range p.LogDirs {
			if dir != anyLogDir {
				plan.dirs[replicaKey{k, p.Replicas[i]}] = dir
			}
		}
	}
	return plan, nil
}

// check returns an error unless the plan can be executed.
func (p reassignmentPlan) check() error {
	if len(p.replicas) == 0 {
		return errors.New("Partition reassignment list cannot be empty")
	}
	if len(p.repeated) > 0 {
		return fmt.Errorf("Partition reassignment contains duplicate topic partitions: %s", human.Join(p.repeated, ","))
	}
	for _, k := range moves.SortedKeys(p.replicas) {
		replicas := p.replicas[k]
		if len(replicas) == 0 {
			return errors.New("Partition replica list cannot be empty")
		}
		for i, id := range replicas {
			if slices.Contains(replicas[:i], id) {
				return fmt.Errorf("Partition replica lists may not contain duplicate entries: %v contains multiple entries for %d", k, id)
			}
		}
	}
	return nil
}

func readTopicsToMove(file string) (map[string]bool, error) {
	var f struct {
		Version int
		Topics  []struct{ Topic string }
	}
	if err := readVersionedJSON(file, &f, &f.Version); err != nil {
		return nil, err
	}
	topics := map[string]bool{}
	for _, t := range f.Topics {
		if topics[t.Topic] {
			return nil, fmt.Errorf("List of topics to reassign contains duplicate entries: [%s]", t.Topic)
		}
		topics[t.Topic] = true
	}
	return topics, nil
}

// formatAssignment returns an assignmentFile with the directories that the brokers have reported.
func formatAssignment(replicas map[moves.Key][]int32, disks map[int32]balance.LogDirs) []byte {
	f := assignmentFile{Version: 1, Partitions: []assignedPartition{}}
	for _, k := range moves.SortedKeys(replicas) {
		p := assignedPartition{Topic: k.Topic, Partition: &k.Partition, Replicas: replicas[k]}
		for _, id := range p.Replicas {
			p.LogDirs = append(p.LogDirs, cmp.Or(disks[id].Logs[balance.Key(k)].Dir, anyLogDir))
		}
		f.Partitions = append(f.Partitions, p)
	}
	text, _ := json.Marshal(f) // strings and numbers cannot fail
	return text
}
