package failure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/protocol/conn"
)

const protocolFix = "give this listener the same protocol in listener.security.protocol.map of both nodes"

// errorWithFix is an error whose text ends with its fix.
type errorWithFix struct {
	error
	fix string
}

func (e errorWithFix) Error() string { return strings.TrimSuffix(e.error.Error(), ".") + ": " + e.fix }

func (e errorWithFix) Unwrap() error { return e.error }

// WithFix adds the fix to an error between two nodes, unless none is known or the error contains it already.
func WithFix(err error) error {
	if err == nil || errors.As(err, new(errorWithFix)) || fix(err) == "" {
		return err
	}
	return errorWithFix{err, fix(err)}
}

// IsRefusal reports whether one node does not accept the other. Such an error lasts until the operator changes something.
func IsRefusal(err error) bool { return err != nil && refusalFix(err) != "" }

// IsAnswer reports whether an error shows that a process runs at the other node's address.
func IsAnswer(err error) bool {
	return IsRefusal(err) || isClosedByPeer(err) || errors.As(err, new(*kerr.Error))
}

func isClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || neterr.Is(err, syscall.ECONNRESET)
}

func fix(err error) string {
	switch {
	case IsRefusal(err):
		return refusalFix(err)
	case isClosedByPeer(err):
		return "the other node has closed the connection; if this lasts, read its log, and " + protocolFix
	}
	return ""
}

func refusalFix(err error) string {
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed), errors.Is(err, kerr.TopicAuthorizationFailed):
		return "add the user of this node to super.users on all nodes"
	case errors.Is(err, kerr.InconsistentClusterID):
		return "the nodes have different cluster ids, so correct controller.quorum.bootstrap.servers or " +
			"controller.quorum.voters, or use a directory that is formatted with the id of that cluster"
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return "correct the user and the password in this listener's sasl.jaas.config, on this node or on the other one"
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return "set sasl.mechanism.controller.protocol and sasl.mechanism.inter.broker.protocol to a mechanism " +
			"in the other node's sasl.enabled.mechanisms"
	case errors.Is(err, kerr.IllegalSaslState), errors.Is(err, conn.ErrFrameSize), errors.As(err, new(tls.RecordHeaderError)):
		return "check the port, and " + protocolFix
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "add the authority that has signed the other node's certificate to ssl.truststore.location"
	case errors.As(err, new(x509.HostnameError)):
		return "correct the address, or add its name to the other node's certificate"
	case isInvalid && invalid.Reason == x509.Expired:
		return "renew the other node's certificate, or correct this machine's clock"
	case strings.Contains(err.Error(), "remote error: tls:"): // crypto/tls does not export the type of a received alert
		return "the other node refuses this node's certificate or TLS settings, and its log says why"
	case errors.As(err, new(*conn.SecurityError)):
		return "both nodes must accept each other's certificates and logins"
	}
	return ""
}
