package doctor

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/human"
	"time"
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
		left := c.NotAfter.Sub(now)
		if left > expiryWarning || i > 0 && string(c.RawIssuer) == string(c.RawSubject) {
			continue
		}
		which, when := "its certificate", human.Count(int(left.Round(24*time.Hour).Hours()/24), "day", "days")
		if i > 0 {
			which = "the certificate of its issuer " + c.Subject.String()
		}
		if left < 24*time.Hour {
			when = "less than a day"
		}
		r.add(CertificateExpires, fmt.Sprintf("broker %d", v.broker), fmt.Sprintf("%s expires in %s, at %s", which, when, c.NotAfter.UTC().Format(time.RFC3339)),
			"Renew it; new connections fail after that time")
	}
}
