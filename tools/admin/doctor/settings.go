package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// These keys belong to the authorizer, so the table of settings lacks them.
const (
	superUsers    = "super.users"
	allowEveryone = "allow.everyone.if.no.acl.found"
)

// scope selects the nodes on which a setting has an effect.
type scope func(nodeReport) bool

func allNodes(nodeReport) bool         { return true }
func brokerRole(n nodeReport) bool     { return n.Broker }
func controllerRole(n nodeReport) bool { return n.Controller }

// agreement says which differences of a setting are findings. All other differences are notes.
type agreement int

const (
	advised     agreement = iota // none
	withinRoles                  // between two brokers, or between two controllers
	// onControllers is like withinRoles, and the controllers must also have the setting if the brokers have it.
	onControllers
	everywhere
)

// comparison is a group of settings whose difference has the same effect.
type comparison struct {
	scope     scope
	agreement agreement
	effect    string
	keys      []string
}

func names(keys ...prop.Any) (out []string) {
	for _, key := range keys {
		out = append(out, key.Name())
	}
	return out
}

const permissionsDiffer = "a user's permissions depend on the node that gets the request"

var comparisons = []comparison{
	{allNodes, everywhere, permissionsDiffer, append(names(prop.AuthorizerClassName, prop.GregorACLGroupsClaim), allowEveryone)},
	{allNodes, withinRoles, permissionsDiffer, []string{superUsers}},
	{allNodes, onControllers, "the audit log is missing the entries of some nodes", names(prop.GregorAuditLogFile, prop.GregorAuditLogTopic)},
	{allNodes, withinRoles, "durability depends on which node creates or leads a topic",
		names(prop.DefaultReplicationFactor, prop.MinInsyncReplicas)},
	{controllerRole, withinRoles, "the cluster's behaviour changes with the active controller",
		names(prop.UncleanLeaderElectionEnable, prop.DeleteTopicEnable, prop.GregorBalanceAutoEnable, prop.GregorTopicRulesNamePattern,
			prop.GregorTopicRulesMinReplicas, prop.GregorTopicRulesMaxPartitions, prop.GregorTopicRulesSettings, prop.GregorTopicRulesExemptPattern)},
	{brokerRole, advised, "only some replicas keep their old records", names(prop.GregorRetentionSuspended)},
	{brokerRole, withinRoles, "the replicas of a partition may share a rack", names(prop.BrokerRack)},
	{allNodes, advised, "failover time depends on which node fails", names(prop.GregorFailureTimeoutMs)},
	{allNodes, advised, "some nodes are less protected than others",
		names(prop.GregorRequireAuthentication, prop.GregorAuditLogFailure, prop.GregorHTTPSSLEnable, prop.GregorHTTPMetricsToken)},
	{allNodes, advised, "some nodes have no metrics and health checks", names(prop.GregorHTTPListener)},
	{allNodes, advised, "a node without it uses log.dir, which is in /tmp by default", names(prop.LogDirs)},
	{controllerRole, advised, "only some controllers join the quorum automatically",
		names(prop.ControllerQuorumAutoJoinEnable)},
	{brokerRole, advised, "the result of a request depends on the broker that gets it",
		names(prop.OffsetsTopicReplicationFactor, prop.TransactionStateLogReplicationFactor, prop.ShareCoordinatorStateTopicReplicationFactor,
			prop.AutoCreateTopicsEnable, prop.NumPartitions, prop.MessageMaxBytes, prop.ReplicaSelectorClass)},
}

// ownValues are the keys for which each node has a value of its own. Only their presence is compared.
var ownValues = names(prop.GregorAuditLogFile, prop.BrokerRack, prop.GregorHTTPListener, prop.LogDirs)

func comparedKeys() (keys []string) {
	for _, c := range comparisons {
		keys = append(keys, c.keys...)
	}
	return keys
}

// compareSettings is a check that reports the settings and listeners in which the nodes differ.
func (r nodeChecks) compareSettings() {
	for _, c := range comparisons {
		for _, key := range c.keys {
			r.compare(c, key, func(n nodeReport) (string, bool) {
				value, known := n.Settings[key]
				if value != "" && slices.Contains(ownValues, key) {
					value = extensions.HiddenValue
				}
				return value, known
			})
		}
	}
	listeners := map[string]string{}
	for _, n := range r.nodes {
		maps.Copy(listeners, n.Listeners)
	}
	c := comparison{scope: allNodes, agreement: withinRoles, effect: "the nodes do not accept the same clients"}
	for _, name := range slices.Sorted(maps.Keys(listeners)) {
		r.compare(c, "the security of listener "+name, func(n nodeReport) (string, bool) {
			value, known := n.Listeners[name]
			return value, known
		})
	}
}

// compare names the nodes whose value differs from the most frequent one.
func (r nodeChecks) compare(c comparison, subject string, valueOf func(nodeReport) (string, bool)) {
	var all groups[string]
	ofBrokers, ofControllers := map[string]bool{}, map[string]bool{}
	for _, n := range r.nodes {
		value, known := valueOf(n)
		if !known || !c.scope(n) {
			continue
		}
		all.addNode(value, n)
		if n.Broker {
			ofBrokers[value] = true
		}
		if n.Controller {
			ofControllers[value] = true
		}
	}
	if len(all.keys) < 2 {
		return
	}
	differsInRole := len(ofBrokers) > 1 || len(ofControllers) > 1
	mustAgreeInRole := c.agreement != advised
	missingOnController := c.agreement == onControllers && ofControllers[""]
	isFinding := c.agreement == everywhere || (mustAgreeInRole && differsInRole) || missingOnController
	slices.SortStableFunc(all.keys, func(a, b string) int { return len(all.names[b]) - len(all.names[a]) })
	usual := all.keys[0]
	for _, value := range all.keys[1:] {
		where := all.location(value)
		problem := fmt.Sprintf("%s is %s, but %s on %s; so %s", subject, cmp.Or(value, "not set"), cmp.Or(usual, "not set"), nameList(all.names[usual]), c.effect)
		if isFinding {
			r.addAt(SettingsDiffer, where, problem, "Correct the files that are wrong, and restart their nodes one at a time")
		} else {
			r.note(where.name, problem, "Correct the files unless this is intended")
		}
	}
}

// overrides is a check that reports the values in files that have no effect. An operator has usually set the dynamic
// value on purpose. But the cluster stores min.insync.replicas by itself, and a lower value than the file's can lose records.
func (r nodeChecks) overrides() {
	type override struct {
		extensions.Override
		resource string
	}
	var all groups[override]
	for _, n := range r.nodes {
		for _, o := range n.Overrides {
			resource := "broker"
			if o.OfNode {
				resource = fmt.Sprint("broker ", n.Node)
			}
			all.addNode(override{o, resource}, n)
		}
	}
	for _, o := range all.keys {
		where := all.location(o)
		problem := fmt.Sprintf("%s=%s in the file has no effect, because the dynamic value %s=%s overrides it", o.FileKey, o.FileValue, o.Key, o.Value)
		command := fmt.Sprintf("unset %s %s", o.resource, o.Key)
		isMinInSync := o.Key == prop.MinInsyncReplicas.Name()
		if isMinInSync { // the controller refuses to remove it
			command = fmt.Sprintf("set %s %s=%s", o.resource, o.Key, o.FileValue)
		}
		fix := fmt.Sprintf("Run 'gregor config %s' if the file is right, or else correct the file", command)
		if isMinInSync && number(o.Value) < number(o.FileValue) {
			r.addAt(SettingOverridden, where, problem+"; so fewer replicas acknowledge acks=all than the file demands", fix)
		} else {
			r.note(where.name, problem, fix)
		}
	}
}

// number returns 0 for a value that is not known.
func number(value string) int {
	n, _ := strconv.Atoi(strings.TrimSpace(value))
	return n
}
