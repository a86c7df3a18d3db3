package tlsconfig

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
)

type listChange func(*x509.RevocationList)

func revoking(c *cert) listChange {
	return func(l *x509.RevocationList) {
		l.RevokedCertificateEntries = []x509.RevocationListEntry{{SerialNumber: c.SerialNumber,
			RevocationTime: yesterday()}}
	}
}

func until(end time.Time) listChange { return func(l *x509.RevocationList) { l.NextUpdate = end } }

func critically(id asn1.ObjectIdentifier, content any) listChange {
	var holder cert
	extend(&holder, id, true, content)
	return func(l *x509.RevocationList) { l.ExtraExtensions = holder.ExtraExtensions }
}

func listOf(issuer *cert, key crypto.Signer, changes ...listChange) string {
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().AddDate(0, 0, -7),
		NextUpdate: time.Now().AddDate(0, 0, 7)}
	for _, change := range changes {
		change(list)
	}
	der := value(x509.CreateRevocationList(rand.Reader, list, issuer, key))
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

func valuesWithLists(t *testing.T, own *chain, lists string, more ...string) *configs.Values {
	path := filepath.Join(t.TempDir(), "lists.pem")
	if err := os.WriteFile(path, []byte(lists), 0o600); err != nil {
		t.Fatal(err)
	}
	props := map[string]string{"listener.name.ssl.gregor.ssl.crl.location": path}
	for _, key := range more {
		props[key] = "invalid"
	}
	return valuesOf(own, own.trusted, props)
}

func hasError(err error, text string) bool {
	return err == nil && text == "" || err != nil && text != "" && strings.Contains(err.Error(), text)
}

func TestEachCertificateNeedsACurrentListThatLacksIt(t *testing.T) {
	c := generate(generatedChains["leaf-list-address"])
	ofRoot := listOf(c.root, c.rootKey)
	ofCA := func(changes ...listChange) string { return listOf(c.ca, c.caKey, changes...) }
	impostor := generate(func(*draft) {})
	for name, test := range map[string]struct{ lists, want string }{
		"valid":              {ofRoot + ofCA(), ""},
		"another is revoked": {ofRoot + ofCA(revoking(c.ca)), ""},
		"revoked":            {ofRoot + ofCA(revoking(c.leaf)), "is revoked"},
		"revoked since":      {ofRoot + ofCA() + ofCA(revoking(c.leaf)), "is revoked"},
		"CA is revoked": {listOf(c.root, c.rootKey, revoking(c.ca)) + ofCA(),
			"Issuing CA,O=Example with the serial"},
		"no list of the CA":       {ofRoot, "list of CN=Issuing CA,O=Example is missing"},
		"none of the root":        {ofCA(), "list of CN=Root CA,O=Example is missing"},
		"other signature":         {ofRoot + listOf(impostor.ca, impostor.caKey), "unknown key"},
		"expired":                 {ofRoot + ofCA(until(yesterday())), "has expired"},
		"expired and new":         {ofRoot + ofCA() + ofCA(until(yesterday())), ""},
		"from the future":         {ofRoot + ofCA(issuedIn(time.Hour)), "is not valid yet"},
		"current and future":      {ofRoot + ofCA() + ofCA(issuedIn(time.Hour)), ""},
		"unknown key of the root": {listOf(impostor.root, impostor.rootKey) + ofCA(), "unknown key"},
	} {
		l := value(Load(valuesWithLists(t, c, test.lists), Options{Name: "SSL"}))
		for role, config := range map[string]*tls.Config{"client": l.Server(), "server": l.Client("app.example.com")} {
			err := config.VerifyConnection(tls.ConnectionState{PeerCertificates: c.sent})
			if !hasError(err, test.want) {
				t.Errorf("%s, as a %s: %v, want %q", name, role, err, test.want)
			}
		}
		if isDue := !l.RevocationsDue(time.Now()).IsZero(); isDue != (name == "expired") {
			t.Errorf("%s: a list is due: %v", name, isDue)
		}
		warns := slices.Contains([]string{"expired", "from the future", "unknown key of the root"}, name)
		if got := strings.Join(l.RevocationWarnings(time.Now()), ""); warns != (got != "") {
			t.Errorf("%s: warnings: %q", name, got)
		}
	}
}

func TestReloadOfRevocationLists(t *testing.T) {
	c := generate(func(*draft) {})
	ofRoot, valid := listOf(c.root, c.rootKey), listOf(c.ca, c.caKey)
	l := value(Load(valuesWithLists(t, c, ofRoot+valid), Options{Name: "SSL", InterBroker: true}))
	// The list revokes the node's own certificate, and the stores cannot be used.
	revoked := valuesWithLists(t, c, ofRoot+listOf(c.ca, c.caKey, revoking(c.leaf)), "ssl.keystore.key")
	changed, err := l.Reload(revoked)
	warnings := strings.Join(l.RevocationWarnings(time.Now()), "")
	if !changed || err == nil || !strings.Contains(warnings, "nodes cannot connect") {
		t.Errorf("changed: %v, %v, %q", changed, err, warnings)
	}
	delta := listOf(c.ca, c.caKey, critically(asn1.ObjectIdentifier{2, 5, 29, 27}, 1))
	for _, invalid := range []string{"", "text", ofRoot + valid[:len(valid)/2], ofRoot + delta, inPEM(c.root)} {
		v := valuesWithLists(t, c, invalid)
		if changed, err := l.Reload(v); changed || !hasError(err, "gregor.ssl.crl.location") || l.Check(v) == nil {
			t.Errorf("%q: changed: %v, %v", invalid, changed, err)
		}
	}
	if err := l.Server().VerifyConnection(tls.ConnectionState{PeerCertificates: c.sent}); !hasError(err, "is revoked") {
		t.Errorf("after the invalid files: %v", err)
	}
}

func TestListenersShareTheSerialNumbersOfALargeList(t *testing.T) {
	c, count := generate(usualChain), 20_000
	serial := func(i int) *big.Int { return big.NewInt(int64(i) * 7919 % int64(count) * 2) } // even, and unsorted
	lists := listOf(c.ca, c.caKey, func(l *x509.RevocationList) {
		for i := range count {
			l.RevokedCertificateEntries = append(l.RevokedCertificateEntries,
				x509.RevocationListEntry{SerialNumber: serial(i), RevocationTime: l.ThisUpdate})
		}
	})
	v := valuesWithLists(t, c, lists)
	first := value(Load(v, Options{Name: "SSL"}))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	second := value(Load(v, Options{Name: "SSL"}))
	runtime.ReadMemStats(&after)
	r := first.current.Load().revocations
	if allocated := int(after.TotalAlloc - before.TotalAlloc); second.current.Load().revocations != r || allocated > len(lists)/2 {
		t.Errorf("the second listener has allocated %d bytes for a file of %d", allocated, len(lists))
	}
	for i := range 2 * count {
		if got := r.lists[0].entries.revokes(big.NewInt(int64(i)), time.Now()); got != (i%2 == 0) {
			t.Fatalf("serial %d is revoked: %v", i, got)
		}
	}
}

func TestRevocationListsAsPeopleSaveThem(t *testing.T) {
	c := generate(func(*draft) {})
	first, second := listOf(c.root, c.rootKey), listOf(c.ca, c.caKey, revoking(c.leaf))
	inDER := func(list string) string { return string(pemBlocks(list, "CRL")[0].Bytes) }
	inUTF16 := "\xff\xfe" + strings.Join(strings.Split(first+second, ""), "\x00") + "\x00"
	for name, test := range map[string]struct{ file, want string }{
		"CRLF":               {strings.ReplaceAll(first+second, "\n", "\r\n"), "is revoked"},
		"byte order marks":   {"\ufeff" + strings.TrimSpace(first) + "\ufeff" + second, "is revoked"},
		"UTF-16":             {inUTF16, "is revoked"},
		"text":               {"0 days old\n" + first + "Issuer: CA\n" + second + "end", "is revoked"},
		"no line ends":       {strings.TrimSpace(first) + strings.TrimSpace(second), "is revoked"},
		"with a certificate": {inPEM(c.root) + first + second, "is revoked"},
		"DER":                {inDER(first) + inDER(second) + "\n", "is revoked"},
		"DER, then PEM":      {inDER(first) + second, "incomplete"},
		"PEM, then DER":      {first + inDER(second), "incomplete"},
		"half of DER":        {inDER(first) + inDER(second)[:50], "incomplete"},
		"half of a header":   {first + second[:8], "incomplete"},
		"no header":          {first + second[30:], "incomplete"},
		"empty":              {"", "has no revocation list"},
		"web page":           {"<html>404</html>", "has no revocation list"},
	} {
		r, err := parseRevocations([]byte(test.file))
		if err == nil {
			err = r.check([]*cert{c.leaf, c.ca, c.root}, nil, time.Now())
		}
		if !hasError(err, test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

// openssl ca -gencrl has written this list.
func TestRevocationListOfVersion1(t *testing.T) {
	block, _ := pem.Decode(value(os.ReadFile("testdata/revocation/ca.pem")))
	list := value(parseRevocations(value(os.ReadFile("testdata/revocation/version1.der")))).lists[0]
	if !list.isSignedBy(value(x509.ParseCertificate(block.Bytes))) || !list.entries.revokes(big.NewInt(7), list.NextUpdate) {
		t.Errorf("the list has no valid signature, or lacks serial 7: %v", list.entries)
	}
}

func FuzzParseRevocations(f *testing.F) {
	c := generate(func(*draft) {})
	f.Add([]byte(listOf(c.ca, c.caKey, revoking(c.leaf), critically(oidIssuingPoint, issuingPoint{OnlyUsers: true}))))
	f.Add(value(os.ReadFile("testdata/revocation/version1.der")))
	f.Fuzz(func(_ *testing.T, content []byte) {
		if r, err := parseRevocations(content); err == nil {
			_ = r.check([]*cert{c.leaf, c.ca, c.root}, nil, time.Now())
		}
	})
}
