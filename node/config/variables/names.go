package variables

import (
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

const (
	prefix        = "KAFKA_"
	bitnamiPrefix = "KAFKA_CFG_"
	fileSuffix    = "_FILE"
)

var (
	// notProperty matches the variables for Java, for the scripts of Kafka and for those of the images.
	notProperty = lazyregexp.New(`^KAFKA_(.*_OPTS|OPTS|VERSION|HOME|DEBUG|USER|GROUP|DAEMON_.*|JMX_.*|LOG4J_.*|TOOLS_LOG4J_.*|` +
		`(BASE|VOLUME|DATA|CONF|MOUNTED_CONF|CERTS|INITSCRIPTS)_DIR|CONF_FILE|ENABLE_KRAFT|EXTRA_FLAGS|SKIP_KRAFT_STORAGE_INIT|` +
		`INIT_MAX_TIMEOUT|ZOOKEEPER_(PROTOCOL|USER|PASSWORD|TLS_.*)|REST_.*|CONFLUENT_.*)$`)
	// serviceLink matches the variables that Kubernetes sets for each Service whose name begins with kafka.
	serviceLink = lazyregexp.New(`_SERVICE_(HOST|PORT(_.+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_[A-Z]+)?$`)

	unescape = strings.NewReplacer("___", "-", "__", "_", "_", ".")
	escape   = strings.NewReplacer("-", "___", "_", "__", ".", "_")
)

// Name returns the variable that sets a property.
func Name(key string) string { return prefix + strings.ToUpper(escape.Replace(key)) }

func keyOf(variable string) string {
	name := strings.TrimPrefix(variable, prefix)
	if strings.HasPrefix(variable, bitnamiPrefix) {
		name = strings.TrimPrefix(variable, bitnamiPrefix)
	}
	return unescape.Replace(strings.ToLower(name))
}

func isKnown(key string) bool {
	_, known := configs.Lookup(configs.Broker, key)
	return known
}

func (t *translation) isProperty(name string) bool {
	switch {
	case !strings.HasPrefix(name, prefix) || t.used[name]:
		return false
	case isKnown(keyOf(name)):
		return true
	}
	isLink := serviceLink.MatchString(name) || strings.HasSuffix(name, "_PORT") && strings.Contains(t.Variables[name], "://")
	return !isLink && !notProperty.MatchString(name)
}

func (t *translation) readProperties() {
	for _, bitnami := range []bool{false, true} {
		for _, name := range t.names() { // sorted, so NAME_FILE follows NAME and replaces it
			if strings.HasPrefix(name, bitnamiPrefix) == bitnami && t.isProperty(name) {
				t.readProperty(name)
			}
		}
	}
}

func (t *translation) readProperty(name string) {
	key, value := keyOf(name), t.Variables[name]
	base, isFile := strings.CutSuffix(key, ".file")
	if isFile && !isKnown(key) && (isKnown(base) || strings.HasSuffix(base, ".sasl.jaas.config")) {
		if value != "" {
			t.set(base, t.content(name, value), name)
		}
		return
	}
	if name == bitnamiPrefix+"MAX_REQUEST_SIZE" || name == bitnamiPrefix+"MAX_PARTITION_FETCH_BYTES" {
		return // Bitnami writes them to the files of its clients
	}
	t.set(key, t.unescaped(name, value), name)
}

// unescaped removes one level of backslashes, because the other images copy each value into a properties file.
func (t *translation) unescaped(variable, text string) string {
	if t.IsWindows {
		return text
	}
	value, hasLost, err := properties.Unescape(text)
	if err != nil {
		t.fail("%s: %w", variable, err)
	}
	if hasLost {
		t.warn(`%s loses a backslash, as in a properties file and in Apache's image: write \\ to keep it`, variable)
	}
	return value
}

// structural are the keys for which an empty value means that they are not set. Compose files often pass empty variables.
var structural = []string{keyRoles, keyNodeID, keyBrokerID, keyListeners, keyAdvertised, keyProtocols, keyControllerNames,
	keyVoters, keyBootstrap, keyLogDirs, keyInterBroker, keyZooKeeper}

// cleanLists removes empty elements from the lists in variables, and empty structural keys.
func (t *translation) cleanLists() {
	for key, origin := range t.Origins {
		if def, ok := configs.Lookup(configs.Broker, key); ok && (def.Type == configs.List || key == keyProtocols) && isVariable(origin) {
			t.Properties[key] = strings.Join(t.list(key), ",")
		}
	}
	for _, key := range structural {
		if strings.TrimSpace(t.Properties[key]) == "" {
			t.unset(key)
		}
	}
}

func isVariable(origin string) bool { return strings.HasPrefix(origin, prefix) }

// repairListenerKeys restores the underscores in the names of listeners, and the dashes in those of SCRAM mechanisms, if a
// variable has single underscores there. Bitnami's image has no escapes, and users of the others often forget them.
func (t *translation) repairListenerKeys() {
	pairs := []string{".scram.sha.256.", ".scram-sha-256.", ".scram.sha.512.", ".scram-sha-512."}
	names := slices.Concat(slices.Collect(maps.Keys(t.protocols())), t.list(keyControllerNames))
	slices.SortFunc(names, func(a, b string) int { return strings.Compare(b, a) }) // a name precedes its own prefixes
	for _, key := range slices.Sorted(maps.Keys(t.Properties)) {
		rest, ok := strings.CutPrefix(key, listenerPrefix)
		if !ok || !isVariable(t.Origins[key]) {
			continue
		}
		for _, name := range names {
			name = strings.ToLower(name)
			if after, ok := strings.CutPrefix(rest, strings.NewReplacer("_", ".", "-", ".").Replace(name)+"."); ok {
				rest = name + "." + after
				break
			}
		}
		if repaired := listenerPrefix + strings.NewReplacer(pairs...).Replace(rest); repaired != key {
			if t.Origins[repaired] != FromOverride {
				t.set(repaired, t.Properties[key], t.Origins[key])
			}
			t.unset(key)
		}
	}
}

// dropUnknown removes the properties of variables that name no key, with a warning. Their values may be secrets.
func (t *translation) dropUnknown() {
	for _, key := range slices.Sorted(maps.Keys(t.Properties)) {
		name := t.Origins[key]
		if !isVariable(name) || isKnown(key) || configs.Passthrough(key, t.Properties) {
			continue
		}
		t.unset(key)
		if instead, gone := configs.Removed(key); gone {
			t.warn("variable %s is ignored, as in Apache Kafka 4: %s", name, instead)
		} else if near := t.nearest(name, key); near != "" {
			t.warn("unknown variable %s is ignored; did you mean %s?", name, near)
		} else {
			t.warn("unknown variable %s is ignored: there is no property %s", name, key)
		}
	}
}

// nearest returns the variable that was probably meant, or "".
func (t *translation) nearest(name, key string) string {
	if near := configs.Nearest(configs.Broker, key); near != "" {
		variable := Name(near)
		if strings.HasPrefix(name, bitnamiPrefix) {
			variable = bitnamiPrefix + strings.TrimPrefix(variable, prefix)
		}
		return variable + " (" + near + ")"
	}
	return configs.NearestOf(slices.Sorted(maps.Keys(t.used)), name)
}
