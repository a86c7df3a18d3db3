package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
)

var record = flag.Bool("record", false, "ask java and openssl, and write the files verdicts.txt")

const verdictsFile = "testdata/chains/verdicts.txt"

// stricterThanJava are the chains of clients that only gregor rejects. docs/reference/compatibility.md lists them.
var stricterThanJava = []string{"leaf-sha1", "ca-for-servers", "root-allows-no-ca", "root-forbids-domain",
	"root-forbids-subject-critical"}

func TestChainsAreJudgedAsByJavaAndOpenSSL(t *testing.T) {
	if *record {
		recordVerdicts(t)
	}
	verdicts := readVerdicts(verdictsFile)
	for name, change := range generatedChains {
		accepted, isRecorded := verdicts[name]
		if !isRecorded {
			t.Fatalf("%s has no verdicts: run the test with -record", name)
		}
		c := generate(change)
		g := value(loadWith(generate(func(*draft) {}), c.trusted, Options{Name: "SSL"})).current.Load()
		state := tls.ConnectionState{PeerCertificates: c.sent}
		want := strings.Contains(accepted, "java-client") && !slices.Contains(stricterThanJava, name)
		if err := g.verifyClient(state); (err == nil) != want {
			t.Errorf("%s as a client: %v, want accepted: %v", name, err, want)
		}
		want = strings.Contains(accepted, "java-server") && strings.Contains(accepted, "openssl-server")
		if err := CheckPortable(c.sent, c.trusted, time.Now()); (err == nil) != want {
			t.Errorf("%s as a server: %v, want accepted: %v", name, err, want)
		}
	}
}

func readVerdicts(file string) map[string]string {
	verdicts := map[string]string{}
	for line := range strings.Lines(string(value(os.ReadFile(file)))) {
		name, accepted, _ := strings.Cut(line, ":")
		verdicts[name] = accepted
	}
	return verdicts
}

func TestNodesRefuseTheirOwnCertificateIfJavaWould(t *testing.T) {
	c := generate(generatedChains["leaf-only-enciphers"])
	for _, o := range []Options{{Name: "SSL", InterBroker: true}, {Name: "SSL", NodeListeners: []string{"SSL"}}} {
		if _, err := loadWith(c, c.trusted, o); !errors.Is(err, ErrOwnCertificate) || !strings.Contains(err.Error(), "digitalSignature") {
			t.Errorf("%+v: %v", o, err)
		}
	}
	forClients := value(loadWith(c, c.trusted, Options{Name: "SSL"}))
	if forClients.Server().VerifyConnection(tls.ConnectionState{PeerCertificates: c.sent}) == nil {
		t.Error("a listener that nodes do not use accepts the certificate of such a client")
	}
}

func inPEM(certs ...*cert) (text string) {
	for _, c := range certs {
		text += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return text
}

// valuesOf returns the configuration of a listener that has the key of a chain, and requires certificates.
func valuesOf(own *chain, trusted []*cert, more map[string]string) *configs.Values {
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: value(x509.MarshalPKCS8PrivateKey(own.ownKey))})
	props := map[string]string{"ssl.client.auth": "required", "ssl.keystore.type": "PEM", "ssl.truststore.type": "PEM",
		"ssl.keystore.key": string(key), "ssl.keystore.certificate.chain": inPEM(own.sent...),
		"ssl.truststore.certificates": inPEM(trusted...)}
	maps.Copy(props, more)
	v, _ := configs.Resolve(props) // the errors are about keys that only a node needs
	return v
}

func loadWith(own *chain, trusted []*cert, o Options) (*Listener, error) {
	return Load(valuesOf(own, trusted, nil), o)
}

func recordVerdicts(t *testing.T) {
	dir, names := t.TempDir(), slices.Sorted(maps.Keys(generatedChains))
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	byOpenSSL := map[string]string{}
	for _, name := range names {
		c := generate(generatedChains[name])
		sent, trusted := write(name+".sent", inPEM(c.sent...)), write(name+".trusted", inPEM(c.trusted...))
		check := exec.Command("openssl", "verify", "-auth_level", "2", "-purpose", "sslserver",
			"-trusted", trusted, "-untrusted", sent, sent)
		if check.Run() == nil {
			byOpenSSL[name] = " openssl-server"
		}
	}
	byJava := value(exec.Command("java", append([]string{"testdata/chains/Verdicts.java", dir}, names...)...).Output())
	version, lines, _ := strings.Cut(string(byJava), "\n")
	text := fmt.Sprintf("# The roles in which Java %s and OpenSSL %s accept each chain.\n",
		version, strings.Fields(string(value(exec.Command("openssl", "version").Output())))[1])
	for i, accepted := range strings.Split(lines, "\n")[:len(names)] {
		text += names[i] + ":" + accepted + byOpenSSL[names[i]] + "\n"
	}
	if err := os.WriteFile(verdictsFile, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
