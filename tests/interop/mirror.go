package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// mirrors moves topics and applications from Apache Kafka to gregor with `gregor mirror`.
func (s *suite) mirrors() {
	if s.home == "" || *against == "apache" {
		s.skip("mirror/", "it needs both Apache Kafka and gregor", 4)
		return
	}
	s.run("mirror/streams-from-zookeeper", mirrorFromZooKeeper)
	s.run("mirror/streams-from-a-secured-kafka", mirrorFromSecuredKafka)
	s.run("mirror/oldest-release", mirrorFromOldestRelease)
	s.run("mirror/finished-queue", func(t *c) { mirrorFinishedQueue(t, (*move).promote) })
	s.run("mirror/failover-of-a-finished-queue", func(t *c) { mirrorFinishedQueue(t, (*move).failOverWithoutJobs) })
}

// site is a cluster of one node, and the ways to it.
type site struct {
	*node.Server
	opts        []kgo.Opt // of the case's own clients
	commands    string    // the client file of gregor's commands
	application string    // the client properties of the application
}

// move is a case with a source and a destination.
type move struct {
	*secured
	source, destination site
}

// at lets the case's own clients connect to a site.
func (m *move) at(s site) { m.srv, m.clientOptions = s.Server, s.opts }

func (m *move) saveFile(name, text string) string {
	path := filepath.Join(m.dir, name)
	m.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// inOtherCluster returns software that formats its folders with a cluster id of its own.
func inOtherCluster(sw node.Software) node.Software {
	format := sw.Format
	sw.Format = func(config, _ string, args ...string) *exec.Cmd {
		return format(config, "b3RoZXItY2x1c3Rlci1pZA", args...)
	}
	return sw
}

func (m *move) addDestination() {
	m.destination = site{Server: m.cluster.add(inOtherCluster(m.ours), node.Place{}), commands: m.saveFile("destination.properties", "")}
}

func (m *move) addOldKafka(release string, settings map[string]string) *node.Server {
	sw, err := apache.FetchWithZooKeeper(m.cache, release)
	m.check(err)
	s := m.formatNode(sw, node.Place{}, settings)
	m.check(s.Start())
	return s
}

// commandAt returns a command of gregor for a site.
func (m *move) commandAt(s site, args ...string) *exec.Cmd {
	return exec.Command(m.gregor(), append(args, "-b", s.Addr(), "--command-config", s.commands)...)
}

func (m *move) runAt(s site, args ...string) string {
	out, err := m.exec(m.commandAt(s, args...), "")
	m.check(err)
	return out
}

func (m *move) mirrorArguments(verb string) []string {
	return []string{"mirror", verb, "--source", m.source.Addr(), "--source-config", m.source.commands}
}

func (m *move) startMirror() *program {
	return m.startProgram(m.commandAt(m.destination, m.mirrorArguments("run")...))
}

// awaitCopy waits until the mirror has copied what a topic has now.
func (m *move) awaitCopy(topic string) {
	m.at(m.source)
	want := len(m.committed(topic))
	m.at(m.destination)
	m.soon(func() {
		if got := len(m.committed(topic)); got < want {
			m.fatalf("the copy of %s has %d records, want %d", topic, got, want)
		}
	})
}

func (m *move) promote() {
	m.runAt(m.destination, append(m.mirrorArguments("promote"), "--execute")...)
}

// wantsSameRecords compares the committed records of a topic in the source with those of one in the destination.
func (m *move) wantsSameRecords(topic, copied string) {
	read := func(s site, topic string) (lines []string) {
		m.at(s)
		for _, r := range m.committed(topic) {
			lines = append(lines, fmt.Sprintf("%d/%08d %d %q %q %q", r.Partition, r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers))
		}
		slices.Sort(lines)
		return lines
	}
	if want, got := read(m.source, topic), read(m.destination, copied); len(want) == 0 || !slices.Equal(got, want) {
		m.lostData("%s has other records than the source:\n%s\nwant\n%s", copied, clip(strings.Join(got, "\n")), clip(strings.Join(want, "\n")))
	}
}

// mirrorFromZooKeeper has a release without topic ids. Exactly-once needs at least Kafka 2.5 in today's Kafka Streams.
func mirrorFromZooKeeper(t *c) {
	m := &move{secured: t.secured()}
	defer m.end()
	m.source = site{Server: m.addOldKafka("2.6.3", nil), commands: m.saveFile("source.properties", "")}
	m.addDestination()
	m.moveApplication(true)
}

// mirrorFromSecuredKafka gives the mirror's user only the rights to read. The application relies on the ACLs that it copies.
func mirrorFromSecuredKafka(t *c) {
	t.useFollowed()
	m := &move{secured: t.secured()}
	defer m.end()
	m.more = map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node"}
	authority := m.stores(m.id, "PEM")["ssl.truststore.location"]
	add := func(sw node.Software, user string) site {
		return site{
			Server: m.addLogin(sw, node.Place{}, "SASL_SSL"),
			opts:   []kgo.Opt{kgo.DialTLSConfig(m.ca.Client()), kgo.SASL(scram.Auth{User: "admin", Pass: "admin-secret"}.AsSha512Mechanism())},
			commands: m.saveFile(user+".conf", fmt.Sprintf("security.protocol=sasl_ssl\nssl.ca.location=%s\n"+
				"sasl.mechanisms=SCRAM-SHA-512\nsasl.username=%s\nsasl.password=%[2]s-secret\n", authority, user)),
			application: fmt.Sprintf("security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=%s\n"+
				"sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=%s required username=shop password=\"shop-secret\";\n", authority, scramModule),
		}
	}
	m.source, m.destination = add(m.home.Light(), "mirror"), add(inOtherCluster(m.ours), "admin")
	m.addUsers(m.source, []string{"mirror", "shop"},
		kadm.NewACLs().Allow("User:mirror").Topics("*").Groups("*").Operations(kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs).ResourcePatternType(kadm.ACLPatternLiteral),
		kadm.NewACLs().Allow("User:mirror").Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs).ResourcePatternType(kadm.ACLPatternLiteral),
		kadm.NewACLs().Allow("User:shop").Topics("counts").Groups("counts").TransactionalIDs("counts").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternPrefixed))
	m.addUsers(m.destination, []string{"shop"}) // Kafka gives out no passwords
	m.moveApplication(false)
}

func (m *move) addUsers(s site, names []string, acls ...*kadm.ACLBuilder) {
	ctx, cancel := limited()
	defer cancel()
	m.at(s)
	adm := kadm.NewClient(m.kgo())
	defer adm.Close()
	for _, name := range names {
		user := kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: name + "-secret"}
		altered, err := adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{user})
		m.check(err)
		m.check(altered.Error())
	}
	for _, entries := range acls {
		created, err := adm.CreateACLs(ctx, entries)
		m.check(err)
		for _, entry := range created {
			m.check(entry.Err)
		}
	}
}

// mirrorFromOldestRelease copies a topic of Kafka 2.1 after a login, with the mirror and with two runs of a backup.
func mirrorFromOldestRelease(t *c) {
	m := &move{secured: t.secured()}
	defer m.end()
	m.source = site{
		Server: m.addOldKafka("2.1.1", map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN",
			"listener.name.plaintext.plain.sasl.jaas.config": plainModule + ` required user_ann="secret";`,
		}),
		opts:     []kgo.Opt{kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism())},
		commands: m.saveFile("source.conf", "security.protocol=sasl_plaintext\nsasl.mechanisms=PLAIN\nsasl.username=ann\nsasl.password=secret\n"),
	}
	m.addDestination()
	m.at(m.source)
	m.topic("orders", 1, "message.timestamp.difference.max.ms=3600000") // Kafka 4 has dropped this key
	mirror := m.startMirror()
	defer mirror.kill()
	folder := filepath.Join(m.dir, "backup")
	for round := range 2 {
		m.at(m.source)
		m.transact("writer", "orders", kgo.TryAbort, "aborted")
		m.transact("writer", "orders", kgo.TryCommit, "a", "b")
		m.committedAtLeast("orders", 2*(round+1))
		m.wants(m.runAt(m.source, "backup", "--to", folder, "--execute"), `^orders +1 +5 .* saved$`)
		m.awaitCopy("orders")
	}
	m.promote()
	m.wantsSameRecords("orders", "orders")
	m.runAt(m.destination, "restore", "orders", "--as", "restored", "--from", folder, "--execute")
	m.wantsSameRecords("orders", "restored")
}

// mirrorFinishedQueue switches a queue for which Apache Kafka still shows the start before its finished jobs.
func mirrorFinishedQueue(t *c, open func(*move)) {
	t.useFollowed()
	m := &move{secured: t.secured()}
	defer m.end()
	m.source = site{Server: m.cluster.add(m.home.Light(), node.Place{}), commands: m.saveFile("source.properties", "")}
	m.addDestination()
	produce := func(s site, lines string) {
		_, err := m.exec(m.commandAt(s, "produce", "jobs"), lines)
		m.check(err)
	}
	m.runAt(m.source, "topic", "create", "jobs")
	m.runAt(m.source, "share", "create", "workers", "jobs", "--from", "earliest")
	mirror := m.startMirror()
	defer mirror.kill()
	produce(m.source, strings.Repeat("finished\n", 100))
	m.runAt(m.source, "consume", "jobs", "--share", "workers", "-n", "100")
	m.awaitCopy("jobs")
	open(m)
	produce(m.destination, "new\n")
	m.wants(m.runAt(m.destination, "consume", "jobs", "--share", "workers", "-n", "1"), `^new$`)
}

func (m *move) failOverWithoutJobs() {
	m.soon(func() { m.wants(m.runAt(m.destination, "share", "describe", "workers"), `jobs +0 +100 +0`) })
	m.runAt(m.destination, "mirror", "promote", "--failover", "--execute")
}
