package conn

import (
	"errors"
	"net"
	"syscall"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/fallback"
	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/protocol/security/ktls"
)

// encryptsInProcess reports whether crypto/tls encrypts the replies. It is false without TLS, and after
// the kernel has taken over the encryption.
func (c *Conn) encryptsInProcess() bool { return c.tls != nil && !c.transport.inKernel.Load() }

// tryKernelTLS passes the encryption of a connection to the kernel, if Security.KernelTLS allows it.
// It is called before a large region, so producers and idle connections never use kernel TLS. It first
// sends o.store with crypto/tls, because the key is verified with the last record. An error means that
// this write has failed.
func (o *output) tryKernelTLS(c *Conn) error {
	if c.tls == nil || c.transport.tracker == nil || len(o.store) == 0 {
		return nil
	}
	suite := c.tls.ConnectionState().CipherSuite
	if !c.transport.hold() {
		return nil
	}
	o.countBytes(c)
	failed := o.encrypt(c)
	o.reset(c)
	return errors.Join(failed, c.transport.releaseToKernel(c, suite))
}

// releaseToKernel stops the buffering that hold has started, and writes the buffered records. It then
// gives the key to the kernel. If that is impossible, the connection continues with crypto/tls.
func (t *tlsTransport) releaseToKernel(c *Conn, suite uint16) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	key, usable := t.tracker.NextKey(suite, t.held.mem)
	t.holding, t.tracker = false, nil
	if err := t.flushLocked(); err != nil || !usable {
		return err
	}
	switch err := ktls.Start(c.raw, key); {
	case err == nil:
		t.inKernel.Store(true)
		c.srv.counters.KernelTLS.Add(1)
	case isDisconnect(err), neterr.Is(err, syscall.ENOTCONN): // the client has left
	case c.srv.kernelTLSError.CompareAndSwap(nil, &err):
		c.srv.log.Warn("The kernel cannot encrypt, so records for TLS clients are copied; run `modprobe tls`, or remove gregor.ssl.kernel.enable", zap.Error(err))
	}
	return nil
}

// Fallbacks returns the features that this server was configured with, and cannot use. It has logged them.
func (s *Server) Fallbacks() []fallback.Fallback {
	err := s.kernelTLSError.Load()
	if err == nil {
		return nil
	}
	return []fallback.Fallback{{
		Effect: "the kernel cannot encrypt, so records for TLS clients are copied", Error: (*err).Error(),
		Fix: "Run `modprobe tls`, or remove gregor.ssl.kernel.enable, and restart",
	}}
}

// refuseRecord closes the connection instead of writing a record of crypto/tls, because the kernel may
// have used the record's sequence number. The record is an alert, or the answer to a client that asks
// for a new key. This client gets a new key when it connects again.
func (t *tlsTransport) refuseRecord() error {
	ktls.NotifyClose(rawOf(t.Conn))
	t.Conn.Close()
	return net.ErrClosed
}
