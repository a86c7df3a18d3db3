package main

import (
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/cmd/gregor/config"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/tlsconfig"
)

// securities maps the names of listeners to their security settings. It contains the listeners of this
// node and the listeners of other nodes to which it connects.
type securities map[string]*conn.Security

// loadSecurity reads the key stores and trust stores of all listeners.
func loadSecurity(node *config.Node, log *zap.Logger) (securities, *certificates, error) {
	protocols, _ := node.Values.ProtocolMap() // config.Load has already refused invalid values
	out, certs := securities{}, &certificates{log: log, values: node.Values, failures: map[string]string{}}
	for _, e := range slices.Concat(node.Listeners, node.ControllerListeners) {
		interBroker := e.Name == node.InterBroker
		s, err := certs.securityOf(e.Protocol, tlsconfig.Options{Name: e.Name, InterBroker: interBroker, KeyOptional: !interBroker})
		if err != nil {
			return nil, nil, err
		}
		out[e.Name] = s
	}
	for _, name := range append(slices.Clone(node.ControllerNames), node.InterBroker) {
		if out[name] != nil || name == "" {
			continue
		}
		s, err := certs.securityOf(protocols[name], tlsconfig.Options{Name: name, ClientOnly: true})
		if err != nil {
			return nil, nil, err
		}
		out[name] = s
	}
	return out, certs, nil
}

// securityOf returns the security settings of a listener. If the listener uses TLS, its certificates
// are replaced when their files change.
func (c *certificates) securityOf(protocol string, o tlsconfig.Options) (*conn.Security, error) {
	s := &conn.Security{}
	if !usesTLS(protocol) {
		return s, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	o.SASL = protocol == "SASL_SSL"
	l, err := tlsconfig.Load(c.values, o)
	if err != nil {
		return nil, err
	}
	c.listeners = append(c.listeners, l)
	s.ServerTLS, s.ClientTLS = l.Server, l.Client
	s.KernelTLS = c.values.Bool("gregor.ssl.kernel.enable")
	if !o.SASL { // with SASL, the client is identified by its login, not by its certificate
		s.Identify = l.Identify
	}
	return s, nil
}

func usesTLS(protocol string) bool { return strings.HasSuffix(protocol, "SSL") }
