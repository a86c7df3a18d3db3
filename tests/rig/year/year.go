package year

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/setup"
)

const loginRefused = "rejects the username or password"

// Live runs the year in an empty folder, and leaves the nodes and the applications running. It returns the
// administrator's file, with which the caller checks the records.
func Live(w World, dir string, connect conn.ConnectFunc) (adminFile string) {
	s := &site{World: w, dir: dir, connect: connect}
	s.found()
	s.cancelRotations()
	s.rotateClientPassword()
	s.rotateNodePassword()
	s.addSecondAddresses()
	s.rotateAuthority(s.companyCertificates())
	s.loseFolder()
	s.rotateClientPassword()
	s.rotateAuthority("")
	s.replaceBroker()
	s.replaceControllers()
	s.rotateNodePassword()
	return s.path("profile", setup.JavaFile)
}

func (s *site) found() {
	three := func() []string { return []string{s.NewHost(), s.NewHost(), s.NewHost()} }
	s.install(s.init(setup.Request{Controllers: three(), Brokers: three(), Clients: []string{"app"}}).Added...)
	s.admin("topic", "create", Topic, "--partitions", fmt.Sprint(Partitions), "--if-not-exists")
	s.admin("user", "create", "app", "--password-file", s.path("prod/clients/app", setup.PasswordFile))
	s.admin("acl", "allow", "User:app", "read", "write", "--topic", Topic, "--group", "app")
	s.admin("cluster", "wait")
	s.deploy()
	s.check()
}

func (s *site) restart(n setup.Node) {
	s.admin("cluster", "wait")
	s.Stop(s.file(n), syscall.SIGTERM)
	s.Start(s.file(n))
	s.admin("cluster", "wait")
}

// rollOut copies a step's file. It pauses while one controller and one broker still have the file of the step before.
func (s *site) rollOut(r setup.Request, file string) {
	controllers, brokers := s.cluster.Controllers(), s.cluster.Brokers()
	for _, n := range append(controllers[1:], brokers[1:]...) {
		s.copyTo(n, file)
	}
	s.wantRefusal(r, brokers[0].Name()+" does not use")
	s.check()
	s.copyTo(brokers[0], file)
	s.wantRefusal(r, controllers[0].Name()+" does not use")
	s.copyTo(controllers[0], file)
}

func (s *site) complete(r setup.Request) {
	if step := s.init(r).Step; step != setup.Complete {
		s.Fatalf("the rotation of %s is at step %d, want its end", r.Rotate, step)
	}
	s.check()
}

func (s *site) wantRotations(pattern string) {
	rotations, err := setup.Rotations(setup.Request{Folder: s.path("prod"), Connect: s.connect})
	s.must(err)
	if got := fmt.Sprintf("%+v", rotations); !regexp.MustCompile("(?s)" + pattern).MatchString(got) {
		s.Fatalf("the rotations are %s, want %s", got, pattern)
	}
}

// cancelRotations cancels first steps whose files have reached one broker and one client.
func (s *site) cancelRotations() {
	ofClient := setup.Request{Rotate: setup.ClientPassword, Clients: []string{"app"}}
	requests := []setup.Request{ofClient, {Rotate: setup.Authority}, {Rotate: setup.NodePassword}}
	for _, r := range requests {
		s.init(r)
	}
	s.copyTo(s.cluster.Brokers()[0], nodeFiles...)
	s.copy("prod/clients/app", "new", setup.JavaFile)
	s.wantRotations(`authority.*ca.pem yet.*node-password.*properties yet.*User:app Step:1 IsCancelled:false`)
	for _, r := range requests {
		r.Cancel = true
		s.init(r)
	}
	for _, n := range s.cluster.Nodes {
		s.copyTo(n, nodeFiles...)
	}
	s.wantRotations(`^..Secret:client-password.*IsCancelled:true`)
	s.await("new", noError, "topic", "list")
	ofClient.Cancel = true
	ofClient.ClientsReady = true
	s.complete(ofClient)
	s.await("new", loginRefused, "topic", "list")
	s.await("prod/clients/app", noError, "topic", "list")
	s.wantRotations(`^..$`)
}

func (s *site) rotateAuthority(certificates string) {
	r := setup.Request{Rotate: setup.Authority, Certificates: certificates}
	old := s.read("prod", setup.AuthorityFile)
	backup := &site{World: s.World, dir: s.path("backup"), connect: s.connect}
	s.must(os.RemoveAll(backup.dir))
	s.must(os.CopyFS(backup.path("prod"), os.DirFS(s.path("prod"))))
	s.init(r)
	s.rollOut(r, setup.AuthorityFile)
	s.wantRefusal(r, "--clients-ready")
	s.deploy()
	r.ClientsReady = true
	s.init(r)
	r = setup.Request{Rotate: setup.Authority}
	s.rollOut(r, setup.KeyStoreFile)
	s.restart(s.cluster.Brokers()[1])
	s.init(r)
	s.rollOut(r, setup.AuthorityFile)
	s.complete(r)
	backup.wantRefusal(r, "does not trust the certificate")
	for _, folder := range []string{"prod", "prod/clients/app", s.cluster.Nodes[0].Folder()} {
		if bytes.Contains(s.read(folder, setup.AuthorityFile), old) {
			s.Fatalf("%s still trusts the old authority", folder)
		}
	}
}

func (s *site) rotateNodePassword() {
	broker := s.cluster.Brokers()[0]
	props, err := properties.ReadFile(s.file(broker))
	s.must(err)
	s.write("old/"+setup.JavaFile, fmt.Appendf(s.read("profile", setup.JavaFile),
		"bootstrap.servers=%s\nsasl.mechanism=PLAIN\nsasl.jaas.config=%s\n",
		broker.Address(setup.BrokerPort), props["listener.name.brokers.plain.sasl.jaas.config"]))
	r := setup.Request{Rotate: setup.NodePassword}
	for step := range 3 {
		s.await("old", noError, "topic", "list")
		s.init(r)
		s.rollOut(r, setup.NodeFile)
		if step == 1 {
			s.restart(s.cluster.Controllers()[1])
		}
	}
	s.complete(r)
	s.await("old", loginRefused, "topic", "list")
}

func (s *site) rotateClientPassword() {
	r := setup.Request{Rotate: setup.ClientPassword, Clients: []string{"app"}}
	s.copy("app", "old", setup.JavaFile)
	s.init(r)
	if again := s.init(r); len(again.Changes) > 0 {
		s.Fatalf("a repeated first step has changed %s", again.Changes[0].Name)
	}
	s.await("profile", "user app: the old password is still used", "doctor")
	s.admin("doctor")
	s.AwaitWork()
	asPlain := strings.NewReplacer("SCRAM-SHA-512", "PLAIN", "scram.Scram", "plain.Plain")
	for _, folder := range []string{"prod/clients/app", "old"} {
		s.write("plain/"+setup.JavaFile, []byte(asPlain.Replace(string(s.read(folder, setup.JavaFile)))))
		s.await("plain", noError, "topic", "list")
	}
	s.deploy()
	s.check()
	r.ClientsReady = true
	s.complete(r)
	s.await("old", loginRefused, "topic", "list")
	s.await("plain", loginRefused, "topic", "list")
	s.await("profile", "no such user", "user", "list", "app (second password)")
	s.wantRefusal(r, "no new password")
}

func (s *site) addSecondAddresses() {
	r := setup.Request{External: map[string]string{}}
	for _, n := range s.cluster.Brokers() {
		r.External[n.Name()] = "localhost"
	}
	for _, n := range s.init(r).Cluster.Brokers() {
		s.copyTo(n, setup.NodeFile)
		s.restart(n)
		s.await("profile", "clients refuse the TLS of listener EXTERNAL", "doctor")
		s.copyTo(n, setup.KeyStoreFile)
		s.check()
	}
	s.isExternal = true
	s.deploy()
	s.AwaitWork()
}

func (s *site) loseFolder() {
	s.copy("profile", "old", setup.JavaFile)
	s.must(os.RemoveAll(s.path("prod")))
	r := setup.Request{Recover: true}
	for i, n := range s.cluster.Nodes {
		if i == len(s.cluster.Nodes)-1 {
			s.wantRefusal(r, fmt.Sprint("has a node ", n.ID))
		}
		s.copy(n.Folder(), "prod/"+n.Folder(), nodeFiles...)
	}
	s.init(r)
	s.check()
	s.await("old", noError, "topic", "list")
	s.complete(setup.Request{Rotate: setup.AdminPassword, ClientsReady: true})
	s.await("old", loginRefused, "topic", "list")
}

func (s *site) replaceBroker() {
	old, host := s.cluster.Brokers()[0], s.NewHost()
	s.install(s.init(setup.Request{Brokers: []string{host}, External: map[string]string{host: "localhost"}}).Added...)
	s.await("profile", "4 brokers", "doctor")
	r := setup.Request{Remove: []string{old.Name()}}
	s.wantRefusal(r, "unregister")
	s.admin("cluster", "drain", fmt.Sprint(old.ID), "--execute")
	s.Stop(s.file(old), syscall.SIGTERM)
	s.admin("cluster", "unregister", fmt.Sprint(old.ID))
	s.await("profile", "--remove", "doctor")
	s.init(r)
	s.deploy()
	s.check()
}

// replaceControllers replaces a dead controller under its own name, and then another one under a new name.
func (s *site) replaceControllers() {
	dead := s.cluster.Controllers()[1]
	s.Stop(s.file(dead), syscall.SIGKILL)
	s.must(os.RemoveAll(s.path(dead.Folder())))
	s.wantRefusal(setup.Request{Rotate: setup.NodePassword}, "")
	s.install(dead)
	s.admin("cluster", "wait")
	s.check()

	dead = s.cluster.Controllers()[0]
	r := setup.Request{Remove: []string{dead.Name()}}
	s.wantRefusal(r, "quorum remove")
	s.Stop(s.file(dead), syscall.SIGKILL)
	s.admin("quorum", "remove", fmt.Sprint(dead.ID))
	s.init(r)
	added := s.init(setup.Request{Controllers: []string{s.NewHost()}}).Added[0]
	s.install(added)
	s.await("profile", added.Address(setup.ControllerPort), "quorum")
	s.check()
}
