package setup

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

const (
	replicas     = 3
	adminUser    = "admin"
	nodeUser     = "node"
	bootstrapKey = "controller.quorum.bootstrap.servers"
	firstUserKey = "gregor.format.scram"
	scramModule  = "org.apache.kafka.common.security.scram.ScramLoginModule required"
	plainModule  = "org.apache.kafka.common.security.plain.PlainLoginModule required"
)

// nodeFile returns the server.properties of a node.
func nodeFile(c Cluster, n Node) file {
	f := file{
		comment("Node " + n.Name() + ". You may edit this file."),
		set("process.roles", n.Roles),
		set("node.id", n.ID),
		set("log.dirs", "data"),
		comment("Keep this key. With it, the first start formats log.dirs, and relative paths begin at this file's folder."),
		set("gregor.format.cluster.id", c.ID),
	}
	f = append(f, network(c, n)...)
	f = append(f, replication(c, n)...)
	if c.Secure {
		f = append(f, security(c, n)...)
	}
	return append(f, monitoring(c, n)...)
}

func addresses(nodes []Node, p Port) string {
	var list []string
	for _, n := range nodes {
		if address := n.advertisedAddress(p); address != "" {
			list = append(list, address)
		}
	}
	return strings.Join(list, ",")
}

func (n Node) listeners(address func(Port) string) string {
	var list []string
	if n.isBroker() {
		list = append(list, "CLIENTS://"+address(ClientPort), "BROKERS://"+address(BrokerPort))
	}
	if n.isController() {
		list = append(list, "CONTROLLER://"+address(ControllerPort))
	}
	if n.External != "" {
		list = append(list, externalListener+"://"+address(ExternalPort))
	}
	return strings.Join(list, ",")
}

func network(c Cluster, n Node) file {
	protocol := "PLAINTEXT"
	if c.Secure {
		protocol = "SASL_SSL"
	}
	protocols := fmt.Sprintf("CLIENTS:%s,BROKERS:%[1]s,CONTROLLER:%[1]s", protocol)
	if n.External != "" {
		protocols += "," + externalListener + ":" + protocol
	}
	f := file{
		section("Applications connect to CLIENTS. Nodes connect to BROKERS and CONTROLLER."),
		set("listeners", n.listeners(n.boundAddress)),
		set("advertised.listeners", n.listeners(n.advertisedAddress)),
		set("listener.security.protocol.map", protocols),
		set("inter.broker.listener.name", "BROKERS"),
		set("controller.listener.names", "CONTROLLER"),
		set(bootstrapKey, addresses(c.Controllers(), ControllerPort)),
	}
	if n.isController() {
		f = append(f, set("controller.quorum.auto.join.enable", true))
	}
	return f
}

func replication(c Cluster, n Node) file {
	possible := min(len(c.Brokers()), replicas)
	// min.insync.replicas is 2 even for one broker. The first start stores the value for the whole cluster, which may
	// grow, and a partition with one replica accepts writes nevertheless.
	f := file{
		section("Replication and failover. Keep these values equal on all nodes."),
		set("default.replication.factor", possible),
		set("min.insync.replicas", 2),
		set("gregor.failure.timeout.ms", 2000),
	}
	if possible < replicas {
		for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
			f = append(f, set(topic+".replication.factor", possible))
		}
	}
	if n.isBroker() && n.Rack != "" {
		f = append(f, section("Replicas are spread over the racks. Consumers with client.rack read in their own rack."),
			set("broker.rack", n.Rack),
			set("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"))
	} else if n.Rack != "" {
		f = append(f, section("With this key, gregor doctor checks that the quorum survives the loss of a rack."),
			set("broker.rack", n.Rack))
	}
	return f
}

// security lets nodes log in with PLAIN, because a starting controller does not know the SCRAM users yet.
func security(c Cluster, n Node) file {
	f := file{
		section("TLS. The node notices a new node.pem without a restart."),
		set("ssl.keystore.type", "PEM"),
		set("ssl.keystore.location", KeyStoreFile),
		set("ssl.truststore.type", "PEM"),
		set("ssl.truststore.location", AuthorityFile),
		section("Users log in with SCRAM. Nodes log in with PLAIN, and share one password."),
		set("gregor.require.authentication", true),
		set("sasl.enabled.mechanisms", "PLAIN"),
		set("sasl.mechanism.inter.broker.protocol", "PLAIN"),
		set("sasl.mechanism.controller.protocol", "PLAIN"),
		set(plainKey("brokers"), c.nodeLogin.module(nil)),
		set(plainKey("controller"), c.nodeLogin.module(nil)),
	}
	if n.isBroker() {
		f = append(f, userLogins("clients")...)
	}
	if n.External != "" {
		f = append(f, userLogins("external")...)
	}
	if n.isController() {
		f = append(f, set("listener.name.controller.sasl.enabled.mechanisms", "PLAIN,"+sasl.ScramSHA512),
			set("listener.name.controller.scram-sha-512.sasl.jaas.config", scramModule+";"),
			comment("The first user of the cluster. Later, gregor user changes the users."),
			set(firstUserKey, c.adminCredential()))
	}
	return append(f, section("All other users need ACLs."),
		set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		set("super.users", "User:"+adminUser+";User:"+c.nodeLogin.user))
}

// userLogins also offers PLAIN, with the same users, for the clients that lack SCRAM.
func userLogins(listener string) file {
	prefix := "listener.name." + listener + "."
	return file{
		set(prefix+"sasl.enabled.mechanisms", sasl.ScramSHA512+","+sasl.Plain),
		set(prefix+"scram-sha-512."+jaasKey, scramModule+";"),
		set(plainKey(listener), plainModule+` scramUsers="true";`),
	}
}

// adminCredential uses the cluster's random id as its salt, so that each run writes the same line.
func (c Cluster) adminCredential() string {
	salted, _ := sasl.Hashes[sasl.ScramSHA512].SaltPassword(c.adminPassword, []byte(c.ID), sasl.MinIterations) // these sizes are valid
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("%s=[name=%s,salt=%q,saltedpassword=%q]", sasl.ScramSHA512, adminUser, encode([]byte(c.ID)), encode(salted))
}

func monitoring(c Cluster, n Node) file {
	f := file{
		section("The audit log. While its file exists, the node does not start with empty log.dirs."),
		set("gregor.audit.log.file", "logs/audit.log"),
		set("gregor.audit.log.topic", "audit"),
		section("Metrics and health checks."),
		set("gregor.http.listener", n.boundAddress(HTTPPort)),
	}
	if c.Secure {
		f = append(f, set("gregor.http.ssl.enable", true), set("gregor.http.metrics.token", c.metricsToken))
	}
	if !n.isBroker() {
		return f
	}
	console := "https://" + n.boundAddress(ConsolePort)
	if !c.Secure {
		console = strings.TrimPrefix(c.ConsoleURL(n), "http://")
	}
	return append(f, section("The web console."),
		set("gregor.console.listener", console),
		set("gregor.console.broker.listener.name", "CLIENTS"))
}

// ConsoleURL returns the address of a broker's console. Without logins, only the broker's machine can reach it.
func (c Cluster) ConsoleURL(n Node) string {
	if c.Secure {
		return "https://" + n.Address(ConsolePort)
	}
	if !configs.IsLoopback(n.Host) {
		n.Host = "localhost"
	}
	return "http://" + n.Address(ConsolePort)
}
