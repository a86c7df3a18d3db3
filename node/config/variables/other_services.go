package variables

import (
	"fmt"
	"regexp"
	"slices"
)

const (
	useRegistry = "remove this service, give the broker's service KAFKA_GREGOR_REGISTRY_LISTENER=:8081 and this service's ports, " +
		"and point the clients to the broker's name"
	useConsole = "give this service its former image, or run gregor's console in it with the command " +
		"'gregor console -b BROKER:PORT --listen :8080 --allow-anonymous'"
	keepImage = "give this service its former image, and change only that of the broker"
)

// otherServices are the programs beside a broker in Compose files, whose images get replaced by mistake. Their patterns match only
// variables of the program itself, and neither those of its clients nor those that Kubernetes sets for a Service.
var otherServices = []struct{ pattern, program, fix string }{
	{`SCHEMA_REGISTRY_(KAFKASTORE_.+|KAFKA_BROKERS|HOST_NAME|LISTENERS)`, "a schema registry", useRegistry},
	{`KARAPACE_KARAPACE_REST`, "Karapace's REST proxy", keepImage},
	{`KARAPACE_(BOOTSTRAP_URI|KARAPACE_REGISTRY)`, "the schema registry Karapace", useRegistry},
	{`(APICURIO|REGISTRY)_(KAFKASQL_.+|DATASOURCE_URL)|APICURIO_STORAGE_KIND`, "Apicurio Registry", keepImage + "; or, for Confluent's API, " + useRegistry},
	{`CONNECT_(BOOTSTRAP_SERVERS|GROUP_ID)|CONFIG_STORAGE_TOPIC`, "Kafka Connect", keepImage},
	{`KAFKA_REST_(BOOTSTRAP_SERVERS|ZOOKEEPER_CONNECT|HOST_NAME|LISTENERS)`, "the REST proxy", keepImage},
	{`KSQL_(BOOTSTRAP_SERVERS|LISTENERS)`, "ksqlDB", keepImage},
	{`CONTROL_CENTER_BOOTSTRAP_SERVERS|KAFKA_CLUSTERS_0_BOOTSTRAP_?SERVERS|KAFKA_BROKERCONNECT|AKHQ_CONFIGURATION`, "a web console", useConsole},
	{`ZOOKEEPER_(CLIENT_PORT|SERVER_ID|SERVERS)|ZOO_(MY_ID|SERVER_ID|SERVERS|PORT_NUMBER)|ALLOW_ANONYMOUS_LOGIN`, "ZooKeeper",
		"remove this service and each depends_on that names it, because gregor needs no ZooKeeper"},
}

// refuseOtherService returns an error if the variables are those of another program, where a node would begin a second cluster.
// Services may share a file of variables, so they are only ignored if others describe a broker.
func (t *translation) refuseOtherService() error {
	isBroker := slices.ContainsFunc([]string{keyRoles, keyListeners, keyAdvertised, keyZooKeeper, keyVoters, keyBootstrap, keyNodeID, keyBrokerID, keyRegistry}, t.has)
	names := t.names()
	for _, s := range otherServices {
		pattern := regexp.MustCompile("^(" + s.pattern + ")$")
		i := slices.IndexFunc(names, func(name string) bool { return pattern.MatchString(name) && t.Variables[name] != "false" })
		switch {
		case i < 0:
		case !isBroker:
			return fmt.Errorf("%s configures %s, but this image runs a broker: %s", names[i], s.program, s.fix)
		case s.fix == useRegistry && !t.has(keyRegistry):
			t.warn("%s is ignored: for a schema registry in this broker, set %s=:8081", names[i], Name(keyRegistry))
		}
	}
	return nil
}
