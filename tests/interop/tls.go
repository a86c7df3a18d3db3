package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

const tlsCases = 3

// tls connects Java clients, kcat and nodes of Apache Kafka with TLS. All clients and nodes need a
// certificate.
func (s *suite) tls() {
	if s.home == "" {
		s.skip("tls/", "Apache Kafka could not be fetched", tlsCases)
		return
	}
	s.run("tls/clients", tlsClients)
	s.run("tls/under-our-controller", func(t *c) { tlsCluster(t, t.ours) })
	s.run("tls/under-their-controller", func(t *c) { tlsCluster(t, t.home.Light()) })
}

// secured is a cluster in which all connections use TLS.
type secured struct {
	*cluster
	ca  *certs.CA
	id  *certs.Identity // the identity that all nodes share
	dir string
}

func (t *c) secured() *secured {
	k := &secured{cluster: t.cluster()}
	var err error
	k.dir, err = os.MkdirTemp("", "gregor-tls-")
	t.check(err)
	k.ca, err = certs.NewCA("CA of the test")
	t.check(err)
	k.id, err = k.ca.Issue("node", nil)
	t.check(err)
	return k
}

func (k *secured) end() {
	defer os.RemoveAll(k.dir)
	k.cluster.end()
}

// stores writes the key store and the trust store of an identity, and returns the ssl.* properties
// that refer to them.
func (k *secured) stores(id *certs.Identity, kind string) map[string]string {
	dir := filepath.Join(k.dir, id.Cert.Subject.CommonName+kind)
	k.check(os.MkdirAll(dir, 0o700))
	p, err := id.Properties(dir, kind)
	k.check(err)
	return p
}

func (k *secured) add(sw node.Software, place node.Place) *node.Server {
	place.TLS = k.id.Client()
	p := k.stores(k.id, "PKCS12")
	maps.Copy(p, session)
	p["listener.security.protocol.map"], p["ssl.client.auth"] = "PLAINTEXT:SSL,CONTROLLER:SSL", "required"
	p["inter.broker.listener.name"] = "PLAINTEXT" // without this setting, Apache Kafka looks for a listener by security protocol, not by name
	s := k.formatNode(sw, place, p)
	k.check(s.Start())
	return s
}

// client writes the configuration of a Java client with a certificate for alice.
func (k *secured) client(kind string) string {
	alice, err := k.ca.Issue("alice", nil)
	k.check(err)
	alice.PlainKey = true
	var b strings.Builder
	b.WriteString("security.protocol=SSL\n")
	for key, value := range k.stores(alice, kind) {
		fmt.Fprintf(&b, "%s=%s\n", key, value)
	}
	file := filepath.Join(k.dir, "client-"+kind+".properties")
	k.check(os.WriteFile(file, []byte(b.String()), 0o600))
	return file
}

func (k *secured) read(topic, config string, n int) string {
	return k.admin("kafka-console-consumer.sh", "--topic", topic, "--from-beginning", "--max-messages", fmt.Sprint(n), "--command-config", config)
}

// tlsClients produces records with kcat, and with one Java client for each type of key store.
func tlsClients(t *c) {
	k := t.secured()
	defer k.end()
	k.srv = k.add(k.ours, node.Place{})
	config := k.client("PEM")
	k.admin("kafka-topics.sh", "--create", "--topic", "lines", "--command-config", config)
	for _, kind := range certs.Kinds {
		k.writeLines("lines", kind+"\n", "--command-config", k.client(kind))
	}
	n := len(certs.Kinds)
	if err := needKcat(); err == nil {
		dir := filepath.Join(k.dir, "alicePEM")
		_, err := k.exec(exec.Command("kcat", "-b", k.srv.Addr(), "-P", "-t", "lines", "-X", "security.protocol=ssl", "-X", "ssl.ca.location="+filepath.Join(dir, "trust.PEM"),
			"-X", "ssl.certificate.location="+filepath.Join(dir, "keys.PEM"), "-X", "ssl.key.location="+filepath.Join(dir, "keys.PEM")), "kcat\n")
		k.check(err)
		n++
	}
	out := k.read("lines", config, n)
	k.wants(out, append([]string{fmt.Sprintf("Processed a total of %d messages", n)}, certs.Kinds...)...)
}

// tlsCluster runs a gregor broker and an Apache broker that replicate each other's partitions.
func tlsCluster(t *c, controller node.Software) {
	k := t.secured()
	defer k.end()
	ctrl := k.add(controller, node.Place{ID: 100, Roles: "controller"})
	k.srv = k.add(k.ours, node.Place{ID: 1, Roles: "broker", Controller: ctrl})
	k.add(k.home.Light(), node.Place{ID: 2, Roles: "broker", Controller: ctrl})
	k.replicates(k.client("JKS"))
}

// replicates writes to a topic of the brokers 1 and 2, which both lead one partition. Each record must be on
// both brokers. The parameter `config` is the configuration file of the clients.
func (k *secured) replicates(config string) {
	k.wants(k.admin("kafka-topics.sh", "--create", "--topic", "both", "--replica-assignment", "1:2,2:1", "--config", "min.insync.replicas=2", "--command-config", config), `^Created topic both\.$`)
	var lines strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&lines, "line %d\n", i)
	}
	k.writeLines("both", lines.String(), "--command-config", config) // with acks=all
	if n := strings.Count(k.read("both", config, 1000), "line "); n != 1000 {
		k.fatalf("%d lines, want 1000", n)
	}
}
