package server

import (
	"cmp"
	"context"
	"maps"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/node"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/console"
)

// consoleCleanup limits the time for which a node's shutdown waits for the cancelled actions of its console.
const consoleCleanup = 10 * time.Second

// nodeConsole is the web console beside a node. Its zero value is a console that is off.
type nodeConsole struct {
	server   *console.Server
	listener int // the index of the advertised listener that it connects to
	log      *zap.Logger
	// development is true for a development node, which prints the address outside of its log too.
	development bool
	// optional is true if no key has asked for the console. It then never keeps the node from starting.
	optional bool
}

// newConsole checks the keys gregor.console.*. It opens no port.
func newConsole(v *configs.Values, advertised []configs.Endpoint, log *zap.Logger) (c *nodeConsole, err error) {
	c = &nodeConsole{log: log}
	c.server, c.listener, err = console.ForNode(v, advertised, log)
	return c, err
}

// newDevConsole is newConsole with a default for gregor.console.listener. The default is not among the ports after
// --listen, where a second development node may want to listen.
func newDevConsole(o devOptions, props map[string]string, advertised []configs.Endpoint, log *zap.Logger) (*nodeConsole, error) {
	key := prop.GregorConsoleListener.Name()
	_, given := props[key]
	if props = maps.Clone(props); !given {
		props[key] = "localhost:0"
		if _, port, _ := o.hostAndPort(); port == 9092 { // the caller has checked --listen
			props[key] = "localhost:9080"
		}
	}
	def, _ := configs.Lookup(configs.Broker, key)
	if _, err := def.ParseAs(key, props[key]); err != nil {
		return nil, err
	}
	v, _ := configs.Resolve(props) // the nodes check the other keys
	c, err := newConsole(v, advertised, log)
	c.development, c.optional = true, !given
	return c, c.tolerate(err)
}

// devClusterListener returns the clients' listener of a development cluster, without its address.
func devClusterListener(props map[string]string) []configs.Endpoint {
	const name = "CLIENT"
	v, _ := configs.Resolve(props) // the nodes report errors
	protocols, _ := v.ProtocolMap()
	return []configs.Endpoint{{Name: name, Protocol: cmp.Or(protocols[name], "PLAINTEXT")}}
}

// tolerate turns an optional console off after an error.
func (c *nodeConsole) tolerate(err error) error {
	if err == nil || !c.optional {
		return err
	}
	c.log.Warn("The console is off", zap.Error(err))
	c.server = nil
	return nil
}

func (c *nodeConsole) warnings() []string {
	if c.server == nil {
		return nil
	}
	return c.server.Warnings()
}

// reserve opens the port before the node starts. An optional console opens it afterwards, so that it takes none of the node's.
func (c *nodeConsole) reserve() error {
	if c.server == nil || c.optional {
		return nil
	}
	return c.server.Listen(false)
}

// start serves the console, and returns its address, or "" if it is off.
func (c *nodeConsole) start(brokers ...string) string {
	if c.server != nil && c.optional {
		_ = c.tolerate(c.server.Listen(true)) // it returns nil for an optional console
	}
	if c.server == nil {
		return ""
	}
	for _, warning := range c.warnings() {
		c.log.Warn(warning)
	}
	c.server.Start(brokers)
	c.log.Info("Console", zap.String("url", c.server.URL()), zap.Strings("brokers", brokers))
	return c.server.URL()
}

// startBeside is start for a node that has written its ports into `advertised`.
func (c *nodeConsole) startBeside(n node.Running, advertised []configs.Endpoint) string {
	if c.server == nil {
		return ""
	}
	e := advertised[c.listener]
	c.server.ConnectWith(n.Connector(e.Name))
	c.server.FollowTLS(n.TLSValues)
	return c.start(e.DialAddress())
}

func (c *nodeConsole) usesTLS() bool { return c.server != nil && c.server.UsesTLS() }

// close must be called while the node still serves, because cancelled actions clean up as its clients.
func (c *nodeConsole) close() {
	if c.server != nil {
		ctx, cancel := context.WithTimeout(context.Background(), consoleCleanup)
		defer cancel()
		c.server.Close(ctx)
	}
}

func (c *nodeConsole) reload() {
	if c.server != nil {
		c.server.Reload()
	}
}
