package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/node/inprocess"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

const (
	loopback = "127.0.0.1"
	// nodeUser is the name with which nodes log in to each other.
	nodeUser = "gregor-node"
)

// managed are the properties that the cluster must set by itself, with the option that replaces each.
var managed = map[string]string{
	prop.ProcessRoles.Name():                     "Nodes and Controllers",
	prop.NodeID.Name():                           "Nodes",
	prop.BrokerID.Name():                         "Nodes",
	prop.Listeners.Name():                        "Listen",
	prop.AdvertisedListeners.Name():              "Listen",
	prop.ControllerListenerNames.Name():          "Listen",
	prop.InterBrokerListenerName.Name():          "Listen",
	prop.SecurityInterBrokerProtocol.Name():      "TLS and Users",
	prop.ControllerQuorumVoters.Name():           "Controllers",
	prop.ControllerQuorumBootstrapServers.Name(): "Controllers",
	prop.LogDir.Name():                           "Dir and LogDirs",
	prop.LogDirs.Name():                          "Dir and LogDirs",
	prop.MetadataLogDir.Name():                   "Dir",
}

func checkProperties(props map[string]string) error {
	errs := []error{inprocess.RefuseUnknown(props)}
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if option := managed[key]; option != "" {
			errs = append(errs, fmt.Errorf("the cluster sets %s by itself, from %s: remove the property", key, option))
		}
	}
	return errors.Join(errs...)
}

// authorizes reports whether the options turn the authorizer on.
func (o Options) authorizes() bool {
	return len(o.ACLs) > 0 || slices.ContainsFunc(o.Users, func(u User) bool { return u.Super })
}

// nodesLogIn reports whether nodes need a principal of their own.
func (o Options) nodesLogIn() bool {
	hasAuthorizer := func(p map[string]string) bool { return p[prop.AuthorizerClassName.Name()] != "" }
	return len(o.Users) > 0 || o.authorizes() || hasAuthorizer(o.Properties) || slices.ContainsFunc(slices.Collect(maps.Values(o.NodeProperties)), hasAuthorizer)
}

// defaults returns the properties that suit a small cluster whose users wait for it.
func (o Options) defaults() map[string]string {
	p := inprocess.InternalTopics(o.Nodes)
	maps.Copy(p, map[string]string{
		prop.DefaultReplicationFactor.Name():                strconv.Itoa(min(o.Nodes, 3)),
		prop.OffsetsTopicNumPartitions.Name():               "5",
		prop.TransactionStateLogNumPartitions.Name():        "5",
		prop.ShareCoordinatorStateTopicNumPartitions.Name(): "5",
		prop.GroupInitialRebalanceDelayMs.Name():            "0",
		prop.LogRetentionCheckIntervalMs.Name():             "1000",
		// A node waits for the quorum as long as a test keeps the other nodes down.
		prop.InitialBrokerRegistrationTimeoutMs.Name(): "2147483647",
	})
	if o.Dir == "" { // the data ends with the cluster
		p[prop.GregorFsyncEnable.Name()] = "false"
	}
	return p
}

// properties returns the configuration of a node. Only a voter with a new disk must join the quorum.
func (c *Cluster) properties(m *member, joinsQuorum bool) map[string]string {
	p := c.o.defaults()
	c.addSecurity(p, m)
	if m.registry != "" {
		p[prop.GregorRegistryListener.Name()], p[prop.GregorRegistryBrokerListenerName.Name()] = m.registry, "CLIENT"
	}
	if joinsQuorum {
		p[prop.ControllerQuorumAutoJoinEnable.Name()] = "true"
	}
	for _, given := range []map[string]string{c.o.Properties, c.o.NodeProperties[m.ID]} {
		for key, value := range given {
			switch {
			case key == prop.ListenerSecurityProtocolMap.Name():
				value = inprocess.MergeProtocols(p[key], value)
			case key == "super.users" && p[key] != "":
				value += ";" + p[key]
			}
			p[key] = value
		}
	}
	if overrides := m.overrides.Load(); overrides != nil {
		maps.Copy(p, *overrides)
	}
	var roles, listeners, logDirs []string
	if m.isBroker() {
		roles, listeners = append(roles, "broker"), append(listeners, "CLIENT://"+m.Client, "INTERNAL://"+m.Internal)
	}
	if m.isController() {
		roles, listeners = append(roles, "controller"), append(listeners, "CONTROLLER://"+m.Controller)
	}
	for _, d := range m.disks[min(1, len(m.disks)-1):] {
		logDirs = append(logDirs, d.Dir())
	}
	maps.Copy(p, map[string]string{
		prop.NodeID.Name():                           strconv.Itoa(m.ID),
		prop.ProcessRoles.Name():                     strings.Join(roles, ","),
		prop.Listeners.Name():                        strings.Join(listeners, ","),
		prop.ControllerListenerNames.Name():          "CONTROLLER",
		prop.InterBrokerListenerName.Name():          "INTERNAL",
		prop.ControllerQuorumBootstrapServers.Name(): strings.Join(c.controllers, ","),
		prop.MetadataLogDir.Name():                   m.disks[0].Dir(),
		prop.LogDirs.Name():                          strings.Join(logDirs, ","),
	})
	return p
}

func (c *Cluster) addSecurity(p map[string]string, m *member) {
	transport := "PLAINTEXT"
	if c.o.TLS {
		transport = "SSL"
		p[prop.SSLKeystoreType.Name()], p[prop.SSLKeystoreLocation.Name()] = "PEM", c.authority.keyStore(m.ID)
		p[prop.SSLTruststoreType.Name()], p[prop.SSLTruststoreLocation.Name()] = "PEM", c.authority.trustStore(m.ID)
		p[prop.SSLAllowSANChanges.Name()] = "true" // for a certificate of the wrong host
	}
	clients, nodes := transport, transport
	if len(c.o.Users) > 0 {
		clients = "SASL_" + transport
		p[prop.SASLEnabledMechanisms.Name()] = "SCRAM-SHA-256,SCRAM-SHA-512"
		for _, mechanism := range []string{"scram-sha-256", "scram-sha-512"} {
			p["listener.name.client."+mechanism+".sasl.jaas.config"] = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
		}
	}
	if c.o.nodesLogIn() {
		nodes = "SASL_" + transport
		p[prop.SASLMechanismInterBrokerProtocol.Name()], p[prop.SASLMechanismControllerProtocol.Name()] = "PLAIN", "PLAIN"
		for _, listener := range []string{"listener.name.internal.", "listener.name.controller."} {
			p[listener+"sasl.enabled.mechanisms"] = "PLAIN"
			p[listener+"plain.sasl.jaas.config"] = fmt.Sprintf(
				`org.apache.kafka.common.security.plain.PlainLoginModule required username="%s" password="%s" user_%[1]s="%[2]s";`, nodeUser, c.nodePassword)
		}
		p["super.users"] = "User:" + nodeUser
	}
	p[prop.ListenerSecurityProtocolMap.Name()] = "CLIENT:" + clients + ",INTERNAL:" + nodes + ",CONTROLLER:" + nodes
	if c.o.authorizes() {
		p[prop.AuthorizerClassName.Name()] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	}
	for _, u := range c.o.Users {
		if u.Super {
			p["super.users"] += ";User:" + u.Name
		}
	}
}
