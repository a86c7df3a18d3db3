package setup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tools/human"
)

// Cluster is what all files of a cluster are made from.
type Cluster struct {
	ID     string
	Secure bool
	Nodes  []Node // those of earlier runs first

	// usedIDs includes the nodes that have left. A new node would inherit the cordon and the settings of their id.
	usedIDs []int

	adminPassword, metricsToken string
	nodeLogin                   nodeLogin
	authorityChange             authorityChange
	// oldPasswords are kept by user during a rotation, so that the rotation can be cancelled.
	oldPasswords map[string]string
}

// Brokers returns the nodes with the broker role.
func (c Cluster) Brokers() []Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return !n.isBroker() })
}

// Controllers returns the nodes with the controller role. The first founds the quorum.
func (c Cluster) Controllers() []Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return !n.isController() })
}

// with returns the cluster with the nodes of a request, and the ids of those nodes.
func (c Cluster) with(r Request) (_ Cluster, named []int, _ error) {
	c.Nodes = slices.Clone(c.Nodes)
	existing := len(c.Nodes)
	for _, group := range []struct {
		roles string
		names []string
	}{{controllerRole, r.Controllers}, {bothRoles, r.Combined}, {brokerRole, r.Brokers}} {
		for _, name := range group.names {
			id, err := c.add(name, group.roles)
			if err == nil && slices.Contains(named, id) {
				err = fmt.Errorf("%s is named twice", name)
			}
			if err != nil {
				return c, nil, human.AsUsage(err)
			}
			named = append(named, id)
		}
	}
	if err := c.setRacks(r.Racks, existing); err != nil {
		return c, nil, human.AsUsage(err)
	}
	if err := c.setExternal(r.External); err != nil {
		return c, nil, human.AsUsage(err)
	}
	if err := c.check(); err != nil {
		return c, nil, human.AsUsage(err)
	}
	return c, named, nil
}

func (c *Cluster) find(n Node) int {
	return slices.IndexFunc(c.Nodes, func(other Node) bool { return other.Name() == n.Name() })
}

// findName returns the index of the node with this name or folder, or -1.
func (c *Cluster) findName(name string) int {
	if n, err := parseNode(name, ""); err == nil {
		return c.find(n)
	}
	return slices.IndexFunc(c.Nodes, func(n Node) bool { return n.Folder() == name })
}

// add returns the id of a node, which may exist already.
func (c *Cluster) add(name, roles string) (int, error) {
	n, err := parseNode(name, roles)
	if err != nil {
		return 0, err
	}
	if i := c.find(n); i >= 0 {
		if c.Nodes[i].Roles != roles {
			return 0, fmt.Errorf("%s already has the roles %s: name each node once, and a node with both roles in --nodes", name, c.Nodes[i].Roles)
		}
		return c.Nodes[i].ID, nil
	}
	n.ID = n.firstID()
	for slices.Contains(c.usedIDs, n.ID) {
		n.ID++
	}
	c.usedIDs = append(c.usedIDs, n.ID)
	c.Nodes = append(c.Nodes, n)
	return n.ID, nil
}

// setRacks gives racks to the nodes after the existing ones.
func (c *Cluster) setRacks(racks map[string]string, existing int) error {
	for _, name := range slices.Sorted(maps.Keys(racks)) {
		i := c.findName(name)
		rack := strings.TrimSpace(racks[name])
		if i < 0 || rack == "" {
			return fmt.Errorf("--racks %s=%s: write NODE=RACK for a node of the cluster", name, rack)
		}
		if i < existing && c.Nodes[i].Rack != rack {
			return fmt.Errorf("--racks: %s exists already; change its rack in its %s and in %s", name, NodeFile, ClusterFile)
		}
		c.Nodes[i].Rack = rack
	}
	return nil
}

func (c Cluster) check() error {
	brokers := c.Brokers()
	if len(brokers) == 0 || len(c.Controllers()) == 0 {
		return errors.New("name the nodes: --controllers c1,c2,c3 --brokers b1,b2,b3, or --nodes a,b,c for nodes with both roles")
	}
	for _, n := range brokers {
		if (n.Rack == "") != (brokers[0].Rack == "") {
			return fmt.Errorf("only one of %s and %s has a rack: give all brokers a rack with --racks, or none", brokers[0].Name(), n.Name())
		}
	}
	users := map[string]string{} // of each address
	for _, n := range c.Nodes {
		if first := c.Nodes[0]; configs.IsLoopback(n.Host) != configs.IsLoopback(first.Host) {
			return fmt.Errorf("%s and %s cannot reach each other, because one is a loopback address: use the machine's name", first.Name(), n.Name())
		}
		for p := range Port(len(usualPorts)) {
			if p == ExternalPort && n.External == "" {
				continue
			}
			if other := users[n.Address(p)]; other != "" {
				return fmt.Errorf("%s and %s would both use %s: a node takes five ports, and "+
					"a sixth for --external, so choose ports that are further apart", other, n.Name(), n.Address(p))
			}
			users[n.Address(p)] = n.Name()
		}
	}
	return c.checkExternal()
}
