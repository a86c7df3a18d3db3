package variables

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

const secretsDir = "/etc/kafka/secrets"

// readStores reads the variables with which the images of Apache and Confluent name key stores, and the files with their passwords.
func (t *translation) readStores() {
	for _, v := range []struct{ name, key string }{
		{"KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"},
		{"KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"},
		{"KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"},
		{"KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"},
		{"KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"},
	} {
		value := t.take(v.name)
		if value == "" {
			continue
		}
		if !path.IsAbs(value) {
			value = path.Join(secretsDir, value)
		}
		if strings.HasSuffix(v.key, ".password") {
			value = t.unescaped(v.name, t.content(v.name, value)) // the other images put the content into a variable
		}
		t.set(v.key, value, v.name)
	}
}

// bitnamiTLS has the variables of Bitnami's image for TLS.
type bitnamiTLS struct {
	kind, password, trustStore string
	clientAuth                 map[string]string // by the name of its variable
}

const clientAuth = "KAFKA_TLS_CLIENT_AUTH"

func (t *translation) readBitnamiTLS() bitnamiTLS {
	b := bitnamiTLS{kind: strings.ToUpper(t.take("KAFKA_TLS_TYPE")), password: t.take("KAFKA_CERTIFICATE_PASSWORD"),
		trustStore: t.Variables["KAFKA_TLS_TRUSTSTORE_FILE"], clientAuth: map[string]string{}}
	t.used["KAFKA_TLS_TRUSTSTORE_FILE"] = true
	for _, name := range t.names() {
		if strings.HasPrefix(name, "KAFKA_TLS_") && strings.HasSuffix(name, "_CLIENT_AUTH") {
			b.clientAuth[name] = t.take(name)
		}
	}
	if !slices.Contains([]string{"", "JKS", "PEM"}, b.kind) {
		t.fail("KAFKA_TLS_TYPE: write JKS or PEM")
	}
	return b
}

// completeTLS configures the listeners with TLS from the files in the folder of Bitnami's image for certificates.
func (t *translation) completeTLS(b bitnamiTLS) {
	if !t.bitnami && b.kind == "" && len(b.clientAuth) == 0 {
		return
	}
	protocols, needsStores := t.protocols(), false
	for _, name := range t.usedListeners() {
		if !strings.HasSuffix(protocols[name], "SSL") {
			continue
		}
		own := listenerPrefix + strings.ToLower(name) + "."
		variable := "KAFKA_TLS_" + name + "_CLIENT_AUTH"
		switch {
		case b.clientAuth[variable] != "":
			t.fill(own+"ssl.client.auth", b.clientAuth[variable], variable)
		case b.clientAuth[clientAuth] != "":
			t.fill(own+"ssl.client.auth", b.clientAuth[clientAuth], clientAuth)
		case protocols[name] == "SSL" && !t.has("ssl.client.auth"): // Bitnami's default; without it the listener would be open
			t.fill(own+"ssl.client.auth", "required", FromDefault)
		}
		needsStores = needsStores || !slices.ContainsFunc([]string{own + "ssl.keystore.location", own + "ssl.keystore.key", "ssl.keystore.location", "ssl.keystore.key"}, t.has)
	}
	if needsStores {
		t.completeStores(b)
	}
}

func (t *translation) completeStores(b bitnamiTLS) {
	const origin, password = "KAFKA_TLS_TYPE", "KAFKA_CERTIFICATE_PASSWORD"
	kind := cmp.Or(b.kind, "JKS")
	t.fill("ssl.keystore.type", kind, origin)
	t.fill("ssl.truststore.type", kind, origin)
	t.fill("ssl.truststore.location", cmp.Or(b.trustStore, t.findCertificate("kafka.truststore."+strings.ToLower(kind))), origin)
	if b.password != "" {
		t.fill("ssl.key.password", b.password, password)
	}
	if kind == "PEM" {
		t.fill("ssl.keystore.key", t.content(origin, t.findCertificate("kafka.keystore.key")), origin)
		t.fill("ssl.keystore.certificate.chain", t.content(origin, t.findCertificate("kafka.keystore.pem")), origin)
		return
	}
	t.fill("ssl.keystore.location", t.findCertificate("kafka.keystore.jks"), origin)
	if b.password != "" {
		t.fill("ssl.keystore.password", b.password, password)
		t.fill("ssl.truststore.password", b.password, password)
	}
}

// findCertificate returns the path of a file in one of the two folders in which Bitnami's image looks.
func (t *translation) findCertificate(name string) string {
	mounted := "/bitnami/kafka/config/certs/" + name
	if _, err := t.ReadFile(mounted); err == nil {
		return mounted
	}
	return "/opt/bitnami/kafka/config/certs/" + name
}

// usedListeners returns the names of the listeners that the node opens or connects to.
func (t *translation) usedListeners() []string {
	names := []string{t.controllerName()}
	for _, l := range t.listeners(keyListeners) {
		names = append(names, l.name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
