package nodes

import (
	"fmt"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/tests/faults/crashed"
)

// checked returns a crash after which gregor check examines the directories of the nodes.
func (r *run) checked(crash func(nodes []int) error) func(nodes []int) error {
	return func(nodes []int) error {
		if err := crash(nodes); err != nil {
			return err
		}
		for _, id := range nodes {
			if err := r.cluster.WithFiles(cluster.Disk{Node: id}, crashed.Check); err != nil {
				return fmt.Errorf("node %d: %w", id, err)
			}
		}
		return nil
	}
}
