package config

import "github.com/gregorbroker/gregor/protocol/configs/prop"

// ExporterListener is the name of the JMX exporter's port in listener.name.jmx_exporter.gregor.ssl.crl.location.
const ExporterListener = "JMX_EXPORTER"

// HasExporterLists reports whether revocation lists are configured for the JMX exporter's port.
func (n *Node) HasExporterLists() bool {
	return n.Values.Listener(ExporterListener).String(prop.GregorSSLCRLLocation) != ""
}
