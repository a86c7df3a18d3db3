package setup

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/tools/human"
)

// remove takes nodes out of the cluster.
func (c *Cluster) remove(names []string) (removed []Node, _ error) {
	c.Nodes = slices.Clone(c.Nodes)
	for _, name := range names {
		i := c.findName(name)
		if i < 0 {
			return nil, human.Usage("--remove %s: write the node's name as %s has it", name, ClusterFile)
		}
		removed = append(removed, c.Nodes[i])
		c.Nodes = slices.Delete(c.Nodes, i, i+1)
	}
	if len(removed) > 0 && (len(c.Brokers()) == 0 || len(c.Controllers()) == 0) {
		return nil, human.Usage("--remove: a cluster needs at least one broker and one controller")
	}
	return removed, nil
}

func (p *Plan) removedAddresses() (list string) {
	for _, port := range []Port{ClientPort, ControllerPort, ExternalPort} {
		list += addresses(p.Removed, port) + ","
	}
	return list
}

// checkRemoved fails while a removed node still belongs to the running cluster, because later rotations would miss it.
func (p *Plan) checkRemoved() error {
	return p.check(func(c *runningCluster) error {
		brokers, voters, err := c.members()
		for _, n := range p.Removed {
			switch {
			case slices.Contains(brokers, n.ID):
				return fmt.Errorf("%s is still broker %d: drain it, stop it, and run 'gregor cluster unregister %[2]d' first",
					n.Name(), n.ID)
			case slices.Contains(voters, n.ID):
				return fmt.Errorf("%s is still a voter: stop it, and run 'gregor quorum remove %d' first", n.Name(), n.ID)
			}
		}
		return err
	})
}
