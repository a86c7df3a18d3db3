// Package year takes a cluster of gregor init through all changes of its first year, while applications use it.
// tests/integration runs it in virtual time with franz-go, and tests/interop with processes, Java and Python.
package year

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tools/setup"
)

// The applications use this topic.
const (
	Topic      = "orders"
	Partitions = 3
)

// World runs the nodes and the applications. Its methods end the test if they fail.
type World interface {
	Fatalf(format string, args ...any)
	// NewHost returns the name of a node, with free ports.
	NewHost() string
	// Start starts the node of a server.properties, and does not wait for it.
	Start(file string)
	// Stop ends that node with a signal, and waits for it.
	Stop(file string, signal os.Signal)
	// Gregor runs a command with a client's file.
	Gregor(clientFile string, args ...string) (string, error)
	// Deploy starts or restarts the applications with the files of a folder.
	Deploy(folder, javaFile, librdkafkaFile string)
	// AwaitWork returns when each application has opened new connections, and has written and read with them.
	AwaitWork()
}

// site is the operator's view. Nodes and applications have their own copies of the files, as on real machines.
type site struct {
	World
	dir        string
	connect    conn.ConnectFunc
	cluster    setup.Cluster
	isExternal bool // the applications use the second addresses
}

func (s *site) must(err error) {
	if err != nil {
		s.Fatalf("%v", err)
	}
}

func (s *site) path(names ...string) string { return filepath.Join(s.dir, filepath.Join(names...)) }

func (s *site) write(name string, content []byte) {
	s.must(os.MkdirAll(filepath.Dir(s.path(name)), 0o700))
	s.must(os.WriteFile(s.path(name)+".new", content, 0o600))
	s.must(os.Rename(s.path(name)+".new", s.path(name)))
}

func (s *site) read(names ...string) []byte {
	content, err := os.ReadFile(s.path(names...))
	s.must(err)
	return content
}

func (s *site) copy(from, to string, files ...string) {
	for _, file := range files {
		s.write(filepath.Join(to, file), s.read(from, file))
	}
}

func (s *site) plan(r setup.Request) (*setup.Plan, error) {
	r.Folder, r.Now, r.Connect = s.path("prod"), time.Now(), s.connect
	return setup.NewPlan(r)
}

func (s *site) init(r setup.Request) *setup.Plan {
	p, err := s.plan(r)
	if err != nil {
		s.Fatalf("init %+v: %v", r, err)
	}
	s.must(p.Write())
	s.cluster = p.Cluster
	s.copy("prod/admin", "profile", setup.JavaFile)
	return p
}

func (s *site) wantRefusal(r setup.Request, reason string) {
	if _, err := s.plan(r); err == nil || !strings.Contains(err.Error(), reason) {
		s.Fatalf("init %+v: got the error %v, want %q", r, err, reason)
	}
}

// await repeats a command with the client's file in a folder, until its output or its error contains a text.
func (s *site) await(folder, want string, args ...string) {
	var result string
	for range rig.SparseAttempts(90 * time.Second) {
		out, err := s.Gregor(s.path(folder, setup.JavaFile), args...)
		result = fmt.Sprint(out, "\nerror: ", err)
		if strings.Contains(result, want) {
			return
		}
	}
	s.Fatalf("gregor %v as %s: want %q, got:\n%s", args, folder, want, result)
}

const noError = "error: <nil>"

func (s *site) admin(args ...string) { s.await("profile", noError, args...) }

// check makes the applications and, through doctor, the nodes open new connections.
func (s *site) check() {
	s.await("profile", "Nothing is wrong", "doctor")
	s.AwaitWork()
}

var nodeFiles = []string{setup.AuthorityFile, setup.KeyStoreFile, setup.NodeFile}

func (s *site) file(n setup.Node) string { return s.path(n.Folder(), setup.NodeFile) }

func (s *site) copyTo(n setup.Node, files ...string) {
	s.copy("prod/"+n.Folder(), n.Folder(), files...)
}

func (s *site) install(nodes ...setup.Node) {
	for _, n := range nodes {
		s.copyTo(n, nodeFiles...)
		s.Start(s.file(n))
	}
}

func (s *site) deploy() {
	java, librdkafka := setup.JavaFile, setup.LibrdkafkaFile
	if s.isExternal {
		java, librdkafka = setup.ExternalJavaFile, setup.ExternalLibrdkafkaFile
	}
	s.copy("prod/clients/app", "app", setup.AuthorityFile, setup.JavaFile, java, librdkafka)
	s.Deploy(s.path("app"), java, librdkafka)
}

// companyCertificates have an intermediate authority, and another subject than those of init.
func (s *site) companyCertificates() (folder string) {
	s.must(certs.WriteCompany(s.path("certs")))
	root := s.read("certs/ca.pem")
	s.write("certs/ca.pem", s.read("certs/issuer.pem"))
	s.wantRefusal(setup.Request{Rotate: setup.Authority, Certificates: s.path("certs")}, "is missing the root")
	s.write("certs/ca.pem", root)
	return s.path("certs")
}
