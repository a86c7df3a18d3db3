package commands

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// listWith runs a command with a client file. `refusal` matches the error, or is empty if the command must succeed without a notice.
func listWith(t *testing.T, env []string, text, refusal string) {
	t.Helper()
	file := saveText(t, filepath.Join(t.TempDir(), "client.properties"), text)
	o := runProgram(t, nil, env, "cluster", "brokers", "--command-config", file)
	if refusal == "" {
		o.want(0, `127\.0\.0\.1`, `^$`)
		return
	}
	if o.want(1, `^$`, refusal); strings.Contains(o.stderr, "secret") || strings.Contains(o.stderr, "BEGIN") {
		t.Errorf("a secret is printed: %s", o.stderr)
	}
}

func TestClientFilesWithPasswords(t *testing.T) {
	t.Parallel()
	const password = `a+b/c= \n"'; #ü-secret`
	c := startProxied(t, rig.Options{TLS: true, Users: []rig.User{{Name: "ann", Password: password}, {Name: "KEY", Password: "api+secret/1"}}})
	trusted := []string{"SSL_CERT_FILE=" + c.CAFile()} // as for a public authority
	const hosted = `# Connection
bootstrap.servers=%s
security.protocol=SASL_SSL
%s
session.timeout.ms=45000
client.id=ccloud-client-1

# Schema registry
schema.registry.url=https://{{ SR_ENDPOINT }}
basic.auth.credentials.source=USER_INFO
basic.auth.user.info={{ SR_API_KEY }}:{{ SR_API_SECRET }}
`
	const java = "sasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=" + rig.ScramModule + "username='KEY' password='api+secret/1';\n"
	for login, refusal := range map[string]string{
		java + "client.dns.lookup=use_all_dns_ips\nacks=all":                                                     "",
		java + "sasl.mechanisms=PLAIN\nsasl.username=ann\nsasl.password=wrong-secret":                            "",
		"sasl.mechanisms=SCRAM-SHA-256\nsasl.username=KEY\nsasl.password=api+secret/1\napi.version.request=true": "",
		"sasl.mechanisms=SCRAM-SHA-256\nsasl.username=KEY\nsasl.password=wrong-secret":                           `rejects the username or password`,
		"sasl.mechanisms=SCRAM-SHA-256\nsasl.password=api+secret/1":                                              `only one of sasl.username and sasl.password`,
		"sasl.username=KEY\nsasl.password=api+secret/1":                                                          `needs sasl.mechanisms`,
	} {
		if runtime.GOOS == "darwin" { // Go asks the keychain there, and ignores SSL_CERT_FILE
			login += "\nssl.ca.location=" + c.CAFile()
		}
		listWith(t, trusted, fmt.Sprintf(hosted, c.Addr(1), login), refusal)
	}
	listWith(t, nil, "metadata.broker.list="+c.Addr(1)+"\nsecurity.protocol=sasl_ssl\nssl.ca.location="+c.CAFile()+
		"\nsasl.mechanism=SCRAM-SHA-256\nsasl.username = ann\r\nsasl.password = "+password+"\r\n", "")
}

func TestClientFilesWithCertificates(t *testing.T) {
	t.Parallel()
	ca, own := rig.NewCA(t)
	other, _ := rig.NewCA(t)
	srv := rig.StartAt(t, node.Place{TLS: own.Client()}, rig.Secured(t, own, "PEM", map[string]string{"ssl.client.auth": "required"}))
	user, dir := rig.IssueCertificate(t, ca, "ann", nil), t.TempDir()
	plainKey := &pem.Block{Type: "EC PRIVATE KEY", Bytes: mustGet(x509.MarshalECPrivateKey(user.Key))(t)}
	//lint:ignore SA1019 OpenSSL before version 3 writes such keys
	encryptedKey := mustGet(x509.EncryptPEMBlock(rand.Reader, plainKey.Type, plainKey.Bytes, []byte("key-secret"), x509.PEMCipherAES256))(t)
	replacements := []string{" ", "\n", "P12", filepath.ToSlash(mustGet(user.Properties(t.TempDir(), "PKCS12"))(t)["ssl.keystore.location"]), "DIR", dir}
	for name, block := range map[string]*pem.Block{"KEY": plainKey, "ENCRYPTED": encryptedKey, "CERT": {Type: "CERTIFICATE", Bytes: user.Cert.Raw},
		"OURS": {Type: "CERTIFICATE", Bytes: ca.Cert.Raw}, "OTHER": {Type: "CERTIFICATE", Bytes: other.Cert.Raw}} {
		text := string(pem.EncodeToMemory(block))
		replacements = append(replacements, "<"+name+">", strings.ReplaceAll(text, "\n", `\n`), name, saveText(t, filepath.Join(dir, name), text))
	}
	const identity = "ssl.certificate.location=CERT ssl.key.location=KEY "
	for _, c := range []struct{ lines, refusal string }{
		{identity + "ssl.ca.location=OURS", ""},
		{identity + "ssl.ca.location=DIR ssl.endpoint.identification.algorithm=none", ""},
		{"ssl.ca.pem=<OURS> ssl.certificate.pem=<CERT> ssl.key.pem=<KEY>", ""},
		{"ssl.ca.location=OURS ssl.certificate.location=CERT ssl.key.location=ENCRYPTED ssl.key.password=key-secret", ""},
		{"ssl.ca.location=OURS ssl.keystore.location=P12 ssl.keystore.password=" + certs.Password, ""},
		{identity + "ssl.ca.location=OTHER enable.ssl.certificate.verification=false", ""},
		{identity + "ssl.ca.location=OTHER enable.ssl.certificate.verification=true", `does not trust the certificate`},
		{identity + "ssl.ca.location=OTHER enable.ssl.certificate.verification=off", `write true or false`},
		{identity + "ssl.ca.location=probe", `does not trust the certificate`},
		{identity + "ssl.ca.location=DIR/missing", `ssl.ca.location: .*missing`},
		{identity + "ssl.ca.location=P12", `nothing in PEM format`},
		{"ssl.ca.location=OURS ssl.certificate.location=CERT", `only one of ssl.key.location and`},
		{"ssl.ca.location=OURS ssl.certificate.location=CERT ssl.key.location=ENCRYPTED", `the key is encrypted`},
		{"ssl.ca.location=OURS ssl.certificate.location=CERT ssl.key.location=<KEY>", `name it ssl.key.pem`},
	} {
		listWith(t, nil, "metadata.broker.list="+srv.Addr()+"\nsecurity.protocol=ssl\n"+strings.NewReplacer(replacements...).Replace(c.lines), c.refusal)
	}
}
