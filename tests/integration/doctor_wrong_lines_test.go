package integration

// wrongLine describes the mistakes in one line of a node's file.
type wrongLine struct {
	// values are plausible wrong values. "A => B" replaces the expression A in the right value.
	values []string
	// cause matches a message that names the cause without the key.
	cause             string
	firstStartDiffers bool
	// ofCluster matches doctor's line if the founder's first start has passed the mistake on to the whole cluster.
	ofCluster string
	// harmlessIn matches the names of the cases that nothing must report.
	harmlessIn, because string
}

var (
	wrongNodeLogin = wrongLine{values: []string{`password="\w+" => password="old"`, `user_node="\w+" => user_node="old"`},
		cause: "SASL_AUTHENTICATION_FAILED"}
	wrongMechanism   = wrongLine{values: []string{"SCRAM-SHA-512"}, cause: `replace \S+ in .* sasl.mechanism|scram-sha-512.sasl.jaas.config: username and password are missing`}
	wrongScramModule = wrongLine{values: []string{"scram.Scram => plain.Plain"}}.
				harmless(".", "SCRAM reads its users from the metadata, and only Apache Kafka needs this line")
)

func (w wrongLine) harmless(cases, because string) wrongLine {
	w.harmlessIn, w.because = cases, because
	return w
}

// wrongLines must contain each key that gregor init writes.
var wrongLines = map[string]wrongLine{
	"process.roles": {values: []string{"broker", "controller", "broker,controller"}, cause: "(controller|broker) role|at least one broker advertised listener"},
	"node.id": {values: []string{`\d$ => 3`}, cause: "DUPLICATE_BROKER_REGISTRATION",
		// The quorum does not list a second process with its leader's id, so doctor can name only the address.
		ofCluster: "has only 2 voters, and is missing", firstStartDiffers: true},
	"log.dirs": wrongLine{values: []string{"date"}, firstStartDiffers: true}.
		harmless("first.*wrong", "a new node may use any directory"),
	"gregor.format.cluster.id": {values: []string{"5L6g3nShT-eMCtK--X86sw"}, cause: "cluster id|not formatted", firstStartDiffers: true},
	"gregor.format.scram": wrongLine{values: []string{"name=admin => name=root"}, ofCluster: "rejects the user",
		firstStartDiffers: true}.
		harmless("restart|follower|combined", "only the founder's first start creates users"),

	"listeners": {values: []string{`:\d+$ => :21999`, `:\d+, => :21998,`}, cause: "nothing listens|connection refused"},
	"advertised.listeners": wrongLine{values: []string{`:\d+$ => :21999`, `:\d+,B => :21998,B`}, cause: ":2199[89]", firstStartDiffers: true}.
		harmless("dropped", "the listeners of these nodes name their hosts"),
	"listener.security.protocol.map": wrongLine{cause: "security of listener|plaintext|TLS",
		values: []string{"CLIENTS:SASL_SSL => CLIENTS:SASL_PLAINTEXT", "BROKERS:SASL_SSL => BROKERS:SSL", "CONTROLLER:SASL_SSL => CONTROLLER:SASL_PLAINTEXT"}}.
		harmless("(follower|founder).*wrong1", "a controller does not use the clients' listener"),
	"inter.broker.listener.name":          {values: []string{"CLIENTS"}, cause: "(?i)listener.*clients|inter-broker communication"},
	"controller.listener.names":           {values: []string{"BROKERS"}, cause: "inter.broker.listener.name must"},
	"controller.quorum.bootstrap.servers": {values: []string{",.* => ", `:\d+ => :21999`}, firstStartDiffers: true},
	"controller.quorum.auto.join.enable": {values: []string{"false"}, cause: "(not|neither) a voter",
		firstStartDiffers: true},

	"default.replication.factor": {values: []string{"2"}, firstStartDiffers: true},
	"min.insync.replicas": wrongLine{values: []string{"1", "3"}, ofCluster: "min.insync.replicas=2 in the file has no effect", firstStartDiffers: true}.
		harmless("dropped", "the cluster stores the value of its first start"),
	"gregor.failure.timeout.ms": {values: []string{"20000", "2"}},
	"broker.rack":               {values: []string{"zone-1"}},
	"replica.selector.class":    {values: []string{"RackAwareReplicaSelector"}},

	"ssl.keystore.type":       {values: []string{"PKCS12"}},
	"ssl.keystore.location":   {values: []string{"ca.pem"}, cause: "key store .*ca.pem: 0 private keys"},
	"ssl.truststore.type":     {values: []string{"PKCS12"}, cause: "set the store's type to PEM"},
	"ssl.truststore.location": {values: []string{"node.pem"}, cause: "unknown authority"},

	"gregor.require.authentication": {values: []string{"false"}},
	"sasl.enabled.mechanisms": wrongLine{values: []string{"SCRAM-SHA-512"}}.
		harmless("follower|founder", "the only listener of a controller has its own mechanisms"),
	"sasl.mechanism.inter.broker.protocol": wrongMechanism,
	"sasl.mechanism.controller.protocol":   wrongMechanism,
	"listener.name.brokers.plain.sasl.jaas.config": wrongNodeLogin.
		harmless("(follower|founder).*wrong2", "a controller accepts no logins for the brokers' listener"),
	"listener.name.controller.plain.sasl.jaas.config": wrongNodeLogin.
		harmless("_broker_.*wrong2", "a broker accepts no logins for the controllers' listener"),
	"listener.name.clients.sasl.enabled.mechanisms":           {values: []string{"SCRAM-SHA-256"}, cause: "(?i)mechanism"},
	"listener.name.clients.plain.sasl.jaas.config":            {values: []string{"true => yes"}, cause: "scramUsers"},
	"listener.name.controller.sasl.enabled.mechanisms":        {values: []string{"SCRAM-SHA-512"}, cause: "(?i)mechanism|security of listener"},
	"listener.name.clients.scram-sha-512.sasl.jaas.config":    wrongScramModule,
	"listener.name.controller.scram-sha-512.sasl.jaas.config": wrongScramModule,

	"authorizer.class.name": {values: []string{"kafka.security.authorizer.AclAuthorizer"}},
	"super.users":           {values: []string{"User:admin", "User:node", "; => ,"}, cause: "is missing the permission CLUSTER_ACTION|may not describe", firstStartDiffers: true},

	"gregor.audit.log.file": wrongLine{values: []string{"log/audit.log", "logs"}}.
		harmless("wrong1", "the entries still reach a file and the topic"),
	"gregor.audit.log.topic": {values: []string{"audit-log"}},
	"gregor.http.listener":   {values: []string{`:\d+$ => `}},
	"gregor.http.ssl.enable": {values: []string{"false"}},
	"gregor.http.metrics.token": wrongLine{values: []string{"ANOTHERTOKENOFTHESAMELENGTH"}}.
		harmless("wrong", "the metrics stay protected, and Prometheus shows that it is refused"),
	"gregor.console.listener": wrongLine{values: []string{`:\d+$ => `}}.
		harmless(".", "only this node's console is affected, which simulated nodes do not run"),
	"gregor.console.broker.listener.name": wrongLine{values: []string{"CLIENT"}}.
		harmless(".", "only this node's console is affected, which simulated nodes do not run"),
}
