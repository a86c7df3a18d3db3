package tlsconfig

import (
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
)

// Fingerprint identifies a set of certificates. Nodes report it, so it must not change between releases.
func Fingerprint(certificates []*x509.Certificate) string {
	var encoded []string
	for _, c := range certificates {
		encoded = append(encoded, string(c.Raw))
	}
	slices.Sort(encoded)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(slices.Compact(encoded), ""))))
}

// Fingerprints identifies the listener's own certificates without their issuers, and those of its trust store.
func (l *Listener) Fingerprints() (own, trusted string) {
	g := l.current.Load()
	var leaves []*x509.Certificate
	for _, c := range g.server.Certificates {
		leaves = append(leaves, c.Leaf)
	}
	return Fingerprint(leaves), Fingerprint(g.anchors)
}
