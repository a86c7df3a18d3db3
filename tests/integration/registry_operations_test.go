package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/produce"
)

const lostSchemas = "was deleted or has lost schemas"

// awaitRecordedID waits until the metadata of all brokers has the highest id.
func (c registries) awaitRecordedID(id int) {
	c.T.Helper()
	for _, node := range c.IDs() {
		if c.Addresses(node).Client == "" {
			continue
		}
		c.Until(fmt.Sprint("the metadata has the id ", id), func() bool {
			described, _ := c.Admin.DescribeBrokerConfigs(c.Ctx, int32(node))
			for _, resource := range described {
				for _, e := range resource.Configs {
					if e.Key == "gregor.registry.highest.id" {
						return e.MaybeValue() == fmt.Sprint(id)
					}
				}
			}
			return false
		})
	}
}

func (c registries) deleteSchemasTopic() {
	c.T.Helper()
	c.Must(c.configure(ids.SchemasTopic, "gregor.deletion.protection=false"))
	_, err := c.Admin.DeleteTopic(c.Ctx, ids.SchemasTopic)
	c.Must(err)
}

// fails runs a command, and expects an error. The expression must match the output and the error.
func (c registries) fails(cmd *cobra.Command, line, want string) {
	c.T.Helper()
	if out, err := c.CommandAt(1, cmd, strings.Fields(line)...); err == nil || !regexp.MustCompile("(?s)"+want).MatchString(out+err.Error()) {
		c.T.Errorf("%s: want %s, got %s%v", line, want, out, err)
	}
}

func TestRegistryRepeatsNoIDAfterALoss(t *testing.T) {
	removeLogs := func(c registries) {
		c.Stop(c.IDs()...)
		for _, node := range c.IDs() {
			c.Must(c.WithFiles(rig.Disk{Node: node}, func(fsys vfs.FS, dir string) error { return fsys.RemoveAll(dir + "/_schemas-0") }))
		}
	}
	for name, lose := range map[string]func(registries){"deletion": registries.deleteSchemasTopic, "lost logs": removeLogs} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startRegistries(t, rig.Options{Nodes: 3})
				c.register(1, ":.eu:s", "a")
				c.awaitRecordedID(1)
				c.register(2, "s", "b")
				c.register(3, "s", "c")
				c.Restart(1, 2, 3)
				c.awaitRecordedID(2)
				if id := c.register(1, "s", "not recorded"); id != 3 || c.Logged(lostSchemas) > 0 {
					t.Fatalf("without a loss, the id is %d, or the log reports one", id)
				}
				lose(c)
				c.Restart(1, 2, 3)
				c.expect(strings.Repeat("GET /subjects → 200 []\n", 3))
				if c.Logged(lostSchemas) < 3 {
					t.Error("a node does not report the loss")
				}
				first := c.register(2, "s", "d")
				c.Restart(1, 2, 3) // the topic now has the highest id, but no schema of the other context
				if second, other := c.register(3, "s", "e"), c.register(1, ":.eu:s", "f"); first < 100_000 || second != first+1 || other != first {
					t.Errorf("the new ids are %d and %d, and %d in the other context", first, second, other)
				}
				c.expect(`GET /schemas/ids/1 → 404 …
					PUT /mode/old {"mode":"IMPORT"} → 200 …
					POST /subjects/old/versions {"id":1,"version":1,"schema":«"int"»} → 200 …"id":1,…`)
			})
		})
	}
}

func TestRegistrySkipsNoIDAfterAnUndeletion(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		backedUp := startBackedUp(t, t.TempDir(), rig.Options{SchemaRegistry: true})
		c := registries{Rig: backedUp.Rig}
		c.register(1, "s", "a")
		c.awaitRecordedID(1)
		c.deleteSchemasTopic()
		c.Until("the log reports the loss", func() bool { return c.Logged(lostSchemas) > 0 })
		backedUp.run("topic undelete _schemas --execute", 0, "undeleted")
		if id := c.register(1, "s", "b"); id != 2 {
			t.Errorf("the next id is %d", id)
		}
	})
}

func TestRegistryMetrics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := registries{Rig: startMonitored(t, rig.Options{Nodes: 2, Controllers: 1, NodeProperties: map[int]map[string]string{1: {"gregor.registry.listener": "localhost:0"}}})}
		c.CreateTopic(ids.SchemasTopic, nil, []int32{2})
		topic := c.CreateTopic("t", map[string]string{"confluent.value.schema.validation": "true", "gregor.schema.payload.validation": "true"}, []int32{1})
		c.expect(`POST /subjects/t-value/versions {"schemaType":"JSON","schema":«{"additionalProperties":false}»} → 200 …
			POST /subjects/a/versions {"schema":«"int"»} → 200 …
			POST /subjects/a/versions {"schema":«"long"»} → 200 …
			POST /subjects/b/versions {"schema":«"int"»} → 200 …
			POST /subjects/c/versions {"schema":«"int"»} → 200 …
			POST /subjects/:.eu:a/versions {"schema":«"int"»} → 200 …
			POST /subjects/gone/versions {"schema":«"bytes"»} → 200 …
			DELETE /subjects/gone → 200 …
			POST /subjects/a/versions {"schema":«"string"»} → 409 …
			POST /subjects/a/versions {"schema":"no"} → 422 …
			GET /subjects/gone/versions → 404 …`, 1)
		c.with("Origin", "http://example.com").expect("DELETE /config → 403 …", 1)
		for range 2 {
			c.produceBatch(1, topic, batch.Options{}, "INVALID_RECORD 1: .*private", withSchemaID(1, "{}"), withSchemaID(1, `{"private":1}`))
		}
		c.produceBatch(1, topic, batch.Options{}, "stored", withSchemaID(1, "{}"))
		requests := func(result string) string { return `gregor_registry_requests_total{result="` + result + `"}` }
		wantSeries(c.Rig, series{requests("ok"): 8, requests("refused"): 2, requests("not_found"): 1, requests("denied"): 1, requests("failed"): 0,
			"gregor_registry_subjects": 5, "gregor_registry_schemas": 4, "gregor_registry_topic_readable": 1, "gregor_registry_refused_records_total": 4}, 1)
		wantSeries(c.Rig, series{"gregor_registry_topic_readable": absent, "gregor_registry_refused_records_total": 0}, 2)
		if log := c.LogText(); c.Logged("validation has refused") != 1 || !strings.Contains(log, "does not match schema 1") || strings.Contains(log, "private") {
			t.Error("want one line with the reason, and without the record's content")
		}

		c.Kill(2)
		c.expect("GET /subjects → 500 …50002…", 1)
		wantSeries(c.Rig, series{requests("failed"): 1, "gregor_registry_topic_readable": 0, "gregor_registry_subjects": 5}, 1)
		c.Restart(2)
		wantSeries(c.Rig, series{"gregor_registry_topic_readable": 1}, 1)
	})
}

// The brokers are no super users, so an ACL for somebody else takes their permission away. Broker 1 needs it to read from broker 2.
func TestRegistryLogsMissingACLs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{"allow.everyone.if.no.acl.found": "true",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}})
		for _, node := range c.IDs() {
			c.Must(c.Override(node, "super.users", "User:ANONYMOUS"))
		}
		c.Must(c.Override(2, "gregor.registry.listener", ""))
		c.Restart(c.IDs()...)
		c.CreateTopic(ids.SchemasTopic, nil, []int32{2})
		logs := func(text string) { c.Until("the log says: "+text, func() bool { return c.Logged(text) == 1 }) }
		create := func(acls *kadm.ACLBuilder) { _, err := c.Admin.CreateACLs(c.Ctx, acls); c.Must(err) }
		acls := func() *kadm.ACLBuilder { return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral) }
		c.register(1, "s", 1)
		c.awaitRecordedID(1)
		other := acls().Topics(ids.SchemasTopic).Allow("User:backup").AllowHosts("*").Operations(kadm.OpRead)
		create(other)
		logs("cannot read _schemas")
		c.fails(cli.SchemaCommand(), "list", "the brokers' own user is missing an ACL")
		_, err := c.Admin.DeleteACLs(c.Ctx, other)
		c.Must(err)
		logs("can read _schemas again")

		create(acls().Clusters().Allow("User:*").AllowHosts("*").Operations(kadm.OpClusterAction))
		c.register(1, "s", 2)
		logs("ALTER_CONFIGS on the cluster")
	})
}

func TestRegistryRefusalsOfProduceNameTheCause(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{})
		c.CreateTopic("t", map[string]string{"confluent.value.schema.validation": "true"}, []int32{1})
		c.CreateTopic("keys", map[string]string{"confluent.key.schema.validation": "true", "confluent.key.subject.name.strategy": configs.RecordNameStrategy,
			"gregor.schema.payload.validation": "true"}, []int32{1})
		c.register(1, "t-value", 1)
		c.register(1, "other", 2)
		from := func(lines string) string {
			file := filepath.Join(t.TempDir(), "lines")
			c.Must(os.WriteFile(file, []byte(lines), 0o600))
			return " --file " + file
		}
		mixed := from("\x00\x00\x00\x00\x01\x00\nplain\n\x00\x00\x00\x00\x02\x00\n")
		c.fails(produce.Command(), "t"+mixed, "the value has no schema id: .* --schema.*schema id 2, .* subject t-value\n.*1 record written")
		c.fails(produce.Command(), "t --dry-run"+mixed, "no schema id.*2 records would")
		c.fails(produce.Command(), "t --acks 0"+mixed, "no schema id.*2 records sent")
		c.fails(produce.Command(), "keys -k :"+from("k:v\n"), "the key has no schema id: .* --key-schema")
		c.fails(produce.Command(), "keys -k : --key-schema other"+from(`"k":v`+"\n"), "the key has the schema id 2, .* record type, and the key must match")
	})
}

func TestRegistryDeletionNamesTheReferrers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{})
		c.expect(`POST /subjects/money/versions {"schema":«{"type":"fixed","name":"M","size":1}»} → 200 …
			POST /subjects/orders/versions {"schema":«["M"]»,"references":[{"name":"M","subject":"money","version":1}]} → 200 …`)
		c.fails(cli.SchemaCommand(), "delete money", "First delete version 1 of orders$")
		c.expect("DELETE /subjects/orders → 200 [1]")
		c.fails(cli.SchemaCommand(), "delete money --version 1 --permanent --execute", "version 1 of money is only soft.*First delete version 1 of orders permanently$")
	})
}
