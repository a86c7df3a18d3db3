package monitor

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Certificate is the state of a listener's certificate.
type Certificate struct {
	Listener string
	Expires  time.Time // zero = the listener has no certificate
	Refused  bool      // a new certificate cannot be used, so the old one is still in use
}

// Certificates returns the metrics of certificates, and the number of TLS handshakes that have failed.
func Certificates(states func() []Certificate, failed func() int64) Source {
	return func(p *Page) {
		p.Own("gregor_tls_failed_handshakes", "TLS handshakes that clients and other nodes have not completed since the start. It grows fast with misconfigured clients, or in an attack.", float64(failed()))
		for _, c := range states() {
			listener := Label{"listener", c.Listener}
			p.Own("gregor_tls_certificate_refused", "1 if the new certificate of a listener cannot be used, so that the present one remains. The log says why.", flag(c.Refused), listener)
			if !c.Expires.IsZero() {
				p.Own("gregor_tls_certificate_expiry_timestamp_seconds", "Time at which the certificate of a listener expires, in seconds since 1970.", float64(c.Expires.Unix()), listener)
			}
		}
	}
}

// KernelTLS returns the metric that shows whether gregor.ssl.kernel.enable has an effect.
func KernelTLS(connections func() int64) Source {
	return func(p *Page) {
		p.put("gregor_tls_kernel_connections_total", "Connections whose encryption the kernel has taken over, with gregor.ssl.kernel.enable.", prometheus.CounterValue, float64(connections()), nil)
	}
}
