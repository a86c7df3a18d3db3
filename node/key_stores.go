package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// listenerStores is a listener with its certificates.
type listenerStores struct {
	protocol  string
	tls       *tlsconfig.Listener // nil without TLS
	kernelTLS bool
}

// loadCertificates reads the key stores and trust stores of all listeners. fsys has the metadata log.
func loadCertificates(cfg *config.Node, fsys vfs.FS, log *zap.Logger) (*certificates, map[string]listenerStores, error) {
	protocols, _ := cfg.Values.ProtocolMap() // config.Load has already refused invalid values
	out, certs := map[string]listenerStores{}, &certificates{log: log, values: cfg.Values, failures: map[string]string{}, wake: make(chan struct{}, 1)}
	for _, name := range []string{cfg.ControllerNames[0], cfg.InterBroker} {
		if usesTLS(protocols[name]) {
			certs.nodeListeners = append(certs.nodeListeners, name)
		}
	}
	if cfg.UsesTLS() || len(certs.nodeListeners) > 0 {
		certs.stored, certs.storedAt = storedTLSConfig(cfg, fsys)
	}
	var err error
	advertised := slices.Concat(cfg.Advertised, cfg.ControllerAdvertised)
	for _, e := range slices.Concat(cfg.Listeners, cfg.ControllerListeners) {
		interBroker := e.Name == cfg.InterBroker
		o := tlsconfig.Options{Name: e.Name, InterBroker: interBroker, KeyOptional: !interBroker}
		if i := slices.IndexFunc(advertised, func(a configs.Endpoint) bool { return a.Name == e.Name }); i >= 0 {
			o.Host = advertised[i].Host
		}
		if out[e.Name], err = certs.storesOf(e.Protocol, o); err != nil {
			return nil, nil, err
		}
	}
	for _, name := range append(slices.Clone(cfg.ControllerNames), cfg.InterBroker) {
		if _, own := out[name]; own || name == "" {
			continue
		}
		if out[name], err = certs.storesOf(protocols[name], tlsconfig.Options{Name: name, ClientOnly: true}); err != nil {
			return nil, nil, err
		}
	}
	if cfg.UsesHTTPS() {
		// As beside SASL, only ssl.client.auth with the listener's prefix asks for certificates.
		l, _, err := certs.load(tlsconfig.Options{Name: config.HTTPListener, SASL: true, NodeListeners: certs.nodeListeners})
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", prop.GregorHTTPSSLEnable, err)
		}
		certs.httpPort = l.Server
	}
	if cfg.Registry.OwnStores {
		l, _, err := certs.load(tlsconfig.Options{Name: config.RegistryListener, SASL: true, NodeListeners: certs.nodeListeners})
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", prop.GregorRegistryListener, err)
		}
		certs.registry = l
	}
	return certs, out, nil
}

// explainRelativePath says where the node has looked for a missing file.
func explainRelativePath(err error) error {
	missing, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(err, fs.ErrNotExist) || filepath.IsAbs(missing.Path) {
		return err
	}
	return fmt.Errorf("%w: a relative path begins at the working directory, unless the file sets %s", err, prop.GregorFormatClusterID)
}

// storesOf reads the stores of a listener if it uses TLS. From then on they are replaced when their files change.
func (c *certificates) storesOf(protocol string, o tlsconfig.Options) (listenerStores, error) {
	if !usesTLS(protocol) {
		return listenerStores{protocol: protocol}, nil
	}
	o.SASL, o.NodeListeners = usesSASL(protocol), c.nodeListeners
	l, v, err := c.load(o)
	if err != nil {
		return listenerStores{}, err
	}
	return listenerStores{protocol, l, v.Bool(prop.GregorSSLKernelEnable)}, nil
}

// load reads the stores of a listener. If those of the dynamic configuration cannot be used at the start, it
// uses those of server.properties, so that the node can start and accept a correction. reload() logs the error.
func (c *certificates) load(o tlsconfig.Options) (*tlsconfig.Listener, *configs.Values, error) {
	_, v := c.present()
	l, err := tlsconfig.Load(v, o)
	c.mu.Lock()
	published := c.values
	c.mu.Unlock()
	// A stored certificate that nodes reject stops the start, because the settings in the file may admit more clients.
	if err != nil && published != v && !errors.Is(err, tlsconfig.ErrOwnCertificate) {
		if older, failed := tlsconfig.Load(published, o); failed == nil {
			l, err = older, nil
		}
	}
	if err != nil {
		return nil, nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listeners = append(c.listeners, l)
	return l, v, nil
}
