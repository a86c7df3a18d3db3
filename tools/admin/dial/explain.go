package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/tools/admin"
)

// ErrAccepted marks errors that occurred after the port had accepted the connection. It adds no text
// to the error.
var ErrAccepted = errors.New("")

const firewallFix = "Look for a firewall between here and the broker, or a broker that hangs"

var errControllerPort = errors.New("this is the port of a controller, which serves no clients")

// isController reports whether a port belongs to a controller. Only controllers take part in elections.
func isController(versions *kmsg.ApiVersionsResponse) bool { return admin.Serves(versions, kmsg.Vote) }

// Explain returns the reason why a connection to an address has failed with err, and a remedy. It may connect again,
// to find out what the port expects.
func Explain(ctx context.Context, d *conn.Dialer, address string, err error) (problem, fix string) {
	host, port, _ := net.SplitHostPort(address)
	var dns *net.DNSError
	var dial *net.OpError
	var slow net.Error
	var identity *login.Error
	usesTLS := d.Security != nil && d.Security.ClientTLS != nil
	if errors.As(err, &dial) && dial.Addr != nil { // the console of a node dials another address than the advertised one
		_, dialed, _ := net.SplitHostPort(dial.Addr.String())
		port = cmp.Or(dialed, port)
	}
	switch {
	case errors.As(err, &identity):
		return identity.Problem, identity.Fix
	case errors.Is(err, errHangs):
		return errHangs.Err.Error(), firewallFix
	case errors.Is(err, errControllerPort), errors.Is(err, kerr.UnsupportedVersion) && answersAsController(ctx, d, address):
		return errControllerPort.Error(), "Use the port of a broker, which is in its advertised.listeners"
	case errors.As(err, &dns):
		return fmt.Sprintf("the name %s does not resolve on this machine", cmp.Or(dns.Name, host)), "Correct the name, or add it to DNS or /etc/hosts"
	case neterr.Is(err, syscall.ECONNREFUSED):
		return fmt.Sprintf("nothing listens on port %s", port), "Start the broker, or correct the port"
	case neterr.Is(err, syscall.EHOSTUNREACH), neterr.Is(err, syscall.ENETUNREACH):
		return "there is no route to this address", "Use an address that this machine can reach"
	case errors.As(err, &dial) && dial.Op == "dial" && dial.Timeout():
		return fmt.Sprintf("there is no answer within %v", d.Timeout), firewallFix
	case usesTLS && speaksPlaintext(ctx, d, address):
		return "the client uses TLS, but the port is plaintext", "Set security.protocol=PLAINTEXT or SASL_PLAINTEXT in the client's properties"
	case !usesTLS && speaksTLS(ctx, d, address):
		return "the port expects TLS, but the client does not use it", "Set security.protocol=SSL or SASL_SSL in the client's properties, and ssl.truststore.location"
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return "the broker rejects the username or password",
			"Correct username and password in sasl.jaas.config, and create the user if it is new"
	case errors.Is(err, kerr.IllegalSaslState):
		return "the client uses SASL, but the listener does not",
			"Set security.protocol=PLAINTEXT or SSL in the client's properties"
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return cause(err), fmt.Sprintf("Check that port %s is for clients and not for other nodes, "+
			"or set sasl.mechanism to one that the broker accepts", port)
	case (errors.As(err, &slow) && slow.Timeout() || errors.Is(err, context.DeadlineExceeded)) && errors.Is(err, ErrAccepted):
		return fmt.Sprintf("the port accepts connections, but does not answer within %v", d.Timeout),
			"Correct the port if this is not a Kafka broker; otherwise read the broker's log"
	case errors.As(err, &slow) && slow.Timeout(), errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("there is no answer within %v", d.Timeout), firewallFix
	}
	if problem, fix = explainTLS(host, err); problem != "" {
		return problem, fix
	}
	if mechanisms := mechanisms(ctx, d, address); len(mechanisms) > 0 {
		return "the broker requires SASL authentication, but the client has no credentials",
			"Set security.protocol=SASL_PLAINTEXT or SASL_SSL, sasl.mechanism=" +
				strings.Join(mechanisms, " or ") + ", and sasl.jaas.config"
	}
	if errors.Is(err, conn.ErrFrameSize) || errors.As(err, new(tls.RecordHeaderError)) {
		return "a server listens there, but it is not a Kafka broker", "Correct the port"
	}
	if errors.Is(err, io.EOF) || neterr.Is(err, syscall.ECONNRESET) {
		return "the broker closes the connection", "Read the broker's log, which says why"
	}
	return cause(err), "Read the broker's log"
}

// explainTLS does the same as Explain for certificate errors. For other errors it returns "".
func explainTLS(host string, err error) (problem, fix string) {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &unknown):
		return "the client does not trust the certificate authority (CA) that signed the broker's certificate",
			"Add the CA certificate to ssl.truststore.location"
	case errors.As(err, &name):
		return fmt.Sprintf("the broker's certificate is for %s, not for %s", names(name.Certificate), host), "Connect to a name in the certificate, or add this name to it"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Sprintf("the broker's certificate is valid from %s to %s only", day(invalid.Cert.NotBefore), day(invalid.Cert.NotAfter)), "Renew the certificate, or correct this machine's clock"
	case strings.Contains(err.Error(), "tls: certificate required"), strings.Contains(err.Error(), "tls: bad certificate"), strings.Contains(err.Error(), "tls: unknown certificate authority"):
		return "the broker requires a client certificate that it accepts",
			"Set ssl.keystore.location to a certificate that the broker trusts"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return cause(err), "Replace the broker's certificate, or correct the files that this client checks it against"
	}
	return "", ""
}

func names(c *x509.Certificate) string {
	all := c.DNSNames
	for _, ip := range c.IPAddresses {
		all = append(all, ip.String())
	}
	if len(all) == 0 {
		return "no name"
	}
	return strings.Join(all, ", ")
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// cause returns the text of an error as one line, without a final period.
func cause(err error) string {
	return strings.TrimSuffix(strings.ReplaceAll(err.Error(), "\n", "; "), ".")
}

// probeTimeout limits the time of a connection that only tests which protocol a port uses.
const probeTimeout = 3 * time.Second

// prober returns a dialer on the network of d, without TLS and without a login.
func prober(d *conn.Dialer) *conn.Dialer {
	return &conn.Dialer{Timeout: probeTimeout, Connect: d.Connect}
}

// speaksPlaintext reports whether a port answers a Kafka request without TLS.
func speaksPlaintext(ctx context.Context, d *conn.Dialer, address string) bool {
	return probe(ctx, prober(d), address, kmsg.NewPtrApiVersionsRequest()) != nil
}

func answersAsController(ctx context.Context, d *conn.Dialer, address string) bool {
	versions, ok := probe(ctx, d, address, kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse)
	return ok && isController(versions)
}

// speaksTLS reports whether a port answers a TLS handshake.
func speaksTLS(ctx context.Context, d *conn.Dialer, address string) bool {
	answered, secure := false, prober(d)
	// Whether the certificate is valid does not matter, because nothing is sent after the handshake.
	secure.Security = &conn.Security{ClientTLS: func(host string) *tls.Config {
		return &tls.Config{ServerName: host, InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error { answered = true; return nil }}
	}}
	if nc, err := secure.Dial(ctx, address); err == nil {
		nc.Close()
	}
	return answered
}

// mechanisms returns the SASL mechanisms of a listener. The result is empty if the listener needs no
// login.
func mechanisms(ctx context.Context, d *conn.Dialer, address string) []string {
	without := prober(d)
	if d.Security != nil {
		if d.Security.Login != nil {
			return nil // the client already has a login
		}
		without.Security = &conn.Security{ClientTLS: d.Security.ClientTLS}
	}
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version = 1
	resp, ok := probe(ctx, without, address, req).(*kmsg.SASLHandshakeResponse)
	if !ok || resp.ErrorCode != kerr.UnsupportedSaslMechanism.Code {
		return nil
	}
	return resp.SupportedMechanisms
}

// probe returns the response to one request, and nil if there is none.
func probe(ctx context.Context, d *conn.Dialer, address string, req kmsg.Request) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	nc, err := d.Dial(ctx, address)
	if err != nil {
		return nil
	}
	defer nc.Close()
	resp, err := conn.NewExchange(nc, checkClientID).Do(ctx, req)
	if err != nil {
		return nil
	}
	return resp
}
