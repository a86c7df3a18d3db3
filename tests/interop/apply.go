package main

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// appliedFile is written as gregor export prints it.
const appliedFile = `topics:
  - name: "1.10"
    partitions: 2
    replicas: 1
    config:
      cleanup.policy: compact,delete
      retention.ms: "86400000"
queues:
  - name: packers
    topics: ["1.10"]
    config:
      errors.deadletterqueue.topic.name: none
      gregor.share.retry.backoff.ms: "0"
      share.record.lock.duration.ms: "20000"
acls:
  - principal: User:shop
    operations: [read, write]
    topic: shop.
    prefixed: true
quotas:
  - user: shop
    config:
      producer_byte_rate: 1 MiB/s
`

// apply runs gregor apply and gregor export against Apache Kafka, which reveals no credentials.
func (s *suite) apply() {
	if s.home == "" {
		s.skip("apply/", "Apache Kafka could not be fetched", 1)
		return
	}
	s.run("apply/apache-kafka", applyToKafka)
}

func applyToKafka(t *c) {
	m := &move{secured: t.secured()}
	defer m.end()
	m.more = map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	}
	kafka := site{
		Server: m.addLogin(m.home.Light(), node.Place{}, "SASL_PLAINTEXT"),
		commands: m.saveFile("admin.conf", "security.protocol=sasl_plaintext\n"+
			"sasl.mechanisms=SCRAM-SHA-512\nsasl.username=admin\nsasl.password=admin-secret\n"),
	}
	execute := []string{"--execute"}
	apply := func(file, users, password string, wantPlan ...string) {
		m.saveFile("password", password)
		args := []string{"apply", m.saveFile("cluster.yaml", file+users), "--prune=users,acls,quotas,settings", "--scope=*"}
		t.wants(m.runAt(kafka, slices.Concat(args, execute)...), wantPlan...)
		m.awaitSuccess(kafka, append(args, "--check"))
		exported := m.runAt(kafka, "export")
		before, after, _ := strings.Cut(file, "acls:")
		if !strings.Contains(exported, "\n"+before+"users:") || !strings.HasSuffix(exported, "acls:"+after) {
			t.fatalf("the export differs from the file:\n%s", exported)
		}
	}
	const shop = "users: [{name: shop, passwordFile: password, keepManualPassword: true}]"
	changed := strings.NewReplacer("partitions: 2", "partitions: 3", "86400000", "1000", "read, write", "read",
		"producer_", "consumer_", "      cleanup.policy: compact,delete\n", "").Replace(appliedFile)
	apply(appliedFile, shop, "first", `\+ user shop`)
	_, err := m.exec(m.commandAt(kafka, "produce", "1.10", "-k", ":"), "key:value\n")
	m.check(err)
	execute = []string{"--execute", "--confirm-deletion", "1.10"}
	apply(changed, shop, "second", "~ user shop: password", "1000 .*CAN DELETE RECORDS", "- acl .* WRITE", "- quota producer")
	execute = []string{"--execute"}
	apply(changed, "users: []", "", "- user shop")
}

// awaitSuccess repeats a command, because Kafka's controller responds before the broker shows a change.
func (m *move) awaitSuccess(s site, args []string) {
	for end := time.Now().Add(waitLimit); ; time.Sleep(200 * time.Millisecond) {
		if _, err := m.exec(m.commandAt(s, args...), ""); err == nil || time.Now().After(end) {
			m.check(err)
			return
		}
	}
}
