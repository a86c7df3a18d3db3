package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
	"github.com/gregorbroker/gregor/tools/human"
)

// expiryWarning is the time before its end from which a certificate is reported.
const expiryWarning = 14 * 24 * time.Hour

// keepCertificates returns a dialer that stores the certificates that the server sends.
func keepCertificates(d *conn.Dialer, into *[]*x509.Certificate) *conn.Dialer {
	if d.Security == nil || d.Security.ClientTLS == nil {
		return d
	}
	dialer, security := *d, *d.Security
	dialer.Security = &security
	security.ClientTLS = func(host string) *tls.Config {
		c := d.Security.ClientTLS(host).Clone()
		verify := c.VerifyConnection
		c.VerifyConnection = func(s tls.ConnectionState) error {
			if *into = s.PeerCertificates; verify != nil {
				return verify(s)
			}
			return nil
		}
		return c
	}
	return &dialer
}

// certificate is a check that reports a broker's certificate, or that of an issuer, if it ends soon. The root is
// left out, because it stays trusted after its end.
func (r *Report) certificate(v *visit, now time.Time) {
	for i, c := range v.certificates {
		id := ids.NodeID(v.broker)
		if i == 0 {
			r.certificateEnd(id, true, "its certificate", c.NotAfter, now)
		} else if !tlsconfig.IsRoot(c) {
			r.certificateEnd(id, true, "the certificate of its issuer "+c.Subject.String(), c.NotAfter, now)
		}
	}
}

// certificateChains is a check of the brokers' chains with this client's trust store. It adds notes, because such a
// cluster works if all clients are Java or Go programs with this trust store.
func (e *examination) certificateChains(context.Context) {
	if e.dialer.Security == nil || len(e.dialer.Security.Trusted) == 0 {
		return
	}
	for _, v := range e.answering {
		where := atNode("broker", v.broker).name
		err := tlsconfig.CheckPortable(v.certificates, e.dialer.Security.Trusted, time.Now())
		switch _, isRejected := errors.AsType[*tlsconfig.RejectedError](err); {
		case isRejected:
			e.warn(where, oneLine(err.Error()), "Clients in Go, such as this one, accept it")
		case errors.Is(err, tlsconfig.ErrNoRoot):
			e.warn(where, "librdkafka and other OpenSSL clients refuse the certificate with this client's trust store, because "+err.Error(),
				"Add the root CA to the clients' trust store, or replace the root if it has expired")
		case err != nil:
			e.warn(where, "clients that trust only the root CA refuse the certificate, because "+err.Error(),
				"Append the intermediate certificates to the chain in the broker's key store")
		}
	}
}

// reportedCertificates is a check of the listeners that doctor does not visit. A node whose certificate has expired
// cannot be asked, but the other nodes see that certificate when they connect.
func (r nodeChecks) reportedCertificates() {
	for _, n := range r.nodes {
		var ends groups[int64]
		for _, listener := range slices.Sorted(maps.Keys(n.CertificateEnds)) {
			ends.add(n.CertificateEnds[listener], listener)
		}
		for _, end := range ends.keys {
			r.certificateEnd(n.Node, n.Broker, "its certificate for "+strings.Join(ends.names[end], ", "), time.UnixMilli(end), r.now)
		}
		for _, l := range n.Links {
			if l.ExpiredAt != 0 && l.To != ids.NoNode {
				r.certificateEnd(l.To, l.ToBroker, "its certificate for "+l.Listener, time.UnixMilli(l.ExpiredAt), r.now)
			}
		}
	}
}

// certificateEnd identifies a certificate that doctor may see several times.
type certificateEnd struct {
	node ids.NodeID
	atMs int64
}

func (r *Report) certificateEnd(node ids.NodeID, isBroker bool, which string, end, now time.Time) {
	left, key := end.Sub(now), certificateEnd{node, end.UnixMilli()}
	if left > expiryWarning || r.certificateEnds[key] {
		return
	}
	r.certificateEnds[key] = true
	when := "expires in " + human.Count(int(left.Round(24*time.Hour).Hours()/24), "day", "days")
	if left < 0 {
		when = "has expired"
	} else if left < 24*time.Hour {
		when = "expires in less than a day"
	}
	where := atNode(roleName(isBroker), node)
	r.addAt(CertificateExpires, where, fmt.Sprintf("%s %s, at %s", which, when, end.UTC().Format(time.RFC3339)),
		"Renew it; new connections fail after that time")
}
