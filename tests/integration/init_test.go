package integration

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/consume"
	"github.com/gregorbroker/gregor/tools/setup"
)

const threeVoters = `(\n\d+ +(leader|follower) .*){3}`

// startInitialized starts a cluster, and writes the record "first" to the topic orders.
func startInitialized(t *testing.T, r setup.Request) *rig.Production {
	p := rig.Init(t, r)
	p.Start()
	p.AwaitOutput("orders", cli.TopicCommand, "create", "orders", "--partitions", "3")
	rig.Must(t, writeOrderAs(p, "admin", "first"))
	p.AwaitHealthy()
	return p
}

func writeOrderAs(p *rig.Production, folder, value string, options ...kgo.Opt) error {
	cl, err := p.Connection(filepath.Join(folder, setup.JavaFile)).Open(options...)
	if err != nil {
		return err
	}
	defer cl.Close()
	isTransactional := len(options) > 0
	if isTransactional {
		rig.Must(p.T, cl.BeginTransaction())
	}
	err = cl.ProduceSync(rig.Context(p.T), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr()
	if err == nil && isTransactional {
		return cl.EndTransaction(rig.Context(p.T), kgo.TryCommit)
	}
	return err
}

func TestInitMakesASecuredClusterWithSplitRoles(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 3), Brokers: rig.Hosts(t, 3), Clients: []string{"billing"}})
		p.AwaitOutput(threeVoters, cli.QuorumCommand)
		p.AwaitOutput(`orders +3 +3 `, cli.TopicCommand, "list")
		p.AwaitOutput(`min.insync.replicas +2 `, cli.ConfigCommand, "show", "topic", "orders", "--all")

		p.AwaitOutput("created", cli.UserCommand, "create", "billing", "--password-file", filepath.Join(p.Folder, "clients/billing/password"))
		rig.Until(t, "a user without ACLs is refused", func() bool {
			err := writeOrderAs(p, "clients/billing", "forbidden")
			if err == nil {
				t.Fatal("a user without ACLs has written a record")
			}
			return strings.Contains(err.Error(), "AUTHORIZATION_FAILED")
		})
		p.AwaitOutput("", cli.ACLCommand, "allow", "User:billing", "read", "write", "--topic", "orders")
		p.AwaitOutput("User:billing", consume.Command, "audit")

		p.Programs[101].Kill()
		p.Programs[1].Kill()
		rig.Await(t, func() error { return writeOrderAs(p, "clients/billing", "second") })
		p.AwaitOutput("first", consume.Command, "orders")
	})
}

func TestInitializedNodeWithAnEmptyDiskIsANewVoter(t *testing.T) {
	for _, id := range []int{1, 3} { // node 1 has founded the quorum
		t.Run(fmt.Sprint(id), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				p := startInitialized(t, setup.Request{Combined: rig.Hosts(t, 3)})
				voter := regexp.MustCompile(fmt.Sprintf(`\n%d +(?:leader|follower) +\S+ +(\S+)`, id))
				former := voter.FindStringSubmatch(p.AwaitOutput(threeVoters, cli.QuorumCommand))[1]
				p.Programs[id].Kill()
				rig.Must(t, os.RemoveAll(p.Path(id, "data")))
				if out := p.Launch(id).AwaitExit(1); !strings.Contains(out, "this node has run before") {
					t.Fatalf("want a refusal, because the disk may only lack its mount:\n%s", out)
				}

				rig.Must(t, os.Rename(p.Path(id, "logs/audit.log"), p.Path(id, "logs/audit.log.1")))
				p.Start()
				rig.Until(t, "the vote has moved to the new disk", func() bool {
					now := voter.FindStringSubmatch(p.AwaitOutput(threeVoters, cli.QuorumCommand))
					return now != nil && now[1] != former
				})
				p.AwaitHealthy()
				p.AwaitOutput("^first\n$", consume.Command, "orders")
			})
		})
	}
}

func TestInitializedFounderWaitsForTheOtherControllers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 3), Brokers: rig.Hosts(t, 1), Insecure: true})
		p.AwaitOutput(threeVoters, cli.QuorumCommand)
		for _, id := range []int{101, 102, 103} {
			p.Programs[id].Kill()
		}
		rig.Must(t, os.RemoveAll(p.Path(101, "data")))
		rig.Must(t, os.RemoveAll(p.Path(101, "logs")))
		p.Launch(101).AwaitOutput("may have the cluster's metadata")
		if _, err := logdir.ReadMeta(vfs.OS, p.Path(101, "data")); err == nil {
			t.Fatal("the replaced founder has formatted its disk without an answer of the others")
		}
		p.Start()
		p.Programs[101].AwaitOutput(`"founds_quorum": false`)
		p.AwaitHealthy()
		p.AwaitOutput("^first\n$", consume.Command, "orders")
	})
}

func TestInitGrowsOneNodeToThree(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Combined: rig.Hosts(t, 1)})
		rig.Must(t, writeOrderAs(p, "admin", "second", kgo.TransactionalID("t")))
		p.AwaitOutput("second", consume.Command, "orders", "--group", "readers")
		p.AwaitHealthy()

		p.InitAgain(setup.Request{Combined: rig.Hosts(t, 2)})
		p.Stop(1)
		p.Start()
		p.AwaitOutput(threeVoters, cli.QuorumCommand)
		p.AwaitOutput("refuses acks=all until", cli.TopicCommand, "set-replicas", "orders", "3")
		for _, topic := range []string{"orders", "audit", "__consumer_offsets", "__transaction_state"} {
			p.AwaitOutput("has 3 replicas", cli.TopicCommand, "set-replicas", topic, "3", "--execute")
		}
		p.AwaitHealthy()
		p.AwaitOutput(`min.insync.replicas +2 `, cli.ConfigCommand, "show", "topic", "orders", "--all")
		p.Programs[1].Kill()
		p.AwaitOutput("first", consume.Command, "orders")
	})
}

func TestInitRenewsTheCertificatesOfRunningNodes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Combined: rig.Hosts(t, 3), Now: time.Now().AddDate(0, -6, 0)})
		p.InitAgain(setup.Request{Renew: true})
		for _, n := range p.Nodes {
			for _, port := range []setup.Port{setup.ClientPort, setup.ControllerPort, setup.BrokerPort, setup.HTTPPort} {
				rig.Until(t, n.Address(port)+" shows the new certificate", func() bool {
					nc, err := loopback.DialTLS(n.Address(port), &tls.Config{InsecureSkipVerify: true})
					rig.Must(t, err)
					defer nc.Close()
					return nc.ConnectionState().PeerCertificates[0].NotAfter.After(time.Now().AddDate(0, 11, 0))
				})
			}
		}
		p.AwaitHealthy()
	})
}

func TestInitializedNodeRefusesWrongFormatKeys(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Combined: rig.Hosts(t, 1)})
		p.Edit(1, "gregor.format.scram=admin:hunter2")
		if out := p.Launch(1).AwaitExit(1); !strings.Contains(out, "gregor.format.scram") || strings.Contains(out, "hunter2") {
			t.Errorf("want the key without its value:\n%s", out)
		}
		p.Edit(1, "gregor.format.scram")
		p.Start()
		p.Stop(1)
		p.Edit(1, "gregor.format.cluster.id=5L6g3nShT-eMCtK--X86sw")
		if out := p.Launch(1).AwaitExit(1); !strings.Contains(out, "belongs to cluster "+p.ID) {
			t.Errorf("want the id of the stored cluster:\n%s", out)
		}
	})
}

func TestInitializedNodeRefusesTheFilesOfAnotherMachine(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 1)})
		copies := t.TempDir()
		rig.Must(t, os.CopyFS(copies, os.DirFS(p.Folder)))
		elsewhere := rig.Hosts(t, 2)
		wantRefusals := func(cause string) {
			for id, listeners := range map[int]string{101: "CONTROLLER://" + elsewhere[0], 1: "BROKERS://" + elsewhere[0] + ",CLIENTS://" + elsewhere[1]} {
				folder := filepath.Join(copies, p.Node(id).Folder())
				out := rig.Launch(t, "server", filepath.Join(folder, setup.NodeFile), "--override", "listeners="+listeners).AwaitExit(1)
				_, err := logdir.ReadMeta(vfs.OS, filepath.Join(folder, "data"))
				if !strings.Contains(out, cause) || err == nil {
					t.Errorf("node %d: want %q, and no formatted folder:\n%s", id, cause, out)
				}
			}
		}
		wantRefusals("connection refused")
		p.Start()
		wantRefusals("another process answers there")
	})
}

func TestAutoJoinLeavesARunningVoterItsVote(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 3), Brokers: rig.Hosts(t, 1), Insecure: true})
		p.AwaitOutput(threeVoters, cli.QuorumCommand)
		p.InitAgain(setup.Request{Controllers: rig.Hosts(t, 1)})
		p.Edit(104, "node.id=103")
		p.Launch(104).AwaitOutput("voter 103 still runs with another disk")
		p.AwaitOutput(`103 +follower +`+p.Node(103).Address(setup.ControllerPort), cli.QuorumCommand)
		if log := p.AwaitOutput(`"added":103`, consume.Command, "audit"); strings.Contains(log, `"removed":103`) {
			t.Errorf("want no removal of the running voter:\n%s", log)
		}
	})
}

// The node must accept the others' new certificates, or a restarted node would be locked out.
func TestInitializedNodeTakesANewAuthorityBesideARefusedCertificate(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Combined: rig.Hosts(t, 3)})
		p.InitAgain(setup.Request{Rotate: setup.Authority})
		p.InitAgain(setup.Request{Rotate: setup.Authority, ClientsReady: true, Force: true})
		rig.Must(t, os.WriteFile(p.Path(1, setup.KeyStoreFile), []byte("damaged"), 0o600))
		p.Programs[1].AwaitOutput("Cannot use the new certificates")
		p.Stop(2)
		p.Start()
		p.AwaitOutput("In sync", cli.ClusterCommand, "wait")
		out, _ := p.Admin(cli.DoctorCommand())
		if !strings.Contains(out, "cannot use its new certificates") || strings.Contains(out, "new connections to") {
			t.Errorf("want only the refused certificate:\n%s", out)
		}
	})
}

func TestInitializedNodeTakesOnlyACompleteRevisedLogin(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Combined: rig.Hosts(t, 3)})
		for _, n := range p.Nodes {
			p.Edit(n.ID, "connections.max.reauth.ms=3000")
		}
		p.Start()
		p.AwaitHealthy()
		for range 4 {
			p.InitAgain(setup.Request{Rotate: setup.NodePassword})
		}
		p.AwaitOutput("", cli.ConfigCommand, "set", "broker", "log.retention.ms=1000000000", "--execute") // it rebuilds the logins
		const login = `.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required ` +
			`username="node" password="other" user_node="other" revision=`
		p.Edit(1, "listener.name.brokers"+login+`"3";`, "listener.name.controller"+login+`"4"`)
		time.Sleep(12 * time.Second) // the nodes read their files, and open connections log in again
		p.AwaitHealthy()
		for id, program := range p.Programs {
			if out := program.Stdout.String(); strings.Contains(out, "Invalid username or password") {
				t.Errorf("node %d has seen a wrong password:\n%s", id, out)
			}
		}
		p.Edit(1, "listener.name.controller"+login+`"2";`) // from an old copy of the folder
		p.Programs[1].AwaitOutput("outdated SASL credentials")
		out, _ := p.Admin(cli.DoctorCommand())
		if !strings.Contains(out, "outdated SASL credentials") || strings.Contains(out, "new connections to") {
			t.Errorf("want only the outdated file:\n%s", out)
		}
	})
}

// Kafka's tools do not know the second password, and leave its credential in the metadata.
func TestInitSecondPasswordEndsWithTheFirst(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		clients := []string{"app"}
		p := startInitialized(t, setup.Request{Combined: rig.Hosts(t, 1), Clients: clients})
		p.AwaitOutput("created", cli.UserCommand, "create", "app", "--password-file", filepath.Join(p.Folder, "clients/app/password"))
		p.InitAgain(setup.Request{Rotate: setup.ClientPassword, Clients: clients})
		logIn := func(file string) error {
			_, err := rig.CommandWith(t, p.Connection(file), cli.TopicCommand(), "list")
			return err
		}
		const file = "clients/app/" + setup.JavaFile
		rig.Must(t, logIn(file))
		text, err := os.ReadFile(filepath.Join(p.Folder, file))
		rig.Must(t, err)
		renamed := strings.Replace(string(text), `"app"`, `"app (second password)"`, 1)
		rig.Must(t, os.WriteFile(filepath.Join(p.Folder, "renamed"), []byte(renamed), 0o600))
		if logIn("renamed") == nil {
			t.Error("the second password is a user of its own")
		}
		cl, err := p.Connection("admin/" + setup.JavaFile).Open()
		rig.Must(t, err)
		defer cl.Close()
		change := kadm.UpsertSCRAM{User: "app", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "third"}
		_, err = kadm.NewClient(cl).AlterUserSCRAMs(rig.Context(t), nil, []kadm.UpsertSCRAM{change})
		rig.Must(t, err)
		rig.Until(t, "the second password is refused", func() bool { return logIn(file) != nil })
	})
}

// `rm -r data/*` leaves the lock and the file of the clean shutdown. The broker starts, but is no eligible leader.
func TestABrokerWhoseFolderWasEmptiedDoesNotLead(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 2)})
		emptied, whole := p.Cluster.Brokers()[0].ID, p.Cluster.Brokers()[1].ID
		p.Stop(emptied)
		p.Stop(whole)
		visible, err := filepath.Glob(p.Path(emptied, "data/[^.]*"))
		rig.Must(t, err)
		for _, name := range append(visible, p.Path(emptied, "logs")) {
			rig.Must(t, os.RemoveAll(name))
		}
		p.Launch(emptied)
		p.AwaitOutput("", cli.UserCommand, "list")
		p.Launch(whole)
		p.AwaitHealthy()
		p.AwaitOutput("first", consume.Command, "orders")
	})
}
