package tlsconfig

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// versions returns the lowest and the highest TLS version that ssl.enabled.protocols allows. gregor
// supports TLS 1.2 and 1.3, and ignores older versions in the property.
func versions(enabled []string) (lowest, highest uint16, err error) {
	var found []uint16
	for _, name := range enabled {
		switch strings.ToLower(name) {
		case "tlsv1.2":
			found = append(found, tls.VersionTLS12)
		case "tlsv1.3":
			found = append(found, tls.VersionTLS13)
		}
	}
	if len(enabled) == 0 {
		found = []uint16{tls.VersionTLS12, tls.VersionTLS13}
	}
	if len(found) == 0 {
		return 0, 0, fmt.Errorf("ssl.enabled.protocols: gregor supports TLSv1.2 and TLSv1.3, but not %s: add one of them", strings.Join(enabled, ","))
	}
	return slices.Min(found), slices.Max(found), nil
}

// limitCiphers applies ssl.cipher.suites. crypto/tls always offers its three suites for TLS 1.3. The
// property can therefore only allow all three or forbid all three.
func limitCiphers(c *tls.Config, names []string) error {
	if len(names) == 0 {
		return nil
	}
	old, current := false, false // whether the slice names contains suites for TLS 1.2, and for TLS 1.3
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if !slices.Contains(names, s.Name) {
			continue
		}
		if slices.Contains(s.SupportedVersions, tls.VersionTLS12) {
			c.CipherSuites, old = append(c.CipherSuites, s.ID), true
		} else {
			current = true
		}
	}
	if !old {
		c.MinVersion = tls.VersionTLS13
	}
	if !current {
		c.MaxVersion = min(c.MaxVersion, tls.VersionTLS12)
	}
	if c.MinVersion > c.MaxVersion {
		return fmt.Errorf("ssl.cipher.suites: gregor supports none of %s for the versions in ssl.enabled.protocols: add a suite with ECDHE and GCM, or remove the key", strings.Join(names, ","))
	}
	return nil
}
