package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/login"
)

// Unenforced returns a line for each restriction that Apache Kafka would enforce with this configuration, and that the
// node does not. Each line names the replacement, and contains no secret. v includes the dynamic configuration, and
// stored is that of this node as the metadata has it.
func (n *Node) Unenforced(v *configs.Values, stored map[string]string) []string {
	listeners := n.ControllerListeners
	if n.Broker {
		ofBroker, err := n.BrokerListeners(v)
		if err != nil {
			ofBroker = n.Listeners
		}
		listeners = slices.Concat(ofBroker, listeners)
	}
	lines := slices.Concat(n.unenforcedPlugins(v), unenforcedSecurityManager(v))
	for _, e := range listeners {
		lines = append(lines, unenforcedListenerClasses(v, e)...)
		lines = append(lines, unenforcedDynamicKeys(v, e, stored)...)
		if strings.HasSuffix(e.Protocol, "SSL") {
			lines = append(lines, n.unenforcedJavaTLS(v, e)...)
		}
		if strings.HasPrefix(e.Protocol, "SASL_") {
			lines = append(lines, login.UnenforcedOptions(v, e.Name)...)
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// classReplacements maps the keys of classes that restrict clients to what replaces such a class.
var classReplacements = map[prop.String]string{
	prop.CreateTopicPolicyClassName: "set its limits with gregor.topic.rules.*",
	prop.AlterConfigPolicyClassName: "set its limits with gregor.topic.rules.* and with ACLs for ALTER_CONFIGS",
	prop.ClientQuotaCallbackClass:   "set its limits with 'gregor quota set'",
	prop.PrincipalBuilderClass: "name the clients with ssl.principal.mapping.rules or " +
		"sasl.oauthbearer.sub.claim.name, " +
		"deny those that it rejects with ACLs",
	prop.SSLEngineFactoryClass:    "admit the same clients with ssl.truststore.location and gregor.ssl.crl.location",
	prop.SSLTrustmanagerAlgorithm: "admit the same clients with ssl.truststore.location and gregor.ssl.crl.location",
}

func classNotEnforced(name string, key prop.String, class string) string {
	return fmt.Sprintf("%s: %s is not enforced, because gregor cannot load Java classes: %s, and then remove the key",
		name, class, classReplacements[key])
}

func (n *Node) unenforcedPlugins(v *configs.Values) (lines []string) {
	keys := []prop.String{prop.ClientQuotaCallbackClass}
	if n.Controller { // Kafka's brokers do not load the policies
		keys = append(keys, prop.CreateTopicPolicyClassName, prop.AlterConfigPolicyClassName)
	}
	for _, key := range keys {
		if class := v.String(key); class != "" {
			lines = append(lines, classNotEnforced(key.Name(), key, class))
		}
	}
	return lines
}

// unenforcedListenerClasses also finds the classes that only the dynamic configuration has.
func unenforcedListenerClasses(v *configs.Values, e configs.Endpoint) []string {
	lines := foreignTLSClasses(v, e)
	key := prop.PrincipalBuilderClass
	def, _ := configs.Lookup(configs.Broker, key.Name())
	if class := v.Listener(e.Name).String(key); class != "" && class != *def.Default {
		lines = append(lines, classNotEnforced(nameOnListener(v, e, key), key, class))
	}
	return lines
}

// nameOnListener returns the name under which a listener gets the value of a key.
func nameOnListener(v *configs.Values, e configs.Endpoint, key prop.String) string {
	if own := key.OfListener(strings.ToLower(e.Name)); v.IsSet(own) {
		return own.Name()
	}
	return key.Name()
}

// unenforcedDynamicKeys finds the checks of logins that Kafka reads from the dynamic configuration when it opens a
// listener. gregor reads them only from its file, because they can name files and servers.
func unenforcedDynamicKeys(v *configs.Values, e configs.Endpoint, stored map[string]string) (lines []string) {
	for name, value := range stored {
		listener, key, _ := configs.SplitListener(name)
		def, isKnown := configs.Lookup(configs.Broker, name)
		checksLogins := strings.HasPrefix(key, "sasl.server.") || strings.Contains(key, "oauthbearer.")
		if !isKnown || !checksLogins || listener != strings.ToLower(e.Name) || def.ModeAs(name) != configs.ReadOnly {
			continue
		}
		if inFile, _ := v.Raw(name); inFile != value {
			lines = append(lines, name+": this key is not enforced in the dynamic configuration: "+
				"add it to server.properties with the same value, or replace it there and delete the dynamic value")
		}
	}
	return lines
}
