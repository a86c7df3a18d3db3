package tlsconfig

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// load reads a listener whose properties are given as key=value, separated by spaces. A location is a file in
// testdata/stores, which Java 17, OpenSSL 3, BouncyCastle or NSS has written.
func load(o Options, text string) (*Listener, error) {
	props := map[string]string{}
	for property := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(property, "=")
		if strings.HasSuffix(key, "location") {
			value = "testdata/stores/" + value
		}
		props["ssl."+key] = value
	}
	v, _ := configs.Resolve(props)
	return Load(v, o)
}

// summary lists the common names in the chain of each key, the trusted subjects, and the warnings.
func summary(l *Listener, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	g := l.current.Load()
	var names []string
	for _, key := range g.server.Certificates {
		chain, _ := parseCertificates(key.Certificate)
		for _, c := range chain {
			names = append(names, c.Subject.CommonName)
		}
	}
	if g.trust != nil {
		var trusted []string
		//lint:ignore SA1019 Subjects is deprecated only for the pool of the system
		for _, der := range g.trust.Subjects() {
			name, _ := distinguishedName(der)
			trusted = append(trusted, name)
		}
		slices.Sort(trusted)
		names = append(append(names, "trusts"), trusted...)
	}
	return strings.Join(append(names, l.Warnings()...), " ") + "."
}

// Apache Kafka 4.3.1 starts with each of these stores, if the passwords are right.
func TestStoresThatKafkaReads(t *testing.T) {
	const keys, trust = "keystore.password=secret keystore.location=", "truststore.password=secret truststore.location="
	const prefix = "TLS of listener L: "
	for props, want := range map[string]string{
		keys + "key_and_ca.p12":                                               "ec ca.",
		keys + "two_keys.p12":                                                 "rsa ca ec ca.",
		keys + "key_password.p12 key.password=another":                        "ec ca.",
		keys + "secret_key.p12":                                               "ec ca.",
		keys + "rc2_40.p12":                                                   "ec ca.",
		keys + "rc2_128_sha512.p12":                                           "ec ca.",
		keys + "rc4.p12":                                                      "ec ca.",
		keys + "ber_of_bouncycastle.p12":                                      "ec ca.",
		keys + "ber_of_nss.p12":                                               "ec ca.",
		keys + "secret_keys.jceks":                                            "ec ca.",
		keys + "rc4.p12 key.password=wrong":                                   "error: " + prefix + "key store testdata/stores/rc4.p12: private key (ssl.key.password): the password is wrong",
		keys + "no_checksum.p12":                                              "ec ca.",
		keys + "empty_password.p12 keystore.password=":                        "ec ca.",
		keys + "dsa_and_rsa.jks":                                              "rsa ca " + prefix + "key store testdata/stores/dsa_and_rsa.jks: a private key cannot be used",
		keys + "dsa.p12":                                                      "error: " + prefix + "key store testdata/stores/dsa.p12: a private key cannot be used",
		keys + "key_and_ca.jceks key.password=another":                        "ec ca.",
		keys + "key_and_ca.jceks keystore.password=wrong":                     "error: " + prefix + "key store testdata/stores/key_and_ca.jceks: the password is wrong",
		keys + "key_password.p12":                                             "error: " + prefix + "key store testdata/stores/key_password.p12: private key (ssl.key.password): the password is wrong",
		keys + "key_and_ca.p12 keystore.password=":                            "error: " + prefix + "key store testdata/stores/key_and_ca.p12: the password is wrong",
		"keystore.type=PEM keystore.location=md5_des.pem key.password=secret": "ec.",
		"keystore.type=PEM keystore.location=negative_serial.pem":             "neg ca.",

		trust + "key_and_ca.p12":                                 "trusts CN=ca CN=ec.",
		trust + "key_and_ca.jceks":                               "trusts CN=ca CN=ec.",
		trust + "secret_keys.jceks":                              "trusts CN=ca CN=ec.",
		trust + "ber_of_bouncycastle.p12":                        "trusts CN=ca CN=ec.",
		trust + "two_keys.p12":                                   "trusts CN=ec CN=rsa.", // not the issuer of the keys
		trust + "ca_of_openssl.p12":                              "trusts " + prefix + "trust store testdata/stores/ca_of_openssl.p12 has no trusted certificate",
		trust + "empty.p12":                                      "trusts " + prefix + "trust store testdata/stores/empty.p12 has no trusted certificate",
		trust + "empty.jks":                                      "trusts " + prefix + "trust store testdata/stores/empty.jks has no trusted certificate",
		trust + "brainpool_and_ca.jks":                           "trusts CN=ca " + prefix + "trust store testdata/stores/brainpool_and_ca.jks: certificate 1 of 2",
		"truststore.location=ca_not_encrypted.p12":               "trusts CN=ca.",
		"truststore.location=ca.p12":                             "trusts " + prefix + "trust store testdata/stores/ca.p12 has no trusted certificate",
		trust + "ca_not_encrypted.p12 truststore.password=wrong": "error: " + prefix + "trust store testdata/stores/ca_not_encrypted.p12: the password is wrong",
	} {
		if got := summary(load(Options{Name: "L", ClientOnly: true}, props)); !strings.HasPrefix(got, want) {
			t.Errorf("%s:\ngot  %s\nwant %s", props, got, want)
		}
	}
}

// go-pkcs12 writes the checksum of RFC 9579, like Java 26.
func TestStoreWithPBMAC1(t *testing.T) {
	store, err := pkcs12.Modern2026.WithIterations(1).EncodeTrustStore([]*x509.Certificate{{Raw: []byte("certificate")}}, "secret")
	if err != nil {
		t.Fatal(err)
	}
	if trusted, err := javaTrusted(store, "secret"); err != nil || len(trusted) != 1 {
		t.Error(trusted, err)
	}
	store[len(store)/2] ^= 1
	if _, err := javaTrusted(store, "secret"); err == nil {
		t.Error("a changed store was accepted")
	}
}

func TestListenerWithoutKey(t *testing.T) {
	if got := summary(load(Options{KeyOptional: true}, "")); !strings.Contains(got, "no client can connect: ssl.keystore.location is not set") {
		t.Error(got)
	}
	l, err := load(Options{KeyOptional: true}, "keystore.password=secret keystore.location=key_and_ca.p12")
	if err != nil {
		t.Fatal(err)
	}
	v, _ := configs.Resolve(map[string]string{"ssl.allow.dn.changes": "true", "ssl.allow.san.changes": "true"})
	if _, err := l.Reload(v); err == nil {
		t.Error("a running listener has lost its key")
	}
}

// Kafka parses the rules only for listeners that use them.
func TestMappingRulesOfAListenerWithSASL(t *testing.T) {
	if _, err := load(Options{SASL: true, ClientOnly: true}, "principal.mapping.rules=RULE:[1:$1]"); err != nil {
		t.Error(err)
	}
}

func TestTrustStoreOfJavaOptions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trust.p12")
	t.Setenv("KAFKA_OPTS", "-Djavax.net.ssl.trustStore="+file+" -Djavax.net.ssl.trustStorePassword=secret")
	if got := summary(load(Options{ClientOnly: true}, "")); !strings.Contains(got, "the system's certificates are trusted instead") {
		t.Error(got)
	}
	store, err := os.ReadFile("testdata/stores/ca.p12")
	if err == nil {
		err = os.WriteFile(file, store, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	l, err := load(Options{ClientOnly: true}, "")
	if got := summary(l, err); got != "trusts CN=ca." {
		t.Fatal(got)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	v, _ := configs.Resolve(nil)
	if _, err := l.Reload(v); err == nil {
		t.Error("a running listener has begun to trust the system's certificates")
	}
}

// A damaged key store or trust store causes an error, not a panic.
func FuzzStores(f *testing.F) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		f.Fatal(err)
	}
	cert, err := x509.ParseCertificate(raw)
	if err != nil {
		f.Fatal(err)
	}
	store, err := pkcs12.Modern.WithIterations(1).Encode(key, cert, nil, "secret")
	if err != nil {
		f.Fatal(err)
	}
	if keys, _, err := javaKeys(store, "secret", "secret"); err != nil || len(keys) != 1 {
		f.Fatal(keys, err)
	}
	f.Add(store)
	for _, name := range []string{"rc4.p12", "ber_of_bouncycastle.p12", "secret_keys.jceks"} {
		store, err := os.ReadFile("testdata/stores/" + name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(store)
	}
	f.Add([]byte("\xce\xce\xce\xce\x00\x00\x00\x02\x00\x00\x00\x01\x00\x00\x00\x01\x00\x01a"))
	f.Add([]byte("\xfe\xed\xfe\xed\x00\x00\x00\x02\x00\x00\x00\x01\x00\x00\x00\x01\x00\x01a"))
	f.Fuzz(func(_ *testing.T, store []byte) {
		_, _, _ = javaKeys(store, "secret", "secret")
		_, _ = javaTrusted(store, "secret")
		_, _ = javaTrusted(store, "") // without the checksum, which would refuse every changed store
	})
}

func TestRunningListenerKeepsItsTrustedCertificates(t *testing.T) {
	l, err := load(Options{ClientOnly: true}, "truststore.password=secret truststore.location=ca.p12")
	if err != nil {
		t.Fatal(err)
	}
	v, _ := configs.Resolve(map[string]string{"ssl.truststore.password": "secret", "ssl.truststore.location": "testdata/stores/ca_of_openssl.p12"})
	if _, err := l.Reload(v); err == nil || summary(l, nil) != "trusts CN=ca." {
		t.Errorf("%v: the listener %s", err, summary(l, nil))
	}
}

func TestTrustStoreThatIsNoFile(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "-Djavax.net.ssl.trustStore=NONE")
	if got := summary(load(Options{ClientOnly: true}, "")); !strings.HasPrefix(got, "trusts TLS of listener : -Djavax.net.ssl.trustStore=NONE: no certificate is trusted") {
		t.Error(got)
	}
}

// The store has one private key, whose chain claims to have 2^32-1 certificates.
func TestJKSWithHugeCount(t *testing.T) {
	store := "\xfe\xed\xfe\xed\x00\x00\x00\x02\x00\x00\x00\x01" + "\x00\x00\x00\x01\x00\x01a12345678\x00\x00\x00\x01k\xff\xff\xff\xff"
	if _, _, err := javaKeys([]byte(store), "secret", "secret"); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Error(err)
	}
}

// Java writes a reference instead of the second algorithm name if both names are the same object.
func TestSecretKeyWithReference(t *testing.T) {
	const name = "t\x00\x16PBEWithMD5AndTripleDES"
	store, err := os.ReadFile("testdata/stores/secret_keys.jceks")
	if err != nil || !strings.Contains(string(store), name+name) {
		t.Fatal("the store has no secret key", err)
	}
	changed := strings.ReplaceAll(string(store), name+name, name+"q\x00\x7e\x00\x08")
	if entries, err := readJCEKS([]byte(changed)); err != nil || len(entries) != 2 {
		t.Error(len(entries), err)
	}
	if _, err := readJCEKS([]byte(strings.ReplaceAll(changed, "SealedObject", "AnotherClass"))); err == nil {
		t.Error("an object of another class was accepted")
	}
}
