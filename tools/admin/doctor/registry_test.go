package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/dial"
)

func schemasAreEndangered(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 3, SchemaRegistry: true})
	p.has("")
	p.run(TopicCommand, "create _schemas --partitions 1 --replicas 1")
	p.has("retention deletes its schemas.*it has 1 replica, and a new one would get 3", SchemasAtRisk)
	p.run(ConfigCommand, "set topic _schemas cleanup.policy=compact")
	p.run(TopicCommand, "set-replicas _schemas 3 --execute")
	p.has("")
	p.must(p.cl.ProduceSync(p.ctx, &kgo.Record{Topic: ids.SchemasTopic, Key: []byte("no JSON"), Value: []byte("x")}).FirstErr())
	p.has("broker 1, 2, 3: it skips 1 invalid record of _schemas, the first at offset 0", SchemasSkipped)
	p.run(ConfigCommand, "set topic _schemas max.message.bytes=0") // as during a restore
	p.has("cannot read _schemas to its end.*gregor restore", RegistryBehind)
}

func schemasAreLost(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 1, SchemaRegistry: true,
		Properties: map[string]string{"offsets.topic.replication.factor": "3"}})
	p.has("The topic _schemas needs 3 brokers", RegistryCannotWrite, NoOffsetsTopic)
	p.must(setClusterDefault(p, "gregor.registry.highest.id=7"))
	p.has("is missing ids up to 7", SchemasLost, RegistryCannotWrite, NoOffsetsTopic)
}

func setClusterDefault(p *examined, setting string) error {
	cmd := ConfigCommand()
	cmd.SetArgs([]string{"set", "broker", "", setting, "-b", p.address})
	cmd.SetOut(new(strings.Builder))
	return cmd.ExecuteContext(p.ctx)
}

func registryIsMissing(p *examined) {
	p.start(gregortest.ClusterOptions{Nodes: 1})
	p.run(TopicCommand, "create orders --config confluent.value.schema.validation=true")
	p.has("topic orders: it refuses records", NoRegistry)
	p.run(TopicCommand, "create _schemas") // as another registry does
	p.has("")

	var named []string
	for _, status := range []int{http.StatusOK, http.StatusUnauthorized, http.StatusBadGateway} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, "[]")
		}))
		defer server.Close()
		named = append(named, server.URL)
	}
	r := new(Report)
	r.NamedRegistry(p.ctx, dial.Connection{Dialer: p.dialer, Registry: dial.Registry{URLs: named}})
	if len(r.Findings) != 1 || !strings.Contains(r.Findings[0].Problem, named[2]) {
		p.Fatal(r.Findings)
	}
	p.found[r.Findings[0].State] = true
}
