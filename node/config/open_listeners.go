package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// OpenListeners returns an error if other machines can connect to a listener of the node without a
// login or a client certificate. The error names these listeners and the keys to set.
func (n *Node) OpenListeners() error {
	return openListeners(n.Values, slices.Concat(n.Listeners, n.ControllerListeners))
}

func openListeners(v *configs.Values, all []configs.Endpoint) error {
	var open []string
	for _, e := range all {
		if !configs.IsLoopback(e.Host) && !authenticates(v, e) {
			open = append(open, e.String())
		}
	}
	if len(open) == 0 {
		return nil
	}
	return fmt.Errorf("other machines can connect without authentication to %s: give it SASL_SSL in listener.security.protocol.map, or SSL and ssl.client.auth=required",
		strings.Join(open, " and "))
}

// authenticates returns true if the clients of a listener must authenticate.
func authenticates(v *configs.Values, e configs.Endpoint) bool {
	return strings.HasPrefix(e.Protocol, "SASL_") || e.Protocol == "SSL" && v.Listener(e.Name).String(prop.SSLClientAuth) == "required"
}

// TrustsMachine reports whether a listener's only protection is that other machines cannot reach it.
func TrustsMachine(v *configs.Values, e configs.Endpoint) bool {
	return configs.IsLoopback(e.Host) && !authenticates(v, e)
}

// RefuseOpenListeners returns an error if gregor.require.authentication is set, and other machines can
// connect to one of the listeners in the list `all` without authentication.
func RefuseOpenListeners(v *configs.Values, all []configs.Endpoint) error {
	key := prop.GregorRequireAuthentication
	if err := openListeners(v, all); err != nil && v.Bool(key) {
		return fmt.Errorf("%s: %w", key, err)
	}
	return nil
}

// refuseAuditTopic returns an error if the audit log has a topic but no file. The file is required
// because it keeps the entries until they are sent to the topic.
func (n *Node) refuseAuditTopic() error {
	key, file := prop.GregorAuditLogTopic, prop.GregorAuditLogFile
	if n.Values.String(key) != "" && n.Values.String(file) == "" {
		return fmt.Errorf("%s: set %s too: entries are buffered in that file until they reach the topic", key, file)
	}
	return nil
}
