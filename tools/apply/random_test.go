package apply_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/testseed"
	"github.com/gregorbroker/gregor/tools/apply"
	"github.com/gregorbroker/gregor/tools/apply/plan"
	"github.com/gregorbroker/gregor/tools/apply/spec"
)

// generator writes the successive files of one cluster. It keeps what cannot be removed: topics, partitions and queues.
type generator struct {
	*rand.Rand
	partitions map[string]int
	queues     map[string][]string
}

// some returns a random subset. Of an element such as "key: a|b", it returns "key: a" or "key: b".
func (g generator) some(all ...string) (out []string) {
	for _, element := range all {
		if key, values, hasValues := strings.Cut(element, ": "); hasValues {
			choices := strings.Split(values, "|")
			element = key + ": " + choices[g.IntN(len(choices))]
		}
		if g.IntN(2) == 0 {
			out = append(out, element)
		}
	}
	return out
}

func commas(list []string) string { return strings.Join(list, ", ") }

func (g generator) topicsAndQueues() string {
	var names, topics, queues []string
	for _, name := range []string{"1.10", "no", "null", "shop.orders"} {
		g.partitions[name] += g.IntN(2)
		if g.partitions[name] == 0 {
			continue
		}
		settings := g.some("retention.ms: -1|1000|9223372036854775807", "cleanup.policy: delete|[compact, delete]", "min.cleanable.dirty.ratio: 0.5|0.25")
		names = append(names, name)
		topics = append(topics, fmt.Sprintf("{name: %s, partitions: %d, replicas: 1, config: {%s}}", name, g.partitions[name], commas(settings)))
	}
	for _, name := range []string{"on", "wörkers"} {
		g.queues[name] = slices.Compact(slices.Sorted(slices.Values(append(g.some(names...), g.queues[name]...))))
		settings := g.some("gregor.share.order: key|partition", "share.delivery.count.limit: 3|4")
		settings = append(settings, "errors.deadletterqueue.topic.name: "+[]string{"dlq.all", "none"}[g.IntN(2)])
		settings = append(settings, g.some("gregor.share.retry.backoff.ms: 0|5")...)
		if len(g.queues[name]) > 0 {
			queues = append(queues, fmt.Sprintf("{name: %s, topics: [%s], config: {%s}}", name, commas(g.queues[name]), commas(settings)))
		}
	}
	topics = append(topics, "{name: dlq.all, partitions: 1, replicas: 1, config: {cleanup.policy: delete, "+
		"errors.deadletterqueue.group.enable: true, max.message.bytes: 2000000}}")
	return fmt.Sprintf("topics: [%s]\nqueues: [%s]\n", commas(topics), commas(queues))
}

func (g generator) access() string {
	users := []string{"{name: admin}"}
	for _, name := range g.some("007", `"a=b, c"`) {
		keys := append(g.some("mechanisms: SCRAM-SHA-256|SCRAM-SHA-512"), "name: "+name)
		users = append(users, fmt.Sprintf("{%s, passwordFile: password%d}", commas(keys), g.IntN(2)))
	}
	var acls, quotas []string
	for _, who := range g.some("User:007", `"User:*"`, `"User:CN=a,O=b"`) {
		for _, resource := range g.some("topic: no|'*'", "group: on", "transactionalId: t", "user: User:a", "cluster: true") {
			operations := append(g.some("read", "write"), "describe")
			keys := append(g.some("permission: deny", "prefixed: true", "host: 10.0.0.1"), resource)
			if slices.Contains(keys, "permission: deny") && !strings.HasPrefix(resource, "topic") { // a denial must have an effect
				operations = []string{"all"}
			}
			if strings.Contains(resource, "*") {
				keys = slices.DeleteFunc(keys, func(key string) bool { return key == "prefixed: true" })
			}
			acls = append(acls, fmt.Sprintf("{principal: %s, operations: [%s], %s}", who, commas(operations), commas(keys)))
		}
	}
	for _, entity := range g.some("user: 007|007, clientId: c|007, defaultClientId: true", "defaultUser: true", "clientId: <default>") {
		limits := append(g.some("producer_byte_rate: 1 MiB/s|1001 B/s"), "request_percentage: 900.5%")
		quotas = append(quotas, fmt.Sprintf("{%s, config: {%s}}", entity, commas(limits)))
	}
	for _, entity := range g.some("ip: 10.0.0.1|'fd00::1'", "defaultIp: true") {
		quotas = append(quotas, "{"+entity+", config: {connection_creation_rate: 1000/s}}")
	}
	return fmt.Sprintf("users: [%s]\nacls: [%s]\nquotas: [%s]\n", commas(users), commas(acls), commas(quotas))
}

func (s site) load(text string) *spec.File {
	f, err := apply.Load([]string{save(s.T, s.dir, "f.yaml", text)})
	s.Must(err)
	s.Must(apply.LoadPasswords(f))
	return f
}

func (s site) pruningRun(cl *kgo.Client) *apply.Run {
	kinds := []string{plan.Users, plan.ACLs, plan.Quotas, plan.Settings}
	return &apply.Run{Client: cl, Options: plan.Options{Prune: kinds, Scope: []string{plan.Everything}, Caller: "admin"}}
}

// interrupt leaves of a plan what a run has sent when it is killed at a random point.
func interrupt(p *plan.Plan, random *rand.Rand) {
	left := random.IntN(len(p.Changes) + 1)
	shorten(&p.NewTopics, &left)
	shorten(&p.GrownTopics, &left)
	shorten(&p.TopicEdits, &left)
	shorten(&p.Queues, &left)
	shorten(&p.Quotas, &left)
	shorten(&p.NewACLs, &left)
	shorten(&p.Passwords, &left)
	if left == 0 {
		for _, password := range p.Passwords {
			delete(password.Iterations, spec.Mechanisms[1])
		}
	}
	shorten(&p.RemovedCredentials, &left)
	shorten(&p.RemovedUsers, &left)
	shorten(&p.RemovedQuotas, &left)
	shorten(&p.RemovedACLs, &left)
}

func shorten[T any](list *[]T, left *int) {
	*list = (*list)[:min(len(*list), *left)]
	*left -= len(*list)
}

// sameEntries ignores the order of entries, and what an export never contains.
var sameEntries = cmp.Options{
	cmpopts.IgnoreTypes(spec.Position{}), cmpopts.IgnoreFields(spec.User{}, "PasswordFile", "Password"),
	cmpopts.IgnoreFields(spec.Topic{}, "Defaults"),
	cmpopts.SortSlices(func(a, b spec.Topic) bool { return a.Name < b.Name }),
	cmpopts.SortSlices(func(a, b spec.User) bool { return a.Name < b.Name }),
	cmpopts.SortSlices(func(a, b spec.ACL) bool { return fmt.Sprint(a.Bindings()) < fmt.Sprint(b.Bindings()) }),
	cmpopts.SortSlices(func(a, b spec.Quota) bool { return entityText(a) < entityText(b) }),
}

func entityText(q spec.Quota) string {
	e := q.Entity()
	return e.Cell("user") + e.Cell("client-id") + e.Cell("ip")
}

// Each file meets the cluster that the earlier files and an interrupted run have left.
func TestExportEqualsTheAppliedFile(t *testing.T) {
	seed := testseed.Get()
	t.Log("seed", seed)
	g := generator{rand.New(rand.NewPCG(seed, 0)), map[string]int{}, map[string][]string{}}
	s := start(t, 1)
	save(t, s.dir, "password0", "secret0")
	save(t, s.dir, "password1", "secret1")
	r := s.pruningRun(s.Client)
	planOf := func(f *spec.File) *plan.Plan {
		p, err := r.Plan(s.Ctx, f)
		s.Must(err)
		return p
	}
	for range 10 {
		text := g.topicsAndQueues() + g.access()
		t.Log(text)
		file := s.load(text)
		partial := planOf(file)
		interrupt(partial, g.Rand)
		s.Must(r.Execute(s.Ctx, partial))
		s.Must(r.Execute(s.Ctx, planOf(file)))
		exported := s.load(s.export())
		if diff := cmp.Diff(file, exported, sameEntries); diff != "" {
			t.Fatalf("the export differs from the file:\n%s", diff)
		}
		if left := slices.Concat(planOf(file).Changes, planOf(exported).Changes); len(left) > 0 {
			t.Fatalf("a second run changes %v", left)
		}
	}
}
