package configs

import (
	"fmt"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/recorded"
)

var kindNames = [len(tables)]string{Broker: "broker", Topic: "topic", Group: "group", ClientMetrics: "client-metrics"}

// pluginKeys are the broker keys that are not in the table: name, and meaning.
var pluginKeys = [][2]string{
	{"super.users", "Principals that may do everything, separated by semicolons, such as User:admin;User:broker."},
	{"allow.everyone.if.no.acl.found", "If true, everybody may use a resource that has no ACL. The default is false."},
	{"config.providers.NAME.class", "Class of a provider: Kafka's FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider, with its package."},
	{"config.providers.NAME.param.allowed.paths", "Paths that a provider of files or directories may read."},
	{"config.providers.NAME.param.allowlist.pattern", "Regular expression for the environment variables that a provider may read."},
	{"sasl.oauthbearer.allow.unverified.issuer", "If true, the node starts without sasl.oauthbearer.expected.issuer."},
	{"sasl.oauthbearer.allow.unverified.audience", "If true, the node starts without sasl.oauthbearer.expected.audience."},
	{"sasl.oauthbearer.header.urlencode", "If true, the client's id and secret are URL-encoded in requests for tokens."},
}

var quotaMeanings = map[string]string{
	"producer_byte_rate":       "Bytes a second that a user or client may produce to each broker.",
	"consumer_byte_rate":       "Bytes a second that a user or client may fetch from each broker.",
	"request_percentage":       "Time that each broker may spend on the requests of a user or client, in percent of one core.",
	"controller_mutation_rate": "Partitions a second that a user or client may create and delete.",
	"connection_creation_rate": "Connections a second that an IP address may open to each broker.",
}

// quotaKeys returns the keys of the controller's tables of quotas.
func quotaKeys(t *testing.T) (keys []string) {
	source, err := os.ReadFile("../../controller/decide/client_quotas.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`"(\w+)": +\{`).FindAllSubmatch(source, -1) {
		keys = append(keys, string(m[1]))
	}
	return keys
}

// subjects are the sections for broker keys, in the order of the page. A key belongs to the section whose
// pattern matches the longest part of its name.
var subjects = []struct{ title, pattern string }{
	{"gregor's own keys", `gregor\.`},
	{"Node", `process\.|node\.|broker\.|config\.providers|controlled\.|initial\.broker|unstable\.`},
	{"Listeners and connections", `listener|advertised|inter\.broker|security\.inter|connections\.|max\.connection|socket\.|queued\.|request\.timeout`},
	{"Controllers and metadata", `controller\.|metadata\.`},
	{"Topics and records", `auto\.create|delete\.topic|default\.repl|num\.part|compression\.|message\.|log\.message|max\.decompressed|max\.request|fetch\.|max\.incremental`},
	{"Logs and retention", `log\.|cordoned`},
	{"Compaction", `log\.cleaner`},
	{"Tiered storage", `remote\.|gregor\.remote\.|log\.local\.|log\.remote\.|follower\.fetch\.last\.tiered`},
	{"Replication", `replica\.|num\.replica|min\.insync|unclean\.|leader\.|follower\.|auto\.leader`},
	{"Consumer groups and offsets", `group\.|offsets?\.`},
	{"Share groups", `group\.share|share\.|errors\.deadletter`},
	{"Transactions and producers", `transaction|add\.partitions|producer\.`},
	{"Quotas and telemetry", `quota\.|controller\.quota|telemetry\.`},
	{"TLS", `ssl\.`},
	{"Logins and permissions", `sasl\.|authorizer\.|delegation\.|connection\.failed|connections\.max\.reauth`},
	{"OAuth", `sasl\.oauthbearer|sasl\.login`},
}

func subjectOf(t *testing.T, name string) (title string) {
	longest := 0
	for _, s := range subjects {
		if n := len(regexp.MustCompile("^(" + s.pattern + ")").FindString(name)); n > longest {
			longest, title = n, s.title
		}
	}
	if title == "" {
		t.Errorf("%s belongs to no section of the reference: add it to a pattern in `subjects`", name)
	}
	return title
}

const referenceIntroduction = `# Configuration
Keys have the names, defaults and checks of Apache Kafka. Those that only gregor has begin with ´gregor.´, and Kafka ignores them.
An invalid value stops the start. Unknown keys, removed keys and keys without effect are warnings at the start.

| change | how to change a broker key |
|---|---|
| restart | in ´server.properties´ or with ´--override´, then restart the node |
| broker | also while the node runs, for one broker: ´gregor config set broker 1 KEY=VALUE´ |
| cluster | also while the nodes run, for one broker or for all: ´gregor config set broker KEY=VALUE´ |
| live only | like cluster, but not in ´server.properties´ |

Write ´listener.name.NAME.´ before a key of TLS or logins to set it for one listener. To change such a key while the node runs, the prefix is needed.
The default *max* is the largest value of the type. Lists are separated by commas.

`

func TestReferenceOfConfiguration(t *testing.T) {
	sections := map[string]string{}
	for _, d := range All(Broker) {
		if d.Acts {
			change := [...]string{ReadOnly: "restart", PerBroker: "broker", ClusterWide: "cluster"}[d.Mode]
			if d.DynamicOnly {
				change = "live only"
			}
			sections[subjectOf(t, d.Name)] += recorded.Row(code(d.Name), validValues(t, d), shownDefault(d), change, recorded.Text(d.Doc))
		}
	}
	var titles []string
	body := ""
	add := func(title, text string) { titles, body = append(titles, title), body+"\n## "+title+"\n"+text }
	for _, s := range subjects {
		add(s.title, recorded.Header("key", "values", "default", "change", "meaning")+sections[s.title])
	}
	plugins := "Set these in `server.properties`.\n\n" + recorded.Header("key", "meaning")
	for _, key := range pluginKeys {
		plugins += recorded.Row(code(key[0]), key[1])
	}
	add("Keys of plug-ins", plugins)
	add("Keys of a topic", resourceTable(t, Topic))
	add("Keys of a group", resourceTable(t, Group))
	add("Keys of a client-metrics subscription", resourceTable(t, ClientMetrics))
	quotas := "Set these at any time, with `kafka-configs.sh --entity-type users`, `clients` or `ips`. There is no limit by default.\n\n" + recorded.Header("key", "meaning")
	for _, key := range quotaKeys(t) {
		if quotas += recorded.Row(code(key), quotaMeanings[key]); quotaMeanings[key] == "" {
			t.Errorf("add %s to quotaMeanings", key)
		}
	}
	add("Client quotas", quotas)
	add("Keys without effect", keysWithoutEffect())
	add("Keys that Kafka 4 has removed", removedKeys())
	recorded.Page(t, "configuration.md", "the tables in protocol/configs", strings.ReplaceAll(referenceIntroduction, "´", "`")+recorded.Links(titles...)+"\n"+body)
}

func resourceTable(t *testing.T, kind Kind) string {
	table := fmt.Sprintf("Set these at any time: `gregor config set %s NAME KEY=VALUE`.", kindNames[kind])
	columns := []string{"key", "values", "default", "meaning"}
	if kind != ClientMetrics {
		table += " An unset key has the value of its broker key."
		columns = append(columns, "broker key")
	}
	table += "\n\n" + recorded.Header(columns...)
	for _, d := range All(kind) {
		cells := []string{code(d.Name), validValues(t, d), shownDefault(d), recorded.Text(d.Doc), ""}
		if len(d.Synonyms) > 0 {
			cells[4] = code(d.Synonyms[0].Name)
		}
		if d.Acts {
			table += recorded.Row(cells[:len(columns)]...)
		}
	}
	return table
}

var reasonOfNoEffect = regexp.MustCompile(`[;.] (gregor.*)\.$`)

func keysWithoutEffect() string {
	byReason, docs := map[string][]string{}, map[string]string{}
	for kind, kindName := range kindNames {
		for _, d := range All(Kind(kind)) {
			if d.Acts {
				continue
			}
			reason, name := d.Doc, code(d.Name)
			if m := reasonOfNoEffect.FindStringSubmatch(d.Doc); m != nil {
				reason = m[1]
			}
			if d.Kind != Broker {
				name += " (" + kindName + ")"
			}
			byReason[reason], docs[reason] = append(byReason[reason], name), strings.TrimSuffix(d.Doc, ".")
		}
	}
	for reason, doc := range docs {
		if keys := byReason[reason]; len(keys) == 1 { // its reason may refer to the first part of the description
			delete(byReason, reason)
			byReason[doc] = keys
		}
	}
	return "gregor checks and stores these keys, so that a configuration of Kafka works unchanged. A Java class that restricts access or stores data\n" +
		"stops the start instead: see [Compatibility](compatibility.md).\n\n" + tableByText("reason", byReason)
}

func removedKeys() string {
	byAdvice := map[string][]string{}
	for _, name := range append(slices.Sorted(maps.Keys(removed)), "zookeeper.*", "password.encoder.*") {
		advice, _ := Removed(name)
		byAdvice[advice] = append(byAdvice[advice], code(name))
	}
	return tableByText("instead", byAdvice)
}

// tableByText returns a row for each text with its keys, in the order of their first keys.
func tableByText(title string, keys map[string][]string) string {
	var rows []string
	for text, names := range keys {
		rows = append(rows, recorded.Row(strings.Join(names, ", "), recorded.Text(text)))
	}
	slices.Sort(rows)
	return recorded.Header("keys", title) + strings.Join(rows, "")
}

func code(s string) string { return "`" + s + "`" }

func validValues(t *testing.T, d *Def) string {
	typ := strings.ToLower(d.Type.String())
	switch v := d.valid.(type) {
	case nil:
		return typ
	case numberRange:
		if v.bounded {
			return typ + " " + plainNumber(v.min) + " to " + plainNumber(v.max)
		}
		return typ + " ≥ " + plainNumber(v.min)
	case stringSet:
		return "one of " + strings.Join(v.words, ", ")
	case wordList:
		if len(v.words.words) > 0 {
			typ += " of " + strings.Join(v.words.words, ", ")
		}
		if !v.emptyAllowed {
			typ += "; not empty"
		}
		return typ
	}
	form, ok := map[validator]string{nonEmpty{}: "; not empty", gzipLevel{}: " 1 to 9, or -1", throttledReplicas{}: ` of partition:broker, or \*`,
		offsetReset{}: ": earliest, latest, by_duration:…", voterList{}: " of id@host:port", hostPortList{}: " of host:port",
		namePattern{}: ": regular expression (RE2)", settingRules{}: " of key=values", claimList{}: " of claim=values",
		hostAndPort{}: ": host:port", webListener{}: ": host:port, https://host:port", webAddress{}: ": URL", headerList{}: ": name=value,…"}[d.valid]
	if !ok {
		t.Errorf("%s: describe the values of %T in validValues", d.Name, d.valid)
	}
	return typ + form
}

type unit struct {
	size int64
	name string
}

var (
	timeUnits = []unit{{24 * hourMs, "d"}, {hourMs, "h"}, {minuteMs, "min"}, {1000, "s"}}
	sizeUnits = []unit{{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}}
)

// shownDefault returns the default of a key. Long times and sizes are repeated in a larger unit.
func shownDefault(d *Def) string {
	switch {
	case d.Required:
		return "*required*"
	case d.Default == nil:
		return "*unset*"
	case *d.Default == "":
		return "*empty*"
	}
	n, err := strconv.ParseInt(*d.Default, 10, 64)
	var units []unit
	switch {
	case d.Type == Double && strings.HasSuffix(*d.Default, "E308"), err == nil && (n == math.MaxInt64 || n == math.MaxInt32 && d.Type == Int):
		return "*max*"
	case err != nil || n < 60_000:
	case strings.HasSuffix(d.Name, ".ms"):
		units = timeUnits
	case strings.Contains(strings.ToLower(d.Doc), "bytes"):
		units = sizeUnits
	}
	for _, u := range units {
		if n%u.size == 0 {
			return fmt.Sprintf("`%d` (%d %s)", n, n/u.size, u.name)
		}
	}
	return code(strings.ReplaceAll(*d.Default, ",", ", "))
}
