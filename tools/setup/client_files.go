package setup

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

const (
	serversKey  = "bootstrap.servers"
	jaasKey     = "sasl.jaas.config"
	passwordKey = "sasl.password"
	trustKey    = "ssl.truststore.certificates"
)

// clientFiles are the configurations in a client's folder.
var clientFiles = []struct {
	name     string
	port     Port
	content  func(c Cluster, port Port, l login, trusted string) file
	timeouts file
}{
	{JavaFile, ClientPort, javaFile, javaTimeouts},
	{LibrdkafkaFile, ClientPort, librdkafkaFile, librdkafkaTimeouts},
	{ExternalJavaFile, ExternalPort, javaFile, javaTimeouts},
	{ExternalLibrdkafkaFile, ExternalPort, librdkafkaFile, librdkafkaTimeouts},
}

type login struct{ user, password string }

// bootstrapServers names at most three brokers, so that the clients' files stay valid while the cluster grows.
// The first broker of each rack comes first, so that a new client can connect while a rack is down.
func bootstrapServers(c Cluster, port Port) line {
	var brokers, others []Node
	seen := map[string]bool{}
	for _, n := range c.Brokers() {
		if seen[n.Rack] {
			others = append(others, n)
		} else {
			brokers = append(brokers, n)
		}
		seen[n.Rack] = true
	}
	brokers = append(brokers, others...)
	return set(serversKey, addresses(brokers[:min(len(brokers), replicas)], port))
}

// javaFile contains the authority's certificate, so that it works from any folder, and as a profile.
func javaFile(c Cluster, port Port, l login, trusted string) file {
	f := file{comment("For gregor's commands, Kafka's scripts, and Java clients since 2.7."), bootstrapServers(c, port)}
	if !c.Secure {
		return f
	}
	return append(f,
		set("security.protocol", "SASL_SSL"),
		set("sasl.mechanism", sasl.ScramSHA512),
		set(jaasKey, fmt.Sprintf("%s username=%q password=%q;", scramModule, l.user, l.password)),
		set("ssl.truststore.type", "PEM"),
		set(trustKey, trusted))
}

func librdkafkaFile(c Cluster, port Port, l login, _ string) file {
	f := file{
		comment("For kcat -F, and for librdkafka's clients in Python, Node.js, .NET and Rust."),
		bootstrapServers(c, port),
		comment("Without this key, a producer's retry can store a record twice. Consumers ignore it."),
		set("enable.idempotence", true),
		comment("Without this key, a consumer accepts records that were damaged on their way. Producers ignore it."),
		set("check.crcs", true),
		comment("Without this key, a key goes to another partition than from Java, so tombstones miss it. Consumers ignore it."),
		set("partitioner", "murmur2_random"),
	}
	if !c.Secure {
		return f
	}
	return append(f,
		set("security.protocol", "SASL_SSL"),
		set("sasl.mechanism", sasl.ScramSHA512),
		set("sasl.username", l.user),
		set(passwordKey, l.password),
		comment("librdkafka looks in the working directory. To run elsewhere, write the whole path."),
		set("ssl.ca.location", AuthorityFile))
}
