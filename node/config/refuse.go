package config

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// refuse returns an error for each unsupported setting that would be dangerous to ignore. For example,
// a port that should require authentication could be open to everybody. Each error has one line.
func (n *Node) refuse() error {
	return errors.Join(n.refuseListenerKeys(), n.refuseAuthorizer(), n.refuseClasses(), n.refuseSharedPort(prop.GregorHTTPListener, n.Values.String(prop.GregorHTTPListener)),
		n.refuseUnknownHosts(), n.readRegistry(),
		RefuseOpenListeners(n.Values, slices.Concat(n.Listeners, n.ControllerListeners)), n.refuseAuditTopic(),
		n.refuseHTTPSecurity(), n.refuseGroupsClaim(), n.refuseMisplacedChecks())
}

// StandardAuthorizer is the only authorizer that gregor supports, because gregor cannot load Java
// classes.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// refuseAuthorizer returns an error for authorizers other than StandardAuthorizer, for principal
// builders, and for super users that are not valid principals.
func (n *Node) refuseAuthorizer() error {
	switch class := n.Values.String(prop.AuthorizerClassName); class {
	case "":
		return nil
	case StandardAuthorizer:
		key := prop.PrincipalBuilderClass // with another builder, the names of the principals would differ from the names in the access rules
		if d, _ := configs.Lookup(configs.Broker, key.Name()); n.Values.String(key) != *d.Default {
			return fmt.Errorf("%s: %s: gregor cannot load Java classes, and the authorizer would not know the "+
				"principals: %s, and then remove the key", key, n.Values.String(key), classReplacements[key])
		}
		_, err := authz.New(n.Values.Props()["super.users"], false)
		return err
	default:
		return fmt.Errorf("authorizer.class.name: %s: gregor supports only Kafka's standard authorizer: rewrite "+
			"the rules as ACLs, remove allow.everyone.if.no.acl.found, and then set %s", class, StandardAuthorizer)
	}
}

// refuseGroupsClaim returns an error if the node would register as one that applies the ACLs of groups, but would not apply them.
func (n *Node) refuseGroupsClaim() error {
	key := prop.GregorACLGroupsClaim
	for _, name := range sortedKeys(n.Values.Props()) {
		if strings.HasSuffix(name, "."+key.Name()) {
			return fmt.Errorf("%s: the claim applies to all listeners: write %s", name, key)
		}
	}
	if n.Values.String(key) != "" && n.Values.String(prop.AuthorizerClassName) == "" {
		return fmt.Errorf("%s needs an authorizer: set authorizer.class.name=%s", key, StandardAuthorizer)
	}
	return nil
}

// refuseMisplacedChecks returns an error if a key that rejects clients has a prefix with which it applies to nothing.
func (n *Node) refuseMisplacedChecks() error {
	protocols, _ := n.Values.ProtocolMap() // Load has validated it
	lists, claims := prop.GregorSSLCRLLocation.Name(), prop.GregorOauthbearerRequiredClaims.Name()
	effective := []string{lists, claims}
	for _, listener := range append(slices.Collect(maps.Keys(protocols)), HTTPListener, RegistryListener, ExporterListener, "console") {
		prefix := "listener.name." + strings.ToLower(listener) + "."
		effective = append(effective, prefix+lists, prefix+claims, prefix+"oauthbearer."+claims)
	}
	for _, name := range sortedKeys(n.Values.Props()) {
		if (strings.HasSuffix(name, lists) || strings.HasSuffix(name, claims)) && !slices.Contains(effective, name) {
			return fmt.Errorf("%s applies to no listener: "+
				"write a name of listener.security.protocol.map in lower case", name)
		}
	}
	return nil
}

// refuseSharedPort returns an error if the HTTP port of a key is also the port of a listener.
func (n *Node) refuseSharedPort(key prop.String, address string) error {
	host, text, err := net.SplitHostPort(address)
	port, numErr := strconv.Atoi(text)
	if err != nil || numErr != nil || port == 0 {
		return nil // another check has already refused an invalid address
	}
	for _, e := range slices.Concat(n.ControllerListeners, n.Listeners) {
		if e.Port == port && (e.Host == host || anyAddress(e.Host) || anyAddress(host)) {
			return fmt.Errorf("%s: %s is also the port of %s: choose another one", key, n.Values.String(key), e)
		}
	}
	return nil
}

// refuseUnknownHosts returns an error if connection limits are set for a host name that cannot be
// resolved. Kafka refuses such names too.
func (n *Node) refuseUnknownHosts() error {
	for host := range n.Values.ConnectionOverrides() {
		if _, err := net.LookupHost(host); err != nil {
			return fmt.Errorf("max.connections.per.ip.overrides: %w: correct the host", err)
		}
	}
	return nil
}

func anyAddress(host string) bool { return host == "" || host == "0.0.0.0" || host == "::" }

// withoutZooKeeper returns an error for a configuration that uses ZooKeeper.
func withoutZooKeeper(props map[string]string) error {
	if props["zookeeper.connect"] == "" || strings.TrimSpace(props[prop.ProcessRoles.Name()]) != "" {
		return nil
	}
	return errors.New("zookeeper.connect: ZooKeeper is no longer supported, as in Apache Kafka 4: migrate the cluster to KRaft with Apache Kafka 3.9 first, or create a new one with process.roles, node.id and controller.quorum.bootstrap.servers")
}
