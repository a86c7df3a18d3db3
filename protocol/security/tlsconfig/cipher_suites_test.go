package tlsconfig

import (
	"strings"
	"testing"
)

// With these properties, no client can connect to Apache Kafka either.
func TestVersionsAndSuitesWithoutReplacement(t *testing.T) {
	const dhe = "TLS_DHE_RSA_WITH_AES_256_GCM_SHA384"
	for props, want := range map[string]string{
		"enabled.protocols=TLSv1.0":                                                     "but not TLSv1.0: add one of them",
		"enabled.protocols=TLSv1.1,SSLv2":                                               "but not TLSv1.1,SSLv2: add one of them",
		"cipher.suites=ECDHE-RSA-AES256-GCM-SHA384":                                     "ECDHE-RSA-AES256-GCM-SHA384 is unknown to Java too",
		"cipher.suites=" + dhe + ",TLS_DHE_RSA_WITH_AES_256_CBC_SHA384":                 "TLS_DHE_RSA_WITH_AES_256_CBC_SHA384 is unknown to Java too",
		"enabled.protocols=TLSv1.3 cipher.suites=" + dhe:                                "add a suite for one of these versions",
		"enabled.protocols=TLSv1.2 cipher.suites=TLS_AES_256_GCM_SHA384":                "add a suite for one of these versions",
		"enabled.protocols=TLSv1.3 cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384": "add a suite for one of these versions",
	} {
		if _, err := load(Options{ClientOnly: true}, props); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", props, err, want)
		}
	}
}
