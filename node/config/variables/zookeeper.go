package variables

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// replaceZooKeeper turns a single broker with a ZooKeeper into a combined node. Many Compose files have one, and
// Testcontainers configures one if the image's tag looks older than KRaft. The brokers of a cluster are refused, because
// each would begin a cluster of its own.
func (t *translation) replaceZooKeeper() {
	if !t.has(keyZooKeeper) || t.has(keyRoles) {
		return
	}
	if server, key := t.remoteZooKeeper(), t.clusterKey(); server != "" && key != "" {
		t.fail("%s names the ZooKeeper %s, and %s=%s means several nodes, but gregor uses only KRaft, like Apache Kafka 4: "+
			"for one new node remove both settings; for a new cluster set %s and %s; migrate an existing cluster to KRaft with Kafka 3.9 first",
			t.describe(keyZooKeeper), server, t.describe(key), t.Properties[key], Name(keyRoles), Name(keyVoters))
		return
	}
	t.warn("%s is ignored: this node starts alone as its own controller, and needs no ZooKeeper", t.describe(keyZooKeeper))
	t.unset(keyZooKeeper)
	if strings.TrimSpace(t.Properties[keyBrokerID]) == "-1" { // ZooKeeper would choose the id
		t.unset(keyBrokerID)
	}
	t.replaceAuthorizer()
	t.ZooKeeperStyle = true
}

// zooKeeperAuthorizers keep their ACLs in ZooKeeper. They decide like the authorizer of KRaft, and have the same settings.
var zooKeeperAuthorizers = []string{"kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"}

func (t *translation) replaceAuthorizer() {
	const standard = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	if class := strings.TrimSpace(t.Properties[keyAuthorizer]); slices.Contains(zooKeeperAuthorizers, class) {
		t.warn("%s: %s replaces %s, and knows none of the ACLs in ZooKeeper: add them with 'gregor acl', or with kafka-acls --bootstrap-server",
			t.describe(keyAuthorizer), standard, class)
		t.Properties[keyAuthorizer] = standard
	}
}

// remoteZooKeeper returns a ZooKeeper on another machine, or "".
func (t *translation) remoteZooKeeper() string {
	servers, _, _ := strings.Cut(t.Properties[keyZooKeeper], "/")
	for _, server := range items(servers) {
		host, _, err := net.SplitHostPort(server)
		if err != nil {
			host = server
		}
		if !configs.IsLoopback(host) && host != t.HostName {
			return server
		}
	}
	return ""
}

// clusterKey returns a key whose value shows that the broker is one of several nodes, or "".
func (t *translation) clusterKey() string {
	for _, key := range slices.Concat([]string{keyBrokerID, keyNodeID, keyDefaultFactor}, internalFactors) {
		if n, _ := strconv.Atoi(strings.TrimSpace(t.Properties[key])); n > 1 {
			return key
		}
	}
	for _, key := range []string{keyVoters, keyBootstrap} { // a migration to KRaft has begun
		if t.has(key) {
			return key
		}
	}
	return ""
}
