package server

import (
	"maps"
	"strconv"
	"strings"

	devcluster "github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// registryPort returns the port that the registry of a development node takes if it is free.
func (o devOptions) registryPort() int {
	const usual = 8081
	if _, first, _ := o.hostAndPort(); first == 0 || first <= usual && usual <= first+2*o.nodes { // the caller has checked --listen
		return 0
	}
	return usual
}

// loadWithRegistry is config.Load with a default for gregor.registry.listener, which never keeps the node from starting.
func loadWithRegistry(o devOptions, props map[string]string) (*config.Node, error) {
	with := map[string]string{prop.GregorRegistryListener.Name(): "localhost:" + strconv.Itoa(o.registryPort())}
	if maps.Copy(with, props); len(with) > len(props) {
		if cfg, err := config.Load(with); err == nil {
			cfg.Registry.AnyPort = true
			return cfg, nil
		}
	}
	return config.Load(props)
}

// addDevRegistry gives each node of a development cluster a registry, unless its clients may need certificates.
// If the properties name an address, only node 1 gets one.
func addDevRegistry(o devOptions, c *devcluster.Options) {
	key := prop.GregorRegistryListener.Name()
	address, given := c.Properties[key]
	if !given {
		c.SchemaRegistry, c.RegistryPort = !strings.HasSuffix(devClusterListener(c.Properties)[0].Protocol, "SSL"), o.registryPort()
		return
	}
	first := map[string]string{key: address}
	maps.Copy(first, c.NodeProperties[1])
	c.NodeProperties[1] = first
	delete(c.Properties, key)
}
