package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// ClassWarning returns a warning if a property names Java classes that the node ignores, and "" otherwise. The key may have
// the prefix of a listener. Classes that restrict clients are left to Unenforced and Load.
func ClassWarning(key, value string) string {
	def, known := configs.Lookup(configs.Broker, key)
	mayBeBuiltIn := strings.Contains(value, "${") // a provider chooses the class
	if !known || !classKeys.MatchString(def.Name) || mayBeBuiltIn {
		return ""
	}
	classes := strings.Fields(strings.ReplaceAll(value, ",", " "))
	names := strings.Join(slices.DeleteFunc(classes, func(class string) bool { return isBuiltIn(def, class) }), ", ")
	if names == "" || restrictsClients(def) {
		return ""
	}
	return fmt.Sprintf("%s: %s is ignored, because gregor cannot load Java classes: %s", key, names, insteadOfClass(def))
}

// classKeys matches the keys whose values are Java classes. Many of them do not have the type configs.Class.
var classKeys = lazyregexp.New(`(\.class|\.class\.name|\.reporters|^security\.providers)$`)

func restrictsClients(def *configs.Def) bool {
	others := []prop.String{prop.AuthorizerClassName, prop.SASLServerCallbackHandlerClass,
		prop.SASLOauthbearerJWTValidatorClass}
	return slices.ContainsFunc(slices.AppendSeq(others, maps.Keys(classReplacements)), func(key prop.String) bool {
		return key.Name() == def.Name
	})
}

// isBuiltIn reports whether a class needs no warning of its own, because gregor implements it or it is part of Kafka.
func isBuiltIn(def *configs.Def, class string) bool {
	switch def.Name {
	case prop.ReplicaSelectorClass.Name():
		return class == configs.RackAwareSelector
	case prop.GroupStreamsTopologyDescriptionPluginClass.Name():
		return class == configs.InMemoryDescriptions
	case prop.RemoteLogStorageManagerClassName.Name():
		return true // an unknown class prevents the start, unless tiered storage is off
	}
	return strings.HasPrefix(class, "org.apache.kafka.")
}

func insteadOfClass(def *configs.Def) string {
	switch {
	case def.Name == prop.ReplicaSelectorClass.Name():
		return "consumers read from leaders; name " + configs.RackAwareSelector + " to let them read in their rack"
	case def.Name == prop.GroupStreamsTopologyDescriptionPluginClass.Name():
		return "name " + configs.InMemoryDescriptions + " to keep the descriptions of topologies in memory"
	case strings.HasSuffix(def.Name, ".reporters"):
		return "read the metrics at gregor.http.listener"
	}
	return "remove it"
}
