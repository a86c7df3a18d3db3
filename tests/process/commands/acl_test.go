package commands

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/acl"
)

// loginFlag returns the flag with which a command logs in. The password is the name with "-secret".
func loginFlag(t *testing.T, mechanism, module, user string) string {
	file := filepath.Join(t.TempDir(), user+".properties")
	text := fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=%s\nsasl.jaas.config=%susername=%q password=%q;\n", mechanism, module, user, user+"-secret")
	rig.Must(t, os.WriteFile(file, []byte(text), 0o600))
	return " --command-config " + file
}

// startWithLimitedUser returns three nodes, and the flags for a super user and for ann, who has no permission.
func startWithLimitedUser(t *testing.T) (_ *proxied, root, ann string) {
	p := startProxied(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "orders", Partitions: 3}},
		Users: []rig.User{{Name: "root", Password: "root-secret", Super: true}, {Name: "ann", Password: "ann-secret"}},
		ACLs:  []rig.ACL{{User: "nobody", Operation: "Read", Resource: "Topic", Name: "unused"}},
		// Otherwise a restarted broker may lead again before a test has seen that an election is possible.
		Properties: map[string]string{"auto.leader.rebalance.enable": "false"}})
	return p, loginFlag(t, "SCRAM-SHA-256", rig.ScramModule, "root"), loginFlag(t, "SCRAM-SHA-256", rig.ScramModule, "ann")
}

func TestOneACLCommandTakesSeveralResources(t *testing.T) {
	t.Parallel()
	p, root, ann := startWithLimitedUser(t)
	for line, fix := range map[string]string{
		"write --topic orders --group g":               `--group has none of these operations: add one of read, `,
		"read cluster-action --topic orders --group g": `none of these resources has the operation cluster-action`,
		"read --topic orders --user ann":               `write a principal as User:NAME`,
	} {
		p.run("acl allow User:ann "+line+root).want(2, `^$`, fix)
	}
	const resources = " --topic orders --topic more --group g --transactional-id w"
	p.run("acl allow User:ann read write --dry-run"+resources+root).want(0, `(?s)READ +GROUP +g .*WRITE +TRANSACTIONAL_ID +w .*\n6 entries would be added\n$`, `^$`)
	p.run("acl allow User:ann read write"+resources+root).want(0, `^6 entries added\n$`, `^$`)
	p.awaitOutput("acl list --topic orders --group g"+root, "User:ann", 3)
	p.runWithInput("x", "produce orders"+ann).want(0, ``, ``)
	p.run("consume orders --group g"+ann).want(0, `^x\n$`, ``)
	p.run("acl allow User:ann all --topic a --group a"+ann).want(1, ``, `CLUSTER_AUTHORIZATION_FAILED: the user needs ALTER`)
	p.run("acl who --topic orders"+ann).want(1, `^$`, `CLUSTER_AUTHORIZATION_FAILED: the user needs DESCRIBE`)
	p.run("acl deny User:ann read --topic orders --group g"+root).want(0, `^2 entries added\n$`, `^Cluster .*\n$`)
	p.awaitOutput("acl list --principal User:ann"+root, "DENY", 2)
	p.run("acl who --topic orders --group g"+root).want(0, `\nTOPIC +orders +User:ann +\* +WRITE,DESCRIBE +READ +orders\nGROUP +g +User:ann +\* +DESCRIBE +READ +g\n`, `^$`)
	p.run("acl deny User:ann describe --topic more"+root).want(0, ``, ``)
	p.awaitOutput("acl list --principal User:ann"+root, "DENY", 3)
	p.run("acl who --topic more"+root).want(0, ` READ,WRITE +DESCRIBE `, `^gregor: warning: User:ann is denied DESCRIBE on more, .*\n$`)
	p.run("acl remove User:ann describe --permission deny --topic more"+root).want(0, ``, ``)
	p.run("acl remove User:ann read --permission deny"+resources+root).want(0, `^2 entries removed\n$`, ``)
	p.run("acl remove User:ann"+resources+root).want(0, `^6 entries removed\n$`, ``)
	p.awaitOutput("acl list"+root, "User:ann", 0)
	p.run("acl who --topic orders"+root).want(0, `^$`, `no entry applies to topic orders, so only super users`)
	p.run("acl who"+root).want(2, `^$`, `name a resource`)

	p.run("acl allow User:ann describe --topic ord --cluster --prefixed -o json"+root).want(0, `"TOPIC".*"PREFIXED".*\n.*"CLUSTER".*"LITERAL"`, `^$`)
	p.run("acl allow Group:ops read --topic orders"+root).want(0, ``, ``)
	p.run("acl allow User:bob read --topic orders --host pc.example"+root).want(2, `^$`, `the host "pc.example" matches no client`)
	p.awaitOutput("acl list"+root, "Group:ops", 1)
	p.run("acl who --topic orders"+root).want(0, `THROUGH\nTOPIC +orders +User:ann +\* +DESCRIBE +- +prefix ord\n\n`, `Group:ops matches nobody`)
	p.run("acl who --topic orders"+ann).want(0, `User:ann +\* +DESCRIBE`, ``)
}

func TestTopicIsCreatedIfItDoesNotExist(t *testing.T) {
	t.Parallel()
	p, root, ann := startWithLimitedUser(t)
	const spec = " --partitions 3 --replicas 2 --config retention.ms=7d --config min.cleanable.dirty.ratio=0.50 --config cleanup.policy=compact,delete"
	p.run("topic create orders"+root).want(1, `^$`, `TOPIC_ALREADY_EXISTS`)
	p.run("topic create orders new --if-not-exists --dry-run"+root).want(0, `^orders: exists\nnew: would be created\n$`, `^$`)
	p.run("topic create new --if-not-exists"+spec+root).want(0, `^new: created\n$`, `^$`)
	p.run("topic create new --if-not-exists -o json"+spec+root).want(0, `^\{"result":"exists","topic":"new"\}\n$`, `^$`)
	p.run("topic create new --if-not-exists --partitions 6 --replicas 9 --config retention.ms=1h"+root).want(0, `^new: exists\n$`,
		`^gregor: warning: topic new: it has 3 partitions, not 6; .*add-partitions.*\n.*2 replicas, not 9; .*\n.*retention.ms is "604800000", not "3600000"; .*\n$`)
	p.run("topic describe new -o json"+root).want(0, `"replicas":2,.*"retention.ms":"604800000"`, `^$`)
	p.run("topic create a.b a_b new --if-not-exists"+root).want(1, `^a.b: created\nnew: exists\n$`, `topic a_b: INVALID_TOPIC`)
	var many []string
	for i := range 100 {
		many = append(many, fmt.Sprint("t", i))
	}
	p.run("topic create"+root, many[:50]...).want(0, ``, `^$`)
	p.run("topic create --if-not-exists"+root, many...).want(0, `^(t\d+: exists\n){50}(t\d+: created\n){50}$`, `^$`)

	p.run("topic create new --if-not-exists"+ann).want(1, `^$`, `the user needs CREATE`) // she learns nothing of the topic
	p.run("acl allow User:ann describe --topic new --prefixed"+root).want(0, ``, ``)
	p.awaitOutput("topic create new --if-not-exists"+ann, "exists", 1)
	p.run("topic create new newer --if-not-exists"+spec+ann).want(1, `^new: exists\n$`, `topic new: its settings were not compared.*\n.*topic newer: .*the user needs CREATE`)
}

func TestElectionNeedsAlterOnTheCluster(t *testing.T) {
	t.Parallel()
	p, root, ann := startWithLimitedUser(t)
	p.run("acl allow User:ann describe --topic orders"+root).want(0, ``, ``)
	p.Stop(2)
	p.Restart(2)
	p.awaitOutput("cluster elect-leaders"+ann, "  possible", 1)
	p.run("cluster elect-leaders --execute"+ann).want(1, `failed\n$`, `CLUSTER_AUTHORIZATION_FAILED: the user needs ALTER on the cluster`)
}

// predict reads the output of gregor acl who as its help says.
func predict(rows []acl.Access, user string, groups []string, host netip.Addr) (allowed []string) {
	rowOf := func(principals ...string) (found acl.Access) {
		for _, who := range principals {
			bits := -2
			for _, row := range rows {
				hosts, err := netip.ParsePrefix(row.Host)
				if address, notOne := netip.ParseAddr(row.Host); notOne == nil {
					hosts, err = address.Prefix(address.BitLen())
				}
				if applies := err != nil || hosts.Contains(host); row.Principal == who && applies && hosts.Bits() > bits {
					found, bits = row, hosts.Bits() // -1 for *
				}
			}
			if bits > -2 {
				break
			}
		}
		return found
	}
	own := rowOf("User:"+user, "User:*")
	allowed, denied := slices.Clone(own.Allowed), slices.Clone(own.Denied)
	for _, group := range groups {
		row := rowOf("Group:"+group, "Group:*")
		allowed, denied = append(allowed, row.Allowed...), append(denied, row.Denied...)
	}
	allowed = slices.DeleteFunc(allowed, func(op string) bool { return slices.Contains(denied, op) })
	return slices.Compact(slices.Sorted(slices.Values(allowed)))
}

// randomEntries returns entries for a topic, its prefix, and names that only look like them.
func randomEntries(r *rand.Rand, topic string) (out []kmsg.CreateACLsRequestCreation) {
	pick := func(words string) string { all := strings.Fields(words); return all[r.IntN(len(all))] }
	operations := append(slices.Clone(acl.OperationsOn(kmsg.ACLResourceTypeTopic)), kmsg.ACLOperationAll)
	for range 1 + r.IntN(20) {
		e := kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: pick(topic + " " + topic[:len(topic)-2] + " " + topic + "x"),
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, PermissionType: kmsg.ACLPermissionTypeAllow, Operation: operations[r.IntN(len(operations))],
			Principal: pick("User:ann User:bob User:* Group:ops Group:dev Group:* Group:ann"), Host: pick("* * * 127.0.0.2 127.0.0.2/31 127.0.0.0/29 ::1")}
		if r.IntN(2) == 0 {
			e.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
		}
		if r.IntN(4) == 0 {
			e.PermissionType = kmsg.ACLPermissionTypeDeny
		}
		out = append(out, e)
	}
	return out
}

func TestWhoAgreesWithTheAuthorizer(t *testing.T) {
	t.Parallel()
	loopback.NeedAllAddresses(t)
	issuer, keys := mustGet(certs.NewIssuer("1"))(t), filepath.Join(t.TempDir(), "keys")
	rig.Must(t, os.WriteFile(keys, issuer.Keys, 0o600))
	srv := rig.StartAt(t, node.Place{ID: 1, Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"gregor.acl.groups.claim": "groups",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": "file://" + keys,
		"sasl.oauthbearer.expected.issuer": "https://id.example", "sasl.oauthbearer.expected.audience": "kafka",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node"}))
	cl, random := rig.Client(t, srv, kgo.SASL(rig.PlainUser("admin", "admin-secret"))), rand.New(rand.NewPCG(1, 2))
	line := "acl who -o json -b " + srv.Addr() + loginFlag(t, "PLAIN", rig.PlainModule, "admin")
	entries := []kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "*", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:bob", Host: "*", Operation: kmsg.ACLOperationWrite, PermissionType: kmsg.ACLPermissionTypeAllow}}
	var topics []string
	for i := range 200 {
		topics = append(topics, fmt.Sprintf("t%03d-in", i))
		line, entries = line+" --topic "+topics[i], append(entries, randomEntries(random, topics[i])...)
	}
	rig.Must(t, acl.Add(t.Context(), cl, entries))
	rig.Must(t, mustGet(kadm.NewClient(cl).CreateTopics(t.Context(), 1, 1, nil, topics...))(t).Error())
	admin.AwaitTopic(t.Context(), cl, topics[len(topics)-1]) // the broker then has the entries too

	rows := map[string][]acl.Access{}
	for text := range strings.Lines(runProgram(t, nil, nil, strings.Fields(line)...).want(0, ``, `^(gregor: warning: .* is denied DESCRIBE on .*\n)*$`).stdout) {
		var a acl.Access
		rig.Must(t, json.Unmarshal([]byte(text), &a))
		rows[a.Name] = append(rows[a.Name], a)
	}
	for user, groups := range map[string][]string{"ann": {}, "bob": {"ops", "dev"}, "eve": {"ops"}, "joe": {"other"}, "kim": {}} {
		for _, host := range strings.Fields("127.0.0.2 127.0.0.3 127.0.0.4 127.0.0.9") {
			token := mustGet(issuer.Token(map[string]any{"sub": user, "groups": groups}))(t)
			from := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
			as := mustGet(kgo.NewClient(kgo.SeedBrokers(srv.Addr()), kgo.Dialer(from.DialContext), kgo.SASL(oauth.Auth{Token: token}.AsMechanism())))(t)
			t.Cleanup(as.Close)
			req := admin.MetadataRequest(topics)
			req.IncludeTopicAuthorizedOperations = true
			answers := admin.TopicsOf(mustGet(req.RequestWith(t.Context(), as))(t))
			for _, name := range topics {
				shown := predict(rows[name], user, groups, netip.MustParseAddr(host))
				var real []string
				if answers.Err(name) != kerr.TopicAuthorizationFailed {
					for _, op := range kadm.DecodeACLOperations(answers[name].AuthorizedOperations) {
						real = append(real, op.String())
					}
				} else if !slices.Contains(shown, "DESCRIBE") {
					continue // the broker says no more to a user who may not describe the topic
				}
				if slices.Sort(real); !slices.Equal(shown, real) {
					t.Fatalf("%s of %v at %s may %v on %s, but the command says %v:\n%+v", user, groups, host, real, name, shown, rows[name])
				}
			}
		}
	}
}
