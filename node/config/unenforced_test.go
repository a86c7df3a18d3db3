package config

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	plainEntry = "listener.name.plaintext.plain.sasl.jaas.config=" +
		"org.apache.kafka.common.security.plain.PlainLoginModule required "
	oauthEntry = "listener.name.plaintext.oauthbearer.sasl.jaas.config=" +
		"org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
	kerberosEntry = "listener.name.plaintext.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule " +
		"required "
	withClientAuth = "listener.name.plaintext.ssl.client.auth=required\n"
)

// unenforcedWith returns the lines for a node with SASL_SSL. Each line of the text is a property, or begins with its
// source: "$" for a variable, "stored:" for the dynamic configuration, or "security:" for java.security.
func unenforcedWith(t *testing.T, text string) string {
	props, stored, env, security := combined(), map[string]string{}, map[string]string{}, ""
	maps.Copy(props, map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:SASL_SSL,CONTROLLER:PLAINTEXT,INNER:PLAINTEXT",
		"listeners":                      props["listeners"] + ",INNER://:9094",
		"advertised.listeners":           "PLAINTEXT://box:9092,INNER://box:9094",
		"inter.broker.listener.name":     "INNER", "sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER,GSSAPI"})
	for line := range strings.SplitSeq(text, "\n") {
		key, value, _ := strings.Cut(line, "=")
		if name, ok := strings.CutPrefix(key, "$"); ok {
			env[name] = value
		} else if name, ok := strings.CutPrefix(key, "stored:"); ok {
			stored[name] = value
		} else if entry, ok := strings.CutPrefix(line, "security:"); ok {
			security += entry + "\n"
		} else {
			props[key] = value
		}
	}
	file := filepath.Join(t.TempDir(), "java.security")
	if err := os.WriteFile(file, []byte(security), 0o600); err != nil {
		t.Fatal(err)
	}
	env["JAVA_TOOL_OPTIONS"] = "-Djava.security.properties=" + file
	n, err := LoadIn(props, func(name string) (string, bool) { return env[name], env[name] != "" })
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return strings.Join(n.Unenforced(n.Values.Overlay(stored), stored), "\n")
}

func TestEachUnenforcedRestrictionNamesItsReplacement(t *testing.T) {
	for _, test := range [][2]string{
		{"client.quota.callback.class=io.example.Mine", "gregor quota set"},
		{"create.topic.policy.class.name=io.example.Mine", "gregor.topic.rules.*"},
		{"alter.config.policy.class.name=io.example.Mine", "gregor.topic.rules.*"},
		{"principal.builder.class=io.example.Mine", "ssl.principal.mapping.rules"},
		{"listener.name.controller.principal.builder.class=io.example.Mine", "listener.name.controller.principal"},
		{"stored:listener.name.plaintext.ssl.engine.factory.class=io.example.Mine", "gregor.ssl.crl.location"},
		{"stored:ssl.trustmanager.algorithm=Spiffe", "gregor.ssl.crl.location"},
		{"stored:listener.name.plaintext.sasl.oauthbearer.expected.audience=secret", "add it to server.properties"},
		{"stored:listener.name.plaintext.plain.sasl.server.callback.handler.class=io.example.Mine",
			"add it to server.properties"},
		{withClientAuth + "$KAFKA_OPTS=-Dcom.sun.net.ssl.checkRevocation=true", "gregor.ssl.crl.location"},
		{"$KAFKA_OPTS=-Djava.security.manager", "firewall"},
		{"$_JAVA_OPTIONS=-Djdk.tls.server.cipherSuites=TLS_AES_256_GCM_SHA384", "set ssl.cipher.suites"},
		{"security:jdk.tls.disabledAlgorithms=SSLv3, TLSv1.2", "set ssl.enabled.protocols"},
		{"security:jdk.tls.disabledAlgorithms=AES_128_CBC", "set ssl.cipher.suites"},
		{withClientAuth + "security:jdk.certpath.disabledAlgorithms=MD2, RSA keySize < 2048",
			"revoke such certificates"},
		{oauthEntry + `oauth.custom.claim.check="@.tenant == 'secret'";`, "gregor.oauthbearer.required.claims"},
		{oauthEntry + `oauth.username.claim="secret";`, "set sasl.oauthbearer.sub.claim.name"},
		{oauthEntry + `oauth.username.claim="['secret.name']";`, "without the brackets"},
		{oauthEntry + `oauth.username.claim="[secret].[name]";`, "nested claim"},
		{oauthEntry + `oauth.valid.issuer.uri="secret";`, "set sasl.oauthbearer.expected.issuer"},
		{oauthEntry + `oauth.check.audience="true";`, "set sasl.oauthbearer.expected.audience"},
		{oauthEntry + `oauth.check.audience="true" oauth.client.id="secret";` + "\nsasl.oauthbearer.expected.audience=b",
			"set sasl.oauthbearer.expected.audience"},
		{oauthEntry + `oauth.ssl.endpoint.identification.algorithm="";`, "its host name"},
		{plainEntry + `oauth.token.endpoint.uri="secret";`, "move them to OAUTHBEARER"},
		{oauthEntry + `oauth.introspection.endpoint.uri="secret";`, "connections.max.reauth.ms"},
		{oauthEntry + `oauth.ssl.truststore.password="secret";`, "set the option ssl.truststore.password"},
		{oauthEntry + `unsecuredValidatorRequiredScope="secret";`, "gregor.oauthbearer.required.claims"},
		{"$OAUTH_CUSTOM_CLAIM_CHECK=secret", "gregor.oauthbearer.required.claims"},
		{"$KAFKA_OPTS=-Doauth.username.prefix=secret", "super.users"},
		{plainEntry + `user_a="secret" allowedHosts="secret";`, "allowedHosts is not enforced"},
	} {
		got := unenforcedWith(t, test[0])
		if !strings.Contains(got, test[1]) || strings.Contains(got, "\n") || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want one line with %q", test[0], got, test[1])
		}
	}
}

func TestCommonConfigurationsHaveNothingUnenforced(t *testing.T) {
	for _, text := range []string{
		"$KAFKA_OPTS=-javaagent:/opt/jmx_prometheus.jar=7071:/opt/k.yml -Djava.net.preferIPv4Stack=true " +
			"-Djdk.tls.ephemeralDHKeySize=2048 -Djdk.tls.rejectClientInitiatedRenegotiation=true " +
			"-Djavax.net.debug=ssl " +
			"-Djava.security.manager=allow -Dcom.sun.net.ssl.checkRevocation=false -Dsun.security.krb5.debug=true",
		// These are the defaults of JDK 24.
		withClientAuth + "security:jdk.tls.disabledAlgorithms=SSLv3, TLSv1, TLSv1.1, DTLSv1.0, RC4, DES, MD5withRSA, " +
			"DH keySize < 1024, EC keySize < 224, 3DES_EDE_CBC, anon, NULL, ECDH, TLS_RSA_*, rsa_pkcs1_sha1 usage " +
			"HandshakeSignature\n" +
			"security:jdk.certpath.disabledAlgorithms=MD2, MD5, SHA1 jdkCA & usage TLSServer, RSA keySize < 1024, " +
			"DSA keySize < 1024, EC keySize < 224, SHA1 usage SignedJAR & denyAfter 2019-01-01",
		"security:jdk.certpath.disabledAlgorithms=RSA keySize < " +
			"2048\n$KAFKA_OPTS=-Dcom.sun.net.ssl.checkRevocation=true",
		"security:jdk.tls.disabledAlgorithms=TLSv1.2, AES_128_CBC\nssl.enabled.protocols=TLSv1.3",
		withClientAuth + "$KAFKA_OPTS=-Dcom.sun.net.ssl.checkRevocation=true\ngregor.ssl.crl.location=/lists.pem",
		plainEntry + `serviceName="kafka" username="a" password="b" user_a="b" debug=true;`,
		kerberosEntry + `useKeyTab=true storeKey=true useTicketCache=false doNotPrompt=true keyTab="/k" ` +
			`principal="k/h";`,
		oauthEntry + `unsecuredLoginStringClaim_sub="unused" clientId="a" clientSecret="b" ssl.protocol="TLS" ` +
			`extension_a="b";`,
		oauthEntry + `oauth.client.id="a" oauth.valid.issuer.uri="i" oauth.jwks.endpoint.uri="u" ` +
			`oauth.username.claim="name" ` +
			`oauth.check.access.token.type="false";` +
			"\nsasl.oauthbearer.expected.issuer=i\nsasl.oauthbearer.sub.claim.name=name",
		"stored:listener.name.plaintext.connections.max.reauth.ms=1000\n" +
			"stored:listener.name.gone.sasl.oauthbearer.scope=a",
		oauthEntry + `oauth.username.claim="['user.name']";` + "\nsasl.oauthbearer.sub.claim.name=user.name",
		oauthEntry + `oauth.check.audience="true" oauth.client.id="a" oauth.token.endpoint.uri="u" ` +
			`oauth.ssl.endpoint.identification.algorithm="https";` + "\nsasl.oauthbearer.expected.audience=b,a",
		"metric.reporters=io.example.Mine\nlistener.name.gone.principal.builder.class=io.example.Mine",
	} {
		if got := unenforcedWith(t, text); got != "" {
			t.Errorf("%s: %s", text, got)
		}
	}
}

func TestNoWarningAdvisesToRemoveARestriction(t *testing.T) {
	for _, key := range []string{"authorizer.class.name", "client.quota.callback.class", "principal.builder.class",
		"listener.name.a.plain.sasl.server.callback.handler.class", "ssl.engine.factory.class"} {
		if got := ClassWarning(key, "io.example.Mine"); got != "" {
			t.Error(got)
		}
	}
}
