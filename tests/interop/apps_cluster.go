package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

const (
	installedNodes = 3
	nodeMemoryMiB  = 256
	nodeUser       = "65534" // nobody
)

// installation is a cluster as users get it: the files of gregor init, with three zones, a company's certificate
// chain, logins and ACLs. Each node is an unprivileged process in a small cgroup, behind the filter of
// system calls in the systemd unit. With -against apache, Kafka runs from the same files,
// without these restrictions.
type installation struct {
	*c
	dir    string
	nodes  node.Cluster
	relays []*loopback.Relay // applications reach the node with the same index through them
	client *kgo.Client       // it bypasses the relays, like each client of t.kgo
}

// onInstallation runs a case on a new cluster. It keeps the cluster's folder if the case fails.
func (t *c) onInstallation(run func(*installation)) {
	k := &installation{c: t}
	hasPassed := t.passes(func() {
		k.startNodes()
		k.addApplication()
		t.log = nil // the set-up explains no later failure
		run(k)
	})
	if k.client != nil {
		k.client.Close()
	}
	for _, relay := range k.relays {
		relay.Close()
	}
	k.nodes.Keep()
	k.nodes.Close()
	if !hasPassed {
		t.fatalf("kept: %s", k.dir)
	}
	t.check(os.RemoveAll(k.dir))
}

func (k *installation) path(name string) string { return filepath.Join(k.dir, name) }

func (k *installation) read(path string) string {
	text, err := os.ReadFile(path)
	k.check(err)
	return string(text)
}

func (k *installation) mustExec(command ...string) string {
	out, err := k.exec(exec.Command(command[0], command[1:]...), "")
	k.check(err)
	return out
}

// asAdmin runs a command of gregor until it succeeds. Blanks separate the arguments in line.
func (k *installation) asAdmin(line string, args ...string) (out string) {
	login := []string{"--command-config", k.path("prod/admin/client.properties")}
	k.soon(func() { out = k.mustExec(slices.Concat([]string{k.gregor()}, strings.Fields(line), args, login)...) })
	return out
}

// needProgram installs a package of Debian if a program is missing.
func (k *installation) needProgram(name, debianPackage string) {
	if _, err := exec.LookPath(name); err != nil {
		k.check(clients.AptInstall(debianPackage))
	}
}

// installGregor creates the cluster's folder and copies the program there, because its user may not read the clone.
func (k *installation) installGregor() node.Software {
	k.needProgram("systemd-analyze", "systemd")
	confine := []string{k.buildGoApp("confine"), filepath.Join(k.root, "deploy/systemd/gregor.service"), nodeUser}
	confined := func(command ...string) *exec.Cmd {
		return exec.Command(confine[0], slices.Concat(confine[1:], command)...)
	}
	parent := os.TempDir()
	if isPrivate := confined("/usr/bin/test", "-x", parent).Run() != nil; isPrivate {
		parent = "/var/tmp"
	}
	var err error
	k.dir, err = os.MkdirTemp(parent, "gregor-apps-")
	k.check(err)
	k.mustExec("install", k.gregor(), k.path("gregor"))

	plain := node.Gregor(k.path("gregor"))
	sw, err := plain.Limited(node.Limits{MemoryBytes: nodeMemoryMiB << 20})
	k.check(err)
	sw.Ready = waitLimit
	sw.Server = func(config string, overrides ...string) *exec.Cmd {
		cmd := confined(plain.Server(config, overrides...).Args...)
		cmd.Dir = filepath.Dir(config)
		return cmd
	}
	return sw
}

func (k *installation) startNodes() {
	sw := k.installGregor()
	k.check(certs.WriteCompany(k.path("certs")))
	trust, err := k.nodes.Init(k.gregor(), k.path("prod"), installedNodes, sw, "--certificates", k.path("certs"))
	k.check(err)
	admin := scram.Auth{User: "admin"}
	admin.Pass = k.find(k.read(k.path("prod/admin/librdkafka.properties")), `^sasl.password=(.*)`)
	for _, s := range k.nodes {
		k.addRelay(s)
		if *against == "apache" {
			s.Become(k.ours)
			k.check(s.FormatAfterInit(fmt.Sprintf("SCRAM-SHA-512=[name=admin,password=%q]", admin.Pass)))
		}
	}
	k.mustExec("chown", "-R", nodeUser+":"+nodeUser, k.dir)
	k.check(k.nodes.Start())
	if *against != "apache" {
		k.checkRestrictions()
	}
	dialDirectly := func(ctx context.Context, network, address string) (net.Conn, error) {
		for _, relay := range k.relays {
			if relay.Addr() == address {
				address = relay.Target
			}
		}
		return (&tls.Dialer{Config: trust}).DialContext(ctx, network, address)
	}
	k.clientOptions = []kgo.Opt{
		kgo.SeedBrokers(k.nodes.Addrs()...), kgo.Dialer(dialDirectly), kgo.SASL(admin.AsSha512Mechanism()),
		kgo.MetadataMinAge(100 * time.Millisecond),
	}
	k.client = k.kgo(kgo.ProducerBatchCompression(kgo.NoCompression()))
	k.soon(func() { // the controllers become voters one by one
		k.wants(k.asAdmin("cluster brokers"), `(?s)( active .*){3}`)
		k.wants(k.asAdmin("quorum"), `(?is)( (leader|follower) .*){3}`)
	})
}

func (k *installation) addRelay(s *node.Server) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	k.check(err)
	relay := loopback.StartRelay(listener, s.Addr(), 0)
	k.relays = append(k.relays, relay)
	s.Override(strings.Replace(k.find(k.read(s.Config()), `^(advertised.listeners=.*)`), s.Addr(), relay.Addr(), 1))
}

func (k *installation) checkRestrictions() {
	for _, s := range k.nodes {
		status := k.read(fmt.Sprintf("/proc/%d/status", s.PID()))
		k.wants(status, `^Name:\s+gregor$`, `^Uid:(\s+`+nodeUser+`){4}$`, `^CapEff:\s+0+$`, `^Seccomp:\s+2$`)
		k.wants(s.Output(), fmt.Sprintf(`"memory_mib": %d\b`, nodeMemoryMiB))
	}
}

// appFile returns a path in the working directory of the application.
func (k *installation) appFile(name string) string { return k.path("prod/clients/app/" + name) }

// addApplication creates a user who may use the names that begin with app-. Its files stay as init has written them.
func (k *installation) addApplication() {
	k.mustExec(k.gregor(), "init", k.path("prod"), "--client", "app")
	k.asAdmin("user create app --password-file", k.appFile("password"))
	k.asAdmin("acl allow User:app all --prefixed --topic app- --group app- --transactional-id app-")
}

// createTopic waits for the replicas. They then also know the user and its ACLs, which are earlier in the metadata.
func (k *installation) createTopic(name string, partitions int, args ...string) {
	k.asAdmin(fmt.Sprintf("topic create %s --partitions %d --if-not-exists", name, partitions), args...)
	k.awaitReplicas()
}

// awaitReplicas waits until each broker reports that all replicas are in sync, and knows the same partitions.
func (k *installation) awaitReplicas() {
	k.soon(func() {
		ctx, cancel := limited()
		defer cancel()
		counts := make([]int, installedNodes)
		for i, broker := range k.client.SeedBrokers() {
			metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
			k.check(err)
			for _, topic := range metadata.Topics {
				for _, p := range topic.Partitions {
					if len(p.ISR) < len(p.Replicas) {
						k.fatalf("%s-%d has only the replicas %v in sync", *topic.Topic, p.Partition, p.ISR)
					}
					counts[i]++
				}
			}
		}
		if slices.Min(counts) != slices.Max(counts) {
			k.fatalf("the brokers know %v partitions", counts)
		}
	})
}

// leaders returns the partitions of the application's topic, as soon as each has a leader.
func (k *installation) leaders() (partitions kadm.PartitionDetails) {
	k.soon(func() {
		ctx, cancel := limited()
		defer cancel()
		topics, err := kadm.NewClient(k.client).ListTopics(ctx, appTopic)
		k.check(errors.Join(err, topics.Error()))
		partitions = topics[appTopic].Partitions
		for _, p := range partitions {
			k.check(p.Err)
		}
	})
	return partitions
}

// checkNodes fails if a node has exited that the case did not stop.
func (k *installation) checkNodes() {
	for _, s := range k.nodes {
		if s.PID() != 0 && !s.Alive() {
			k.lostData("node %d has exited, or was out of memory:\n%s", s.ID(), clip(s.Output()))
		}
	}
}
