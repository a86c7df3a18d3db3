package config

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/login"
)

func unenforcedSecurityManager(v *configs.Values) []string {
	manager, isSet := v.Environment().JavaProperties()["java.security.manager"]
	if !isSet || manager == "allow" || manager == "disallow" {
		return nil
	}
	return []string{"-Djava.security.manager: Java's security policy is not enforced: " +
		"limit the hosts with a firewall and the files with the service's user, and then remove the option"}
}

// unenforcedJavaTLS finds the options of the JVM and the entries of java.security that forbid what a listener allows.
// The defaults of the JDK forbid only what gregor lacks.
func (n *Node) unenforcedJavaTLS(all *configs.Values, e configs.Endpoint) (lines []string) {
	v, system := all.Listener(e.Name), all.Environment().JavaProperties()
	clientAuth := v.String(prop.SSLClientAuth)
	if e.Protocol == "SASL_SSL" && !all.IsSet(prop.SSLClientAuth.OfListener(strings.ToLower(e.Name))) {
		clientAuth = "none" // KIP-684
	}
	checksPeers := clientAuth != "none" || e.Name == n.InterBroker || n.isController(e.Name)
	const revocation = "com.sun.net.ssl.checkRevocation"
	if checksPeers && strings.EqualFold(system[revocation], "true") && v.String(prop.GregorSSLCRLLocation) == "" {
		lines = append(lines, fmt.Sprintf("-D%s: listener %s would accept revoked certificates, because gregor "+
			"fetches no revocation lists and has no OCSP: put the lists into a file, and set %s",
			revocation, e.Name, prop.GregorSSLCRLLocation))
	}
	if system["jdk.tls.server.cipherSuites"] != "" && len(v.List(prop.SSLCipherSuites)) == 0 {
		lines = append(lines, "-Djdk.tls.server.cipherSuites is not enforced: set ssl.cipher.suites to the same list")
	}
	security := login.SecurityProperties(system)
	for _, property := range []string{"jdk.tls.disabledAlgorithms", "jdk.certpath.disabledAlgorithms"} {
		for entry := range strings.SplitSeq(security[property], ",") {
			entry = strings.Join(strings.Fields(entry), " ")
			fix := ""
			if checksPeers && forbidsAcceptedKeys(entry) {
				fix = "let the CAs revoke such certificates and issue none, and then remove the entry"
			} else if property == "jdk.tls.disabledAlgorithms" {
				fix = fixForHandshakes(v, entry)
			}
			if fix != "" {
				lines = append(lines, fmt.Sprintf("%s in java.security: %q is not enforced on listener %s: %s",
					property, entry, e.Name, fix))
			}
		}
	}
	return lines
}

var keySizeLimit = lazyregexp.New(`^(RSA|EC) keySize <(=?) ?(\d+)$`)

// forbidsAcceptedKeys reports whether an entry forbids keys that crypto/tls accepts.
func forbidsAcceptedKeys(entry string) bool {
	found := keySizeLimit.FindStringSubmatch(entry)
	if found == nil {
		return false
	}
	smallest := map[string]int{"RSA": 1024, "EC": 256}[found[1]]
	limit, _ := strconv.Atoi(found[3])
	return smallest < limit || found[2] == "=" && smallest == limit
}

// fixForHandshakes returns "" unless an entry forbids a version or a cipher suite that the listener offers.
func fixForHandshakes(v *configs.Values, entry string) string {
	versions := v.List(prop.SSLEnabledProtocols)
	isEnabled := len(versions) == 0 || slices.Contains(versions, entry)
	if isEnabled && (entry == "TLSv1.2" || entry == "TLSv1.3") {
		return "set ssl.enabled.protocols without that version"
	}
	for _, suite := range offeredSuites(v) {
		isNamed, _ := filepath.Match(entry, suite)
		isPart := entry != "" && strings.Contains("_"+suite+"_", "_"+entry+"_")
		isDigest := (entry == "SHA1" || entry == "HmacSHA1") && strings.HasSuffix(suite, "_SHA")
		if isNamed || isPart || isDigest {
			return "set ssl.cipher.suites without such suites as " + suite
		}
	}
	return ""
}

func offeredSuites(v *configs.Values) (names []string) {
	chosen, versions := v.List(prop.SSLCipherSuites), v.List(prop.SSLEnabledProtocols)
	suites := tls.CipherSuites()
	if len(chosen) > 0 {
		suites = append(suites, tls.InsecureCipherSuites()...)
	}
	hasOnlyTLS13 := slices.Contains(versions, "TLSv1.3") && !slices.Contains(versions, "TLSv1.2")
	for _, s := range suites {
		fitsVersions := !hasOnlyTLS13 || slices.Contains(s.SupportedVersions, tls.VersionTLS13)
		if fitsVersions && (len(chosen) == 0 || slices.Contains(chosen, s.Name)) {
			names = append(names, s.Name)
		}
	}
	return names
}
