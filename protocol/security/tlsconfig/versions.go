package tlsconfig

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// oldVersions are Java's names of the versions before TLS 1.2.
var oldVersions = []string{"TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello"}

// limitVersions applies ssl.enabled.protocols. gregor supports TLS 1.2 and 1.3, and ignores other versions in
// the property. If it has only older versions, both supported ones are enabled with a warning.
func limitVersions(c *tls.Config, enabled []string) (warnings []error, err error) {
	var found []uint16
	onlyOld := true
	for _, name := range enabled {
		switch strings.ToLower(name) {
		case "tlsv1.2":
			found = append(found, tls.VersionTLS12)
		case "tlsv1.3":
			found = append(found, tls.VersionTLS13)
		}
		onlyOld = onlyOld && slices.Contains(oldVersions, name)
	}
	if len(found) > 0 {
		c.MinVersion, c.MaxVersion = slices.Min(found), slices.Max(found)
		return nil, nil
	}
	c.MinVersion, c.MaxVersion = tls.VersionTLS12, tls.VersionTLS13
	if len(enabled) == 0 {
		return nil, nil
	}
	cause := "ssl.enabled.protocols: gregor supports TLSv1.2 and TLSv1.3, but not " + strings.Join(enabled, ",")
	if !onlyOld {
		return nil, fmt.Errorf("%s: add one of them", cause)
	}
	return []error{fmt.Errorf("%s: the supported versions are used instead; remove the key, and update clients that have only older versions", cause)}, nil
}
