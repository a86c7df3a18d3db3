package console

import (
	"context"
	"crypto/tls"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// watchClientCertificates closes the connections of browsers whose certificates are revoked. It does nothing unless the
// port asks for certificates.
func (s *Server) watchClientCertificates() {
	if s.checkRevoked == nil || s.tls().ClientAuth == tls.NoClientCert {
		return
	}
	clients := conn.NewServer(conn.Options{Logger: s.options.Log})
	security := &conn.Security{ServerTLS: s.tls, CheckRevoked: s.checkRevoked}
	s.http.ConnState = clients.WatchHTTP(strings.ToUpper(tlsName), security)
	ctx, cancel := context.WithCancel(context.Background())
	s.stopWatching = cancel
	go func() {
		ticker := time.NewTicker(renewalInterval)
		defer ticker.Stop()
		for reviewed := s.tls(); ; {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
			s.Reload()
			if config := s.tls(); config != reviewed {
				reviewed = config
				clients.ReviewCredentials()
			}
		}
	}()
}
