package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// These tests have no running cluster, so they force each step. tests/rig/year has the checks of the nodes.

func (s site) clone() site {
	other := newSite(s.T)
	s.must(os.CopyFS(other.dir, os.DirFS(s.dir)))
	return other
}

func (s site) store(name string) keyStore {
	store, err := readKeyStore(filepath.Join(s.dir, name))
	s.must(err)
	return store
}

func (s site) wantText(name, text string, isWanted bool) {
	s.Helper()
	if content := s.files()[name]; strings.Contains(content, text) != isWanted {
		s.Errorf("%s contains %q: %v, want %v:\n%s", name, text, !isWanted, isWanted, content)
	}
}

func stepOf(secret string, step Step) Request {
	return Request{Rotate: secret, Force: true, ClientsReady: secret == Authority && step == UseNew}
}

var allSteps = []Step{AcceptBoth, UseNew, DropOld, Complete}

func TestAnInterruptedStepIsCompletedAndNotSkipped(t *testing.T) {
	for _, secret := range []string{Authority, NodePassword} {
		s := newSite(t)
		s.run(Request{Combined: hosts("a b")})
		for _, step := range allSteps {
			before := s.clone()
			for written := range len(s.run(stepOf(secret, step)).Changes) {
				c := before.clone()
				p, err := c.plan(stepOf(secret, step))
				c.must(err)
				p.Changes = p.Changes[:written]
				c.must(p.Write())
				if got := c.run(stepOf(secret, step)).Step; got != step {
					t.Fatalf("%s, interrupted after %d files: step %d, want %d", secret, written, got, step)
				}
				p, err = c.plan(Request{Renew: true}) // the key, the authority and the certificates fit together
				c.must(err)
				_, err = p.loginInFiles()
				c.must(err)
			}
		}
	}
}

func TestRotationsKeepEditsAndIncludeNewNodes(t *testing.T) {
	s, partner := newSite(t), newSite(t)
	s.run(Request{Combined: hosts("a"), Clients: hosts("app")})
	partner.run(Request{Combined: hosts("a")})
	old := s.files()
	s.write("a/ca.pem", old[AuthorityFile]+partner.files()[AuthorityFile])
	s.edit(ClusterFile, "node.user=node\n", "") // as earlier releases wrote it
	s.edit("a/server.properties", `"node"`, "\"node2\" \\\r\n user_probe=\"x\"", "user_node", "user_node2", "\n", "\r\n")
	s.edit("clients/app/client.properties", "\n", "\r\n")
	s.must(os.Remove(filepath.Join(s.dir, "clients/app/password")))
	for i, step := range allSteps {
		s.run(stepOf(Authority, step))
		s.run(stepOf(NodePassword, step))
		p := s.run(Request{Combined: hosts("b c d e")[i : i+1]})
		_, err := p.loginInFiles()
		s.must(err)
		for _, n := range p.Cluster.Nodes {
			if !s.store(n.Folder() + "/node.pem").isIssuedBy(s.store("clients/app/ca.pem").chain...) {
				t.Errorf("step %d: the client does not trust %s", step, n.Name())
			}
		}
	}
	s.wantText("a/ca.pem", partner.files()[AuthorityFile], true)
	s.wantText("a/ca.pem", old[AuthorityFile], false)
	s.wantText("clients/app/client.properties", strings.Split(old[AuthorityFile], "\n")[1], false)
	s.wantText("clients/app/client.properties", strings.Split(s.files()[AuthorityFile], "\n")[1], true)
	s.wantText("clients/app/password", "\n", false)
	s.wantText("e/server.properties", `revision="3" user_probe="x";`, true)
	s.wantText("e/server.properties", `username="node2"`, true)
	s.wantText(OldAuthorityKeyFile, old[AuthorityKeyFile], true)
}

func TestRenewalDoesNotChangeTheAuthority(t *testing.T) {
	s, company := newSite(t), newSite(t)
	s.run(Request{Combined: hosts("a")})
	company.run(Request{Combined: hosts("a")})
	rotate := Request{Rotate: Authority, Certificates: company.dir, Force: true}
	s.refuses(rotate, "no file a.pem")
	company.write("a.pem", company.files()["a/node.pem"])
	s.refuses(Request{Renew: true, Certificates: company.dir}, "from another authority")
	s.write(AuthorityFile, company.files()[AuthorityFile])
	s.refuses(Request{Renew: true, Certificates: company.dir}, "does not trust the new certificate")

	s.run(stepOf(Authority, AcceptBoth)) // the operator has forgotten --certificates
	for _, step := range allSteps {
		rotate.ClientsReady = step == UseNew
		s.run(rotate)
	}
	if got := s.files()["a/ca.pem"]; got != company.files()[AuthorityFile] {
		t.Errorf("want only the company's authority, got:\n%s", got)
	}
	s.refuses(rotate, "has this authority already")
}

func TestOutdatedAndUnreadableClientsDoNotStopARenewal(t *testing.T) {
	s, former := newSite(t), newSite(t)
	s.run(Request{Combined: hosts("a b"), Clients: hosts("outdated")})
	former.run(Request{Combined: hosts("a")})
	s.write("clients/outdated/ca.pem", former.files()[AuthorityFile])
	s.must(os.MkdirAll(filepath.Join(s.dir, "clients/unreadable/password"), 0o700))
	for _, r := range []Request{{Renew: true}, {Combined: hosts("c")}} {
		warnings := strings.Join(s.run(r).Warnings, "\n")
		if strings.Count(warnings, "trusts neither") != 1 || !strings.Contains(warnings, "the files of unreadable") {
			t.Errorf("want a warning for each client, got:\n%s", warnings)
		}
	}
	s.refuses(stepOf(Authority, AcceptBoth), "unreadable")
}

func TestARemovedNodeLeavesAllFiles(t *testing.T) {
	s := newSite(t)
	s.run(Request{Combined: hosts("a b c d e"), Clients: hosts("app")})
	s.edit("c/server.properties", "e:9093", "e:9093,mine:9093")
	s.run(Request{Remove: hosts("a"), Force: true})
	s.wantText("clients/app/librdkafka.properties", "=b:9092,c:9092,d:9092\n", true)
	s.run(Request{Remove: hosts("b"), Force: true})
	s.wantText("admin/client.properties", "b:9092", false)
	s.wantValue("c", bootstrapKey, "c:9093,d:9093,e:9093,mine:9093")
	s.refuses(Request{Remove: hosts("b"), Force: true}, "write the node's name")
	s.refuses(Request{Remove: hosts("c d e"), Force: true}, "at least one broker")
}

func TestASecondAddressJoinsEditedListeners(t *testing.T) {
	s := newSite(t)
	s.run(Request{Combined: hosts("a b"), Clients: hosts("app")})
	s.edit("a/server.properties", "\nlisteners=", "\nlisteners=MINE://:1,")
	before := s.files()
	external := func(a, b string) Request { return Request{External: map[string]string{"a": a, "b": b}} }
	s.refuses(external("out", ""), "all brokers")
	s.refuses(external("out", "out"), "its own host or port")
	s.run(external("out:443", "fd00::1"))
	s.wantValue("a", "listeners", "MINE://:1,CLIENTS://:9092,BROKERS://:9094,CONTROLLER://:9093,EXTERNAL://:9095")
	s.wantText("clients/app/"+ExternalJavaFile, "=out:443,[fd00::1]:9095\n", true)
	s.run(Request{Renew: true})
	if s.store("a/node.pem").lacksHost("out") || s.store("b/node.pem").lacksHost("fd00::1") {
		t.Error("a certificate lacks its second host")
	}
	s.run(external("", ""))
	if got := s.files()["a/server.properties"]; got != before["a/server.properties"] {
		t.Errorf("want the file from before the second address, got:\n%s", got)
	}
	s.run(external("new:1", "new:2"))
	s.wantText("clients/app/"+ExternalJavaFile, "=new:1,new:2\n", true)
	s.run(external("", ""))
	s.edit("a/server.properties", "MINE", "EXTERNAL")
	s.refuses(external("out:1", "out:2"), "your own listener")
}

func TestRecoveryFindsTheNodesAndAnUnfinishedRotation(t *testing.T) {
	s := newSite(t)
	s.run(Request{Controllers: hosts("z fd00::3"), Combined: hosts("m:9092"), Brokers: hosts("a:7000"),
		Racks: map[string]string{"m:9092": "x", "a:7000": "y"}, External: map[string]string{"m:9092": "out",
			"a:7000": "out"}})
	for _, step := range allSteps {
		before := s.files()
		want := s.run(stepOf(NodePassword, step)).Cluster
		machines := s.clone()
		machines.write("z/server.properties", before["z/server.properties"])
		got, err := recoverCluster(machines.dir)
		s.must(err)
		got.adminPassword, got.usedIDs = want.adminPassword, want.usedIDs
		if got.text() != want.text() {
			t.Errorf("step %d: got\n%s\nwant\n%s", step, got.text(), want.text())
		}
	}
	s.refuses(Request{Recover: true}, "exists")
	newSite(t).refuses(Request{Recover: true}, "of every broker and controller")
}

func TestTheLastCommandBeginsNoRotation(t *testing.T) {
	for _, secret := range secretsOfNodes {
		s := newSite(t)
		s.run(Request{Combined: hosts("a")})
		finish := Request{Rotate: secret, Finish: true, Force: true}
		s.run(stepOf(secret, AcceptBoth))
		s.refuses(finish, "only at step 1")
		s.run(stepOf(secret, UseNew))
		s.refuses(Request{Rotate: secret, Cancel: true}, "may use the new secret")
		s.run(stepOf(secret, DropOld))
		if p := s.run(finish); p.IsIdle || p.Step != Complete {
			t.Errorf("%s: the rotation was not finished", secret)
		}
		if p := s.run(finish); !p.IsIdle || len(p.Changes) > 0 {
			t.Errorf("%s: the repeated command has changed %d files", secret, len(p.Changes))
		}
	}
}

func TestAnInterruptedCancellationRestoresTheFiles(t *testing.T) {
	for _, secret := range secretsOfNodes {
		s := newSite(t)
		s.run(Request{Combined: hosts("a b"), Clients: hosts("app")})
		before := s.files()
		delete(before, ClusterFile)
		s.run(stepOf(secret, AcceptBoth))
		cancel := Request{Rotate: secret, Cancel: true}
		p, err := s.plan(cancel)
		s.must(err)
		p.Changes = p.Changes[:1]
		s.must(p.Write())
		s.run(cancel)
		after := s.files()
		for name, want := range before {
			if got := strings.ReplaceAll(after[name], " "+sasl.RevisionOption+`="3"`, ""); got != want {
				t.Errorf("%s: %s has changed:\n%s", secret, name, got)
			}
		}
		s.run(Request{Renew: true})
		if !s.run(cancel).IsIdle || s.run(stepOf(secret, AcceptBoth)).Step != AcceptBoth {
			t.Errorf("%s: the cancelled rotation is still under way", secret)
		}
	}
}
