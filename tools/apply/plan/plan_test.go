package plan

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/apply/spec"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
)

func parse(t *testing.T, text string) *spec.File {
	t.Helper()
	f, err := spec.Parse(spec.Source{Name: "f", Text: []byte(text)})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// outcome returns the diff or the error.
func outcome(f *spec.File, s *State, o Options) string {
	p, err := Make(f, s, o)
	if err != nil {
		return err.Error()
	}
	if p.Postponed != nil {
		reason, _, _ := strings.Cut(p.Postponed.Error(), "\n")
		return reason
	}
	return human.Join(p.Changes, "\n")
}

// expect treats "…" at the end of `want` as the rest of a line.
func expect(t *testing.T, name, got, want string) {
	t.Helper()
	start, isShortened := strings.CutSuffix(want, "…")
	matchesStart := isShortened && strings.HasPrefix(got, start) && !strings.Contains(got, "\n")
	if got != want && !matchesStart {
		t.Errorf("%s:\n%s\nwant:\n%s", name, got, want)
	}
}

func TestTopicsAndQueues(t *testing.T) {
	with := func(key, value string) transfer.Settings {
		return transfer.Settings{Own: map[string]string{key: value}, Inherited: map[string]string{"retention.ms": "604800000"}}
	}
	s := &State{
		Topics: map[string]Topic{
			"t":      {Partitions: 3, Replicas: 2, Settings: with("leader.replication.throttled.replicas", "0:1")},
			"ratio":  {Partitions: 1, Replicas: 1, Settings: with("min.cleanable.dirty.ratio", "0.5")},
			"kept":   {Partitions: 1, Replicas: 1, Settings: with("retention.ms", "-1")},
			"lag":    {Partitions: 1, Replicas: 1, Settings: with("min.compaction.lag.ms", "9")},
			"vendor": {Partitions: 1, Replicas: 1, Settings: with("vendor.type", "x")},
			"copy":   {Partitions: 1, Replicas: 1, Settings: with("gregor.mirror.source", "a")},
		},
		Queues: map[string]Queue{
			"q":      {Topics: []string{"t"}, Settings: with("share.isolation.level", "read_uncommitted")},
			"orphan": {Topics: []string{"t"}, Settings: with("errors.deadletterqueue.topic.name", "dlq.gone")},
			"busy":   {Topics: []string{"t"}, HasWorkers: true},
		},
	}
	for _, c := range [][2]string{
		{"topics: [{name: t}]", ""}, // inherited values, the throttle of a reassignment, and undeclared topics stay
		{"topics: [{name: ratio, config: {min.cleanable.dirty.ratio: .50}}]", ""},
		{"topics: [{name: vendor, config: {vendor.type: x}}]", ""},
		{"topics: [{name: t, config: {min.insync.replicas: ' 2'}}]", "+ topic t: min.insync.replicas 2"},
		{"topics: [{name: t, config: {retention.ms: 8d}}]", "+ topic t: retention.ms 691200000 (8d)"},
		{"topics: [{name: t, config: {retention.ms: 1d}}]",
			"+ topic t: retention.ms 86400000 (1d)"},
		{"topics: [{name: lag, config: {min.compaction.lag.ms: 0}}]", "~ topic lag: min.compaction.lag.ms 9 -> 0"},
		{"topics: [{name: kept}]", "- topic kept: retention.ms -1"},
		{"topics: [{name: new, config: {retention.ms: 1}}]", "+ topic new\n+ topic new: retention.ms 1"},
		{"topics: [{name: t, partitions: 4}]", "~ topic t: partitions 3 -> 4"},
		{"topics:\n- name: t\n  partitions: 2", "f:3: the topic t has 3 partitions, and cannot have fewer: write 3"},
		{"topics: [{name: t, replicas: 3}]", "f:1: the replication factor of t is 2: write that, or first run 'gregor topic set-replicas t 3'"},
		{"topics:\n- name: t\n  config:\n    retension.ms: 1", "f:4: a topic has no setting retension.ms: write retention.ms"},
		{"topics: [{name: t, config: {retention.ms: 6m}}]", "f:1: retention.ms=6m: m could mean months…"},
		{"topics: [{name: t, config: {retention.hours: 168}}]",
			`f:1: a topic has no setting retention.hours: write "retention.ms: 168h"`},
		{"topics: [{name: a.b}, {name: a_b}]", "f:1: the topic a_b collides with a.b…"},
		{"topics: [{name: copy, partitions: 2}]", "f:1: a mirror or a restore manages…"},
		{"queues: [{name: q, topics: t}]", "~ queue q: share.isolation.level read_uncommitted -> read_committed"},
		{"queues: [{name: q, topics: t, config: {gregor.share.paused: true}}]", "f:1: gregor.share.paused is no part of…"},
		{"queues: [{name: q, topics: t, config: {gregor.share.order.max.records: 2}}]", "f:1: gregor.share.order.block.enable and…"},
		{"queues: [{name: busy, topics: t, config: {share.delivery.count.limit: 3}}]", "+ queue busy: share.delivery.count.limit 3"},
		{"{topics: [{name: new}], queues: [{name: busy, topics: [t, new]}]}",
			"+ topic new\n+ queue busy: topic new\n+ queue busy: share.auto.offset.reset earliest"},
		{"queues: [{name: busy, topics: [t, lag]}]", "f:1: the queue busy has running workers…"},
		{"queues: [{name: q, topics: none}]", "f:1: there is no topic none…"},
		{"queues: [{name: busy, topics: t, config: {errors.deadletterqueue.topic.name: kept}}]", // its retention stays
			"+ topic kept: errors.deadletterqueue.group.enable true\n" +
				"+ queue busy: errors.deadletterqueue.topic.name kept"},
		{"queues: [{name: q, topics: t, config: {errors.deadletterqueue.topic.name: t}}]",
			"f:1: the queue reads its…"},
		{`{topics: [{name: t, config: {max.message.bytes: 3000000}}],
		  queues: [{name: orphan, topics: t, config: {errors.deadletterqueue.topic.name: dlq.gone}}]}`,
			"+ topic t: max.message.bytes 3000000\n+ topic dlq.gone\n+ topic dlq.gone: cleanup.policy delete\n" +
				"+ topic dlq.gone: errors.deadletterqueue.group.enable true\n" +
				"+ topic dlq.gone: max.message.bytes 3004096"},
	} {
		expect(t, c[0], outcome(parse(t, c[0]), s, Options{Prune: []string{Settings}, Scope: []string{Everything}}), c[1])
	}
	f := parse(t, "topics: [{name: kept}]")
	expect(t, "without pruning", outcome(f, s, Options{}), "")
	expect(t, "another scope", outcome(f, s, Options{Prune: []string{Settings}, Scope: []string{"shop."}}), "")
}

func TestTopicDefaultsAreSetWhereTheBrokersDiffer(t *testing.T) {
	brokers := map[string]string{"retention.ms": "5", "retention.bytes": "-1", "min.insync.replicas": "2"}
	s := &State{TopicDefaults: brokers, Topics: map[string]Topic{
		"plain": {Settings: transfer.Settings{Inherited: brokers}},
		"own":   {Settings: transfer.Settings{Own: map[string]string{"retention.ms": "7"}}},
	}}
	const all = "topicDefaults: {retention.ms: -1, retention.bytes: -1, min.insync.replicas: 1}\n"
	for _, c := range [][2]string{
		{all + "topics: [{name: new}]", "+ topic new\n+ topic new: retention.ms -1"},
		{all + "topics: [{name: new, config: {retention.ms: 9}}]", "+ topic new\n+ topic new: retention.ms 9"},
		{all + "topics: [{name: plain}]", "+ topic plain: retention.ms -1"},
		{all + "---\ntopics: [{name: plain}]", ""},
		{"topicDefaults: {retention.ms: -1}\ntopics: [{name: own}]", ""},
	} {
		expect(t, c[0], outcome(parse(t, c[0]), s, Options{}), c[1])
	}
	f := parse(t, "topicDefaults: {retention.ms: 7}\ntopics: [{name: own}]")
	expect(t, "pruned", outcome(f, s, Options{Prune: []string{Settings}, Scope: []string{Everything}}), "")
}

func TestInternalTopicsOnlyGetSettings(t *testing.T) {
	compacted := transfer.Settings{Own: map[string]string{"cleanup.policy": "compact"}}
	s := &State{Topics: map[string]Topic{"__consumer_offsets": {Partitions: 50, Replicas: 3, Settings: compacted}}}
	for _, c := range [][2]string{
		{"topics: [{name: __consumer_offsets, config: {segment.ms: 9}}]", "+ topic __consumer_offsets: segment.ms 9"},
		{"topics: [{name: __consumer_offsets, partitions: 51}]", "f:1: the internal topic __consumer_offsets has 50 partitions…"},
	} {
		expect(t, c[0], outcome(parse(t, c[0]), s, Options{Prune: []string{Settings}, Scope: []string{Everything}}), c[1])
	}
	p, err := Make(parse(t, "topics: [{name: __transaction_state, config: {segment.ms: 9}}]"), s, Options{})
	if err != nil || len(p.Changes) != 0 || len(p.Warnings) != 1 {
		t.Errorf("a missing internal topic: got %v, %v", p, err)
	}
}

func TestKeptLayoutIsOnlyAWarning(t *testing.T) {
	s := &State{Topics: map[string]Topic{"t": {Partitions: 3, Replicas: 2}}}
	p, err := Make(parse(t, "topics: [{name: t, partitions: 2, replicas: 3, config: {segment.ms: 9}}]"), s, Options{KeepsLayout: true})
	if err != nil || len(p.Warnings) != 2 {
		t.Fatalf("got %v, %v", p, err)
	}
	expect(t, "the other changes", human.Join(p.Changes, "\n"), "+ topic t: segment.ms 9")
}

func TestPruningOfAccess(t *testing.T) {
	s := &State{Users: map[string]User{"admin": {}, "broker": {}, "ci": {}, "node": {}, "root": {}, "shop.app": {}}}
	for _, a := range parse(t, `acls:
- {principal: User:broker, operations: cluster-action, cluster: true}
- {principal: User:ci, operations: alter, cluster: true}
- {principal: User:ci, operations: all, topic: shop.orders}
- {principal: User:guest, operations: read, topic: shop., prefixed: true}
- {principal: User:shop.app, operations: read, topic: bank.rates}`).ACLs {
		s.ACLs = append(s.ACLs, a.Bindings()...)
	}
	for _, name := range []*string{nil, new("ci")} {
		s.Quotas = append(s.Quotas, quota.Quota{Entity: quota.Entity{"user": name}, Key: quota.RequestTime, Value: 1})
	}
	const (
		file     = "{topics: [{name: t}], users: [], acls: [], quotas: []}"
		ofShop   = "- user shop.app\n- acl ALLOW User:guest READ on TOPIC shop. (prefix)"
		ofOthers = "\n- acl ALLOW User:shop.app READ on TOPIC bank.rates\n- quota request_percentage of the default user 1%"
	)
	s.Topics = map[string]Topic{"t": {}}
	prune := func(text, scope, caller string) string {
		return outcome(parse(t, text), s, Options{Prune: []string{Users, ACLs, Quotas}, Scope: []string{scope}, Caller: caller})
	}
	expect(t, "the grant of another team stays", prune(file, "shop.", "ci"), ofShop)
	expect(t, "everything", prune(file, Everything, "ci"), "- user root\n"+ofShop+ofOthers)
	expect(t, "a caller with a certificate", prune(file, Everything, ""), "- user root\n"+ofShop+ofOthers)
	s.NodeMechanisms = spec.Mechanisms
	expect(t, "root may be the nodes", prune(file, Everything, "ci"), ofShop+ofOthers)
	for _, empty := range []string{"", "# nothing", "{users: [], acls: [], quotas: []}"} {
		expect(t, empty, prune(empty, Everything, "ci"), "f:1: the file is empty…")
	}
	expect(t, "a truncated file", prune("topics: [{name: t}]\nusers:", Everything, "ci"), "no file has the section users…")
	deny := parse(t, "acls: [{principal: 'User:*', permission: deny, operations: all, cluster: true}]")
	expect(t, "a lockout", outcome(deny, s, Options{}), "f:1: DENY User:* ALL on CLUSTER kafka-cluster could lock out…")
	deny = parse(t, "acls: [{principal: 'User:*', permission: deny, operations: describe, cluster: true}]")
	expect(t, "an implied right", outcome(deny, s, Options{}), "f:1: DENY User:* DESCRIBE on CLUSTER kafka-cluster could lock out…")
}

func TestPasswords(t *testing.T) {
	const changed = "~ user u: password  (LOCKS OUT CLIENTS WITH THE OLD PASSWORD)"
	for name, c := range map[string]struct {
		present          User
		want, wantIfKept string
	}{
		"same":            {User{Password: Same}, "", ""},
		"different":       {User{Password: Different}, changed, changed},
		"manual":          {User{Password: Different, IsManual: true}, changed, ""},
		"manual and same": {User{Password: Same, IsManual: true}, "", "~ user u: password source manual -> file"},
		"rotating":        {User{Password: Same, IsManual: true, IsRotating: true}, "", ""},
		"unknown":         {User{}, "~ user u: password", ""},
	} {
		c.present.Iterations = map[string]int32{spec.Mechanisms[0]: 4096, spec.Mechanisms[1]: 4096}
		s := &State{Users: map[string]User{"u": c.present}}
		f := &spec.File{Users: []spec.User{{Name: "u", Password: "secret"}}}
		expect(t, name, outcome(f, s, Options{}), c.want)
		f.Users[0].KeepManualPassword = true
		expect(t, name+", kept", outcome(f, s, Options{}), c.wantIfKept)
	}
	expect(t, "new", outcome(parse(t, "users: [{name: u}]"), &State{}, Options{}), "f:1: the user u needs a password…")
}

func TestNarrowedMechanisms(t *testing.T) {
	sha256, sha512 := spec.Mechanisms[0], spec.Mechanisms[1]
	both := User{Iterations: map[string]int32{sha256: 4096, sha512: 4096}, Password: Same}
	old := User{Iterations: map[string]int32{sha256: 4096}, Password: Same}
	manual := User{Iterations: old.Iterations, Password: Different, IsManual: true}
	const removed = "- user u: mechanism SCRAM-SHA-256"
	for name, c := range map[string]struct {
		user    string
		present User
		options Options
		nodes   []string
		want    string
	}{
		"narrowed":                          {"u", both, Options{}, nil, removed},
		"replaced":                          {"u", old, Options{}, nil, "~ user u: mechanisms SCRAM-SHA-512\n" + removed},
		"the only credential is manual":     {"u", manual, Options{}, nil, ""},
		"the caller uses it":                {"u", both, Options{Caller: "u", CallerMechanism: sha256}, nil, ""},
		"the caller uses PLAIN":             {"u", both, Options{Caller: "u", CallerMechanism: "PLAIN"}, nil, ""},
		"the caller uses the other one":     {"u", both, Options{Caller: "u", CallerMechanism: sha512}, nil, removed},
		"an unknown caller may be admin":    {"admin", both, Options{}, nil, ""},
		"admin, for another caller":         {"admin", both, Options{Caller: "ci", CallerMechanism: sha512}, nil, ""},
		"the nodes may use it":              {"u", both, Options{}, []string{sha256}, ""},
		"the nodes use the other mechanism": {"u", both, Options{}, []string{sha512}, removed},
		"node":                              {"node", both, Options{Caller: "admin"}, nil, ""},
	} {
		s := &State{Users: map[string]User{c.user: c.present}, NodeMechanisms: c.nodes, OfferedMechanisms: spec.Mechanisms}
		u := spec.User{Name: c.user, Password: "secret", Mechanisms: []string{sha512}, KeepManualPassword: true}
		expect(t, name, outcome(&spec.File{Users: []spec.User{u}}, s, c.options), c.want)
	}
	s := &State{Users: map[string]User{"u": both}, OfferedMechanisms: []string{sha256}}
	expect(t, "no listener offers the other one", outcome(parse(t, "users: [{name: u, mechanisms: SCRAM-SHA-512}]"), s, Options{}), "")
}
