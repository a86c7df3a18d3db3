package setup

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

var hosts = strings.Fields

// site is the folder of a cluster.
type site struct {
	*testing.T
	dir string
}

func newSite(t *testing.T) site { return site{t, filepath.Join(t.TempDir(), "prod")} }

func (s site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s site) plan(r Request) (*Plan, error) {
	r.Folder = s.dir
	r.Now = time.Now()
	return NewPlan(r)
}

func (s site) run(r Request) *Plan {
	s.Helper()
	p, err := s.plan(r)
	s.must(err)
	s.must(p.Write())
	return p
}

func (s site) refuses(r Request, want string) {
	s.Helper()
	if _, err := s.plan(r); err == nil || !strings.Contains(err.Error(), want) {
		s.Errorf("%+v: got error %v, want %q", r, err, want)
	}
}

func (s site) files() map[string]string {
	all := map[string]string{}
	s.must(fs.WalkDir(os.DirFS(s.dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(s.dir, name))
		all[name] = string(text)
		return err
	}))
	return all
}

func (s site) write(name, text string) { s.must(replaceFile(filepath.Join(s.dir, name), text)) }

func (s site) edit(name string, oldNew ...string) {
	s.write(name, strings.NewReplacer(oldNew...).Replace(s.files()[name]))
}

func (s site) wantValue(node, key, want string) {
	s.Helper()
	props, err := properties.ReadNodeFile(filepath.Join(s.dir, node, NodeFile))
	s.must(err)
	if props[key] != want {
		s.Errorf("%s has %s=%s, want %s", node, key, props[key], want)
	}
}

func TestOnlyTheOwnerCanReadTheFiles(t *testing.T) {
	s := newSite(t)
	s.run(Request{Combined: hosts("a b c"), Clients: hosts("app")})
	files := s.files()
	for name, text := range files {
		for _, path := range []string{name, filepath.Dir(name)} {
			info, err := os.Stat(filepath.Join(s.dir, path))
			s.must(err)
			if info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows" {
				t.Errorf("%s has the mode %v, want no access for others", path, info.Mode())
			}
		}
		isAdmins := name == ClusterFile || strings.HasPrefix(name, "admin/")
		if !isAdmins && strings.Contains(text, strings.TrimSpace(files["admin/password"])) {
			t.Errorf("%s contains the administrator's password", name)
		}
		if name != AuthorityKeyFile && strings.Contains(text, files[AuthorityKeyFile]) {
			t.Errorf("%s contains the authority's key", name)
		}
	}
}

func TestEveryNodeOfALargeClusterHasAValidFileAndItsOwnID(t *testing.T) {
	s := newSite(t)
	r := Request{Controllers: hosts("C1.example.com 10.0.0.2 fd00::3"), Racks: map[string]string{}, DataDirs: []string{"/mnt/ä 1", `/mnt/b\2`}}
	for i := range 110 {
		r.Brokers = append(r.Brokers, fmt.Sprint("b", i))
		r.Racks[r.Brokers[i]] = fmt.Sprint("zone-", i%3)
	}
	ids := map[string]bool{}
	for _, n := range s.run(r).Cluster.Nodes {
		props, err := properties.ReadNodeFile(filepath.Join(s.dir, n.Folder(), NodeFile))
		s.must(err)
		values, err := configs.Resolve(props)
		s.must(err)
		if errs := values.Validate(); len(errs) > 0 || ids[props["node.id"]] {
			t.Errorf("%s with the id %s: %v; want a valid file and a new id", n.Name(), props["node.id"], errs)
		}
		ids[props["node.id"]] = true
	}
	s.wantValue("b4", "broker.rack", "zone-1")
	s.wantValue("b4", "log.dirs", `/mnt/ä 1,/mnt/b\2`)
	s.wantValue("b4", "ssl.keystore.location", filepath.Join(s.dir, "b4", "node.pem"))
	s.wantValue("fd00__3", bootstrapKey, "c1.example.com:9093,10.0.0.2:9093,[fd00::3]:9093")
}

func TestASecondRunKeepsEdits(t *testing.T) {
	s := newSite(t)
	r := Request{Controllers: hosts("c1 c2 c3"), Brokers: hosts("b1 b2 b3"), Clients: hosts("app")}
	s.run(r)
	s.edit("b1/server.properties", "\n", "\r\n", "# Node", "\ufeff# Node", "log.dirs=data", "log.dirs=/mnt/a\r\nnum.partitions=6",
		"gregor.failure.timeout.ms", "#", "CLIENTS://b1:", "CLIENTS://outside:")
	s.edit("b2/server.properties", "c3:9093", "c3:9093,mine:9093")
	s.edit(ClusterFile, "\n", " \r\n")
	edited := s.files()
	if p := s.run(r); len(p.Changes) > 0 || !maps.Equal(s.files(), edited) {
		t.Fatalf("the same request changes %v, want nothing", changedKeys(edited, s.files()))
	}

	p := s.run(Request{Controllers: hosts("c4"), Brokers: hosts("b4")})
	want := strings.Replace(edited["b1/server.properties"], "c3:9093", "c3:9093,c4:9093", 1)
	if got := s.files()["b1/server.properties"]; got != want {
		t.Errorf("want only the new controller's address in the edited file, got:\n%s", got)
	}
	s.wantValue("b2", bootstrapKey, "c1:9093,c2:9093,c3:9093,mine:9093")
	if !strings.Contains(fmt.Sprint(p.Warnings), "b2/server.properties keeps its edited "+bootstrapKey) {
		t.Errorf("want a warning about the edited line, got %q", p.Warnings)
	}
	for key, want := range map[string]string{"node.id": "4", "log.dirs": "/mnt/a", "num.partitions": "6", "gregor.failure.timeout.ms": "",
		"advertised.listeners": "CLIENTS://b4:9092,BROKERS://b4:9094", "gregor.format.cluster.id": p.Cluster.ID} {
		s.wantValue("b4", key, want)
	}
}

func TestIDsAreNotUsedAgain(t *testing.T) {
	s := newSite(t)
	s.run(Request{Combined: hosts("a b c"), Brokers: hosts("d")})
	s.must(os.RemoveAll(filepath.Join(s.dir, "d")))
	s.run(Request{Brokers: hosts("e")})
	s.wantValue("e", "node.id", "5")
	s.edit(ClusterFile, "nodes=1,2,3,4,5", "nodes=1,2,3,4")
	s.run(Request{Controllers: hosts("f")})
	s.run(Request{Brokers: hosts("d g")})
	s.wantValue("d", "node.id", "4")
	s.wantValue("g", "node.id", "6")
	s.refuses(Request{Brokers: hosts("e")}, "belongs to node 5")
}

func TestAnInterruptedRunCanBeRepeated(t *testing.T) {
	r := Request{Combined: hosts("a"), Clients: hosts("app")}
	whole := len(newSite(t).run(r).Changes)
	for written := range whole {
		s := newSite(t)
		p, err := s.plan(r)
		s.must(err)
		p.Changes = p.Changes[:written]
		s.must(p.Write())
		s.run(r)
		if got := len(s.files()); got != whole {
			t.Errorf("after %d files and a second run there are %d, want %d", written, got, whole)
		}
		s.run(Request{Renew: true}) // the key, the authority and the certificate fit together
	}
}

func TestRenewalNeedsTheKeyOfTheAuthority(t *testing.T) {
	s, other := newSite(t), newSite(t)
	s.run(Request{Combined: hosts("a b")})
	other.run(Request{Combined: hosts("a")})
	safe := filepath.Join(t.TempDir(), "key")
	s.must(os.Rename(filepath.Join(s.dir, AuthorityKeyFile), safe))
	s.run(Request{Clients: hosts("app")})
	s.refuses(Request{Renew: true}, "--ca-key")
	s.refuses(Request{Brokers: hosts("c")}, "--ca-key")
	s.refuses(Request{Renew: true, AuthorityKey: filepath.Join(other.dir, AuthorityKeyFile)}, "is not the key")
	before := s.files()
	s.run(Request{Renew: true, AuthorityKey: safe})
	if got := changedKeys(before, s.files()); !slices.Equal(got, hosts("a/node.pem b/node.pem")) {
		t.Errorf("the renewal has changed %v, want only the nodes' certificates", got)
	}
	s.write("a/node.pem", other.files()["a/node.pem"])
	s.refuses(Request{Renew: true, AuthorityKey: safe}, "is not from this authority")
	s.must(os.Remove(filepath.Join(s.dir, AuthorityFile)))
	s.refuses(Request{}, "copy it back")
}

func TestTheOperatorsCertificates(t *testing.T) {
	s, own := newSite(t), newSite(t)
	issue := s.issue
	save := func(store *keyStore, issuers ...*x509.Certificate) {
		der, err := x509.MarshalECPrivateKey(store.key.(*ecdsa.PrivateKey))
		s.must(err)
		own.write("a.key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
		own.write("a.crt", "\ufeff"+strings.ReplaceAll(encodeCertificates(slices.Concat(issuers, store.chain)), "\n", "\r\n"))
	}
	root := issue(nil, "root-ca", 3*time.Hour)
	middle := issue(root, "middle-ca", time.Hour)
	r := Request{Combined: hosts("a"), Certificates: own.dir}
	s.refuses(r, "no file ca.pem")
	own.write("ca.crt", encodeCertificates(root.chain))
	s.refuses(r, "no file a.pem")
	save(issue(root, "b", time.Hour))
	s.refuses(r, "not a")
	save(issue(root, "a", -time.Hour))
	s.refuses(r, "expired")
	leaf := issue(middle, "a", 2*time.Hour)
	save(leaf)
	s.refuses(r, "intermediate")
	save(&keyStore{root.key, leaf.chain})
	s.refuses(r, "private key of that certificate")

	save(leaf, root.chain[0], middle.chain[0])
	p := s.run(r)
	want, err := keyStore{leaf.key, slices.Concat(leaf.chain, middle.chain)}.text()
	s.must(err)
	if s.files()["a/node.pem"] != want || !p.Expiry.Equal(middle.chain[0].NotAfter) {
		t.Errorf("want the key, the leaf and its issuer, until the issuer's end; got until %v:\n%s", p.Expiry, s.files()["a/node.pem"])
	}
}

func TestMistakesAreRefused(t *testing.T) {
	s := newSite(t)
	for want, r := range map[string]Request{
		"name the nodes":         {Brokers: hosts("a")},
		"named twice":            {Combined: hosts("a A")},
		"both roles in --nodes":  {Controllers: hosts("a"), Brokers: hosts("a")},
		`"../a" is not a host`:   {Combined: hosts("../a")},
		`"a_1" is not a host`:    {Combined: hosts("a_1")},
		`"10.0.0" is not a host`: {Combined: hosts("10.0.0")},
		"others can connect":     {Combined: hosts("0.0.0.0")},
		"for itself":             {Combined: hosts("admin")},
		"port from 1":            {Combined: hosts("a:65535")},
		"would both use":         {Combined: hosts("a:9092 a:9093")},
		"loopback":               {Combined: hosts("localhost b")},
		"all brokers a rack":     {Combined: hosts("a b"), Racks: map[string]string{"a": "x"}},
		"a node of the cluster":  {Combined: hosts("a"), Racks: map[string]string{"b": "x"}},
		"write a name":           {Combined: hosts("a"), Clients: hosts("../x")},
		"super user":             {Combined: hosts("a"), Clients: hosts("node")},
		"has no certificates":    {Combined: hosts("a"), Insecure: true, Certificates: "x"},
		"has no " + ClusterFile:  {Renew: true},
	} {
		s.refuses(r, want)
	}
	s.run(Request{Combined: hosts("a")})
	s.refuses(Request{Insecure: true}, "is a secured cluster")
	s.edit(ClusterFile, "node.password", "#")
	s.refuses(Request{}, "is missing node.password")
	s.must(os.Remove(filepath.Join(s.dir, ClusterFile)))
	s.refuses(Request{Combined: hosts("a")}, "put that file back")
}
