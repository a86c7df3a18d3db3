package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// securities maps the names of listeners to their security settings. It contains the listeners of this
// node and the listeners of other nodes to which it connects.
type securities map[string]*conn.Security

func usesTLS(protocol string) bool { return strings.HasSuffix(protocol, "SSL") }

// assembleSecurity creates the logins, and combines them with the certificates of each listener.
func (n *Node) assembleSecurity(stores map[string]listenerStores, users *scramUsers) (err error) {
	// The cluster id is used as DecoySalt, because clients do not know it before they log in.
	builder := &login.Builder{Users: users, DecoySalt: n.folders.meta.ClusterID, Logger: n.log,
		NodeListeners: append([]string{n.cfg.InterBroker}, n.cfg.ControllerNames...)}
	if n.logins, err = newListenerLogins(n.cfg, builder, n.reviews.start); err != nil {
		builder.Close()
		return err
	}
	n.onAnyEnd(n.logins.close)
	n.security = securities{}
	for name, s := range stores {
		n.security[name] = n.securityOf(name, s)
	}
	return nil
}

func (n *Node) securityOf(listener string, stores listenerStores) *conn.Security {
	s := &conn.Security{LoginDone: n.loginDone}
	s.ForNodes = listener == n.cfg.InterBroker || slices.Contains(n.cfg.ControllerNames, listener)
	if l := stores.tls; l != nil {
		s.ServerTLS, s.ClientTLS, s.KernelTLS = l.Server, l.Client, stores.kernelTLS
		s.CheckRevoked = l.CheckRevoked
		if !usesSASL(stores.protocol) { // with SASL, the client is identified by its login, not by its certificate
			s.Identify = l.Identify
		}
	}
	if usesSASL(stores.protocol) {
		s.Sasl, s.Login = n.logins.server(listener), n.logins.client(listener)
	}
	return s
}

// secureAdded returns the security settings of a listener that is added while the node runs.
func (n *Node) secureAdded(e configs.Endpoint) (*conn.Security, error) {
	stores, err := n.certificates.storesOf(e.Protocol, tlsconfig.Options{Name: e.Name})
	if err != nil {
		return nil, err
	}
	s := n.securityOf(e.Name, stores)
	if usesSASL(e.Protocol) && s.Sasl == nil {
		n.certificates.forget(e.Name)
		return nil, fmt.Errorf("the SASL settings of listener %s cannot be used", e.Name)
	}
	return s, nil
}

// reloadSecurity applies the certificates and the SASL settings of a changed configuration. It is called for every key, because
// the files that the configuration names may have changed too.
func (n *Node) reloadSecurity(v *configs.Values) {
	n.certificates.configure(v)
	n.logins.reload(v)
}

// checkSecurity returns an error if the configuration v has security settings that reloadSecurity
// or secureAdded cannot use.
func (n *Node) checkSecurity(v *configs.Values) error {
	return errors.Join(n.certificates.check(v), n.logins.check(v), n.listeners.check(v), n.refuseNewlyUnenforced(v))
}

// expandPasswords replaces the placeholders in the passwords of a dynamic configuration.
func (n *Node) expandPasswords(props map[string]string) (map[string]string, error) {
	out, err := n.cfg.Providers.ExpandPasswords(props)
	if err != nil {
		n.log.Error("Cannot read a password that the dynamic configuration refers to", zap.Error(err))
	}
	return out, err
}

// securityOnly returns a node that has only its certificates and logins. The caller must close the logins.
func securityOnly(o Options) (*Node, error) {
	o = o.withDefaults()
	n := &Node{o: o, cfg: o.Config, log: o.Log.Logger, folders: &folders{}, ended: make(chan struct{})}
	_, stores, err := loadCertificates(n.cfg, o.FS, n.log)
	if err != nil {
		return nil, err
	}
	return n, n.assembleSecurity(stores, &scramUsers{Now: o.Now})
}

// CheckSecurity returns an error if a node could not start with the certificates or the SASL settings of a configuration.
// Start makes the same check, but also uses the dynamic settings that its directories store.
func CheckSecurity(cfg *config.Node) error {
	n, err := securityOnly(Options{Config: cfg, FS: vfs.NewMem()})
	if err == nil {
		n.logins.close()
	}
	return err
}
