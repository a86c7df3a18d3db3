package spec

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/transfer"
)

// maxTextBytes is the longest string of Kafka's protocol.
const maxTextBytes = math.MaxInt16

// Mechanisms are those of a user that names none.
var Mechanisms = []string{sasl.ScramSHA256, sasl.ScramSHA512}

// Source is the text of a file, in UTF-8.
type Source struct {
	Name string
	Text []byte
}

type parser struct {
	Problems
	name       string // of the current file
	entries    int    // in the current file
	hasAnchors bool   // the current file may use a list twice
	declared   map[string]Position
}

// Parse merges files. Its error has one line for each mistake.
func Parse(sources ...Source) (*File, error) {
	f := &File{}
	p := &parser{declared: map[string]Position{}}
	for _, s := range sources {
		p.name, p.entries = s.Name, 0
		p.hasAnchors = slices.Contains(s.Text, '&')
		for _, root := range p.documents(s.Text) {
			e := p.entryOf(root)
			// As in Docker Compose, a key with x- only holds anchors.
			e.keys = slices.DeleteFunc(e.keys, func(key string) bool { return strings.HasPrefix(key, "x-") })
			e.allow("topics", "queues", "users", "acls", "quotas", "topicDefaults")
			defaults := parseTopicDefaults(e)
			f.Topics = appendSection(f.Topics, e, "topics", func(e *entry) Topic { return parseTopic(e, defaults) })
			f.Queues = appendSection(f.Queues, e, "queues", parseQueue)
			f.Users = appendSection(f.Users, e, "users", parseUser)
			f.ACLs = appendSection(f.ACLs, e, "acls", parseACL)
			f.Quotas = appendSection(f.Quotas, e, "quotas", parseQuota)
		}
		if p.entries == 0 {
			f.Empty = append(f.Empty, s.Name)
		}
	}
	return f, p.Err()
}

func (p *parser) at(line int) Position { return Position{File: p.name, Line: line} }

func appendSection[T any](list []T, root *entry, key string, parse func(*entry) T) []T {
	n := root.values[key]
	switch {
	case n == nil || n.Tag == nullTag:
		return list
	case n.Kind != yaml.SequenceNode:
		root.fail(key, `%s must be a list: begin each entry with "- "`, key)
		return list
	case list == nil:
		list = []T{}
	}
	root.parser.entries += len(n.Content)
	for i, item := range n.Content {
		parsed := parse(root.parser.entryOf(item))
		if len(root.parser.lines) == 0 { // nobody uses the entries of an invalid file
			list = append(list, parsed)
		}
		if !root.parser.hasAnchors {
			n.Content[i] = nil // frees the tree while the list grows
		}
	}
	return list
}

// declare rejects a second entry for the same thing.
func (e *entry) declare(what string) {
	if first, has := e.parser.declared[what]; has {
		e.fail("", "the %s is also declared at %v: remove one", what, first)
	} else if !e.isBroken {
		e.parser.declared[what] = e.at
	}
}

func (e *entry) config() map[string]string { return e.settings("config") }

func (e *entry) settings(section string) map[string]string {
	out := map[string]string{}
	if e.values[section] == nil {
		return out
	}
	settings := e.parser.entryOf(e.values[section])
	for _, key := range settings.keys {
		out[key] = strings.Join(settings.texts(key), ",")
		if settings.values[key].Tag == "!!float" {
			out[key] = withoutExponent(out[key])
		}
	}
	maps.Copy(e.at.keys, settings.at.keys)
	e.isBroken = e.isBroken || settings.isBroken
	return out
}

// withoutExponent converts 8.64e+07, which is how Helm writes 86400000. It leaves a number that may have been rounded.
func withoutExponent(text string) string {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || !strings.ContainsAny(text, "eE") || math.Abs(n) >= 1<<53 {
		return text
	}
	return strconv.FormatFloat(n, 'f', -1, 64)
}

// parseTopicDefaults returns plain values, or nil without the section.
func parseTopicDefaults(root *entry) map[string]string {
	defaults := root.settings("topicDefaults")
	for _, key := range slices.Sorted(maps.Keys(defaults)) {
		value, err := config.PlainValue(key, defaults[key])
		if def, isKnown := configs.Lookup(configs.Topic, key); isKnown && err == nil {
			_, err = def.Parse(value)
		}
		if !transfer.IsInheritedKey(key) {
			root.fail(key, "topicDefaults cannot have %s: write it in the config of a topic", printable(key))
		} else if err != nil {
			root.fail(key, "%v", err)
		}
		defaults[key] = value
	}
	if len(defaults) == 0 {
		return nil
	}
	return defaults
}

func parseTopic(e *entry, defaults map[string]string) Topic {
	e.allow("name", "partitions", "replicas", "config")
	e.require("name")
	t := Topic{At: e.at, Name: e.text("name"), Config: e.config(), Defaults: defaults,
		Partitions: e.count("partitions", math.MaxInt32), Replicas: e.count("replicas", math.MaxInt16)}
	if configs.CheckTopicName(t.Name) != nil {
		e.fail("name", "%q is not a name for a topic: use up to %d letters, digits, '.', '_' and '-'", t.Name, configs.MaxTopicName)
	}
	e.declare("topic " + t.Name)
	return t
}

func parseQueue(e *entry) Queue {
	e.allow("name", "topics", "from", "config")
	e.require("name")
	e.require("topics")
	q := Queue{At: e.at, Name: e.text("name"), Topics: e.texts("topics"), From: e.choice("from", "earliest", "latest"), Config: e.config()}
	e.declare("queue " + q.Name)
	for _, topic := range q.Topics {
		e.declare("topic " + topic + " of the queue " + q.Name)
	}
	return q
}

func parseUser(e *entry) User {
	if e.values["password"] != nil {
		e.fail("password", "this file must not contain a password: use passwordFile or passwordEnv")
	}
	e.allow("name", "passwordFile", "passwordEnv", "keepManualPassword", "mechanisms")
	e.require("name")
	u := User{At: e.at, Name: e.text("name"), PasswordFile: e.text("passwordFile"), PasswordEnv: e.text("passwordEnv"),
		KeepManualPassword: e.isTrue("keepManualPassword"), Mechanisms: e.choices("mechanisms", Mechanisms)}
	if u.PasswordFile != "" && u.PasswordEnv != "" {
		e.fail("passwordEnv", "a user has one password: remove passwordFile or passwordEnv")
	}
	if strings.HasSuffix(u.Name, sasl.SecondPasswordSuffix) {
		e.fail("name", "this name is reserved for a password rotation: remove the entry")
	}
	e.declare("user " + u.Name)
	return u
}

func parseACL(e *entry) ACL {
	e.allow("principal", "operations", "permission", "topic", "group", "transactionalId", "cluster", "delegationToken", "user", "prefixed", "host")
	e.require("principal")
	e.require("operations")
	a := ACL{
		At: e.at, Principal: e.text("principal"), Host: e.text("host"),
		Permission: e.choice("permission", "allow", "deny"), Operations: e.choices("operations", operations),
		Topic: e.text("topic"), Group: e.text("group"), TransactionalID: e.text("transactionalId"), Cluster: e.isTrue("cluster"),
		DelegationToken: e.text("delegationToken"), User: e.text("user"), Prefixed: e.isTrue("prefixed"),
	}
	if !strings.Contains(a.Principal, ":") {
		e.fail("principal", "the principal has no type: write User:%s", a.Principal)
	}
	resources := 0
	if a.Cluster {
		resources++
	}
	for _, name := range a.resourceNames() {
		if *name != "" {
			resources++
		}
	}
	if resources != 1 {
		e.fail("", `this ACL names %d resources: give it one topic, group, transactionalId or "cluster: true"`, resources)
	}
	for _, b := range a.Bindings() {
		e.declare("ACL " + b.String())
	}
	return a
}

func parseQuota(e *entry) Quota {
	e.allow("user", "clientId", "ip", "defaultUser", "defaultClientId", "defaultIp", "config")
	e.require("config")
	q := Quota{At: e.at, User: e.optional("user"), ClientID: e.optional("clientId"), IP: e.optional("ip"), Config: e.config(),
		DefaultUser: e.isTrue("defaultUser"), DefaultClientID: e.isTrue("defaultClientId"), DefaultIP: e.isTrue("defaultIp")}
	entity := q.Entity()
	_, hasIP := entity["ip"]
	combinesIP := hasIP && len(entity) > 1
	hasTwoUsers := q.User != nil && q.DefaultUser
	hasTwoClients := q.ClientID != nil && q.DefaultClientID
	hasTwoIPs := q.IP != nil && q.DefaultIP
	hasNameAndDefault := hasTwoUsers || hasTwoClients || hasTwoIPs
	if len(entity) == 0 || combinesIP || hasNameAndDefault {
		e.fail("", "it is not clear whom this quota limits: name a user, a clientId or both, or only an ip")
	}
	for _, key := range slices.Sorted(maps.Keys(q.Config)) {
		e.declare("quota " + transfer.QuotaName(quota.Quota{Entity: entity, Key: key}))
	}
	return q
}
