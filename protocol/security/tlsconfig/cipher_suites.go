package tlsconfig

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// limitCiphers applies ssl.cipher.suites after limitVersions. crypto/tls always offers its three suites for TLS 1.3.
// The property can therefore only allow all three or forbid all three. If crypto/tls has none of the suites,
// replacements are used with a warning.
func limitCiphers(c *tls.Config, names []string) (warnings []error, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	var forTLS13 bool
	c.CipherSuites, forTLS13 = supportedSuites(names)
	if !forTLS13 {
		c.MaxVersion = min(c.MaxVersion, tls.VersionTLS12)
	}
	switch {
	case len(c.CipherSuites) > 0 && c.MinVersion <= c.MaxVersion:
		return nil, nil
	case c.MaxVersion == tls.VersionTLS13:
		c.MinVersion = tls.VersionTLS13
		return nil, nil
	}
	cause := fmt.Sprintf("ssl.cipher.suites: gregor supports none of %s for the versions in ssl.enabled.protocols", strings.Join(names, ","))
	if i := slices.IndexFunc(names, func(name string) bool { return !isJavaSuite(name) }); i >= 0 {
		return nil, fmt.Errorf("%s, and %s is unknown to Java too: correct the name", cause, names[i])
	}
	forTLS12 := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.Contains(name, "_WITH_") })
	if c.MinVersion > c.MaxVersion || len(forTLS12) == 0 { // Java has no suite for these versions either
		return nil, fmt.Errorf("%s: add a suite for one of these versions, or remove one of the keys", cause)
	}
	replacements := replacementSuites(forTLS12)
	c.CipherSuites, _ = supportedSuites(replacements)
	return []error{fmt.Errorf("%s: %s are used instead; add one of them to the key", cause, strings.Join(replacements, ","))}, nil
}

// supportedSuites returns the named suites that crypto/tls has for TLS 1.2, and reports whether it has one
// of them for TLS 1.3.
func supportedSuites(names []string) (forTLS12 []uint16, forTLS13 bool) {
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if !slices.Contains(names, s.Name) {
			continue
		}
		if slices.Contains(s.SupportedVersions, tls.VersionTLS12) {
			forTLS12 = append(forTLS12, s.ID)
		} else {
			forTLS13 = true
		}
	}
	return forTLS12, forTLS13
}

// replacementSuites returns suites with ECDHE and AES-GCM that are at least as strong as the requested ones.
// They have keys of 128 bits only if a requested suite has AES-128.
func replacementSuites(requested []string) []string {
	out := []string{"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"}
	if slices.ContainsFunc(requested, func(name string) bool { return strings.Contains(name, "_AES_128_") }) {
		out = append(out, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256")
	}
	return out
}
