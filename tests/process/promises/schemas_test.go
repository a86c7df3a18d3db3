package promises

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// registryProperties serve the schema registry to the super users of the listener PLAINTEXT.
func registryProperties(address string) map[string]string {
	return map[string]string{"gregor.registry.listener": address, "gregor.registry.broker.listener.name": "PLAINTEXT"}
}

type object = map[string]any

// askRegistry returns the status and the body of the answer. It repeats the request while the registry is not available.
func (c *client) askRegistry(method, path string, request object) (status int, answer []byte) {
	c.t.Helper()
	body, err := json.Marshal(request)
	check(c.t, err)
	if request == nil {
		body = nil
	}
	rig.Await(c.t, func() error {
		req, err := http.NewRequestWithContext(c.ctx, method, "http://"+c.registry+path, bytes.NewReader(body))
		check(c.t, err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		status = resp.StatusCode
		if answer, err = io.ReadAll(resp.Body); err == nil && status >= http.StatusInternalServerError {
			return fmt.Errorf("%s %s: %s", method, path, answer)
		}
		return err
	})
	return status, answer
}

// callRegistry sends a request that must succeed, and decodes its answer.
func callRegistry[T any](c *client, method, path string, request object) (answer T) {
	c.t.Helper()
	status, body := c.askRegistry(method, path, request)
	if status != http.StatusOK {
		c.t.Fatalf("%s %s: %d %s", method, path, status, body)
	}
	check(c.t, json.Unmarshal(body, &answer))
	return answer
}

// register returns the id of the schema.
func (c *client) register(subject string, schema object) int {
	c.t.Helper()
	return callRegistry[struct{ ID int }](c, "POST", "/subjects/"+subject+"/versions", schema).ID
}

// order returns an Avro schema with more fields after its first.
func order(more string) object {
	return object{"schema": `{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}` + more + `]}`}
}

// framed returns the Avro record {"id": 1} with a schema's id.
func framed(id byte, at time.Time) *kgo.Record {
	return &kgo.Record{Topic: "orders", Value: []byte{0, 0, 0, 0, id, 2}, Timestamp: at}
}

// purgedSchemaID is the highest id of fillSchemas. Its schema is deleted permanently.
const purgedSchemaID = 6

func (c *client) fillSchemas() {
	c.register("orders-value", order(""))
	c.register("orders-value", order(`, {"name": "note", "type": "string", "default": ""}`))
	callRegistry[any](c, "PUT", "/config/orders-value", object{"compatibility": "FULL"})
	c.register("money", object{"schemaType": "PROTOBUF", "schema": `syntax = "proto3"; message Money { int64 cents = 1; }`})
	c.register("payments-value", object{
		"schemaType": "PROTOBUF",
		"schema":     `syntax = "proto3"; import "money.proto"; message Payment { Money sum = 1; }`,
		"references": []object{{"name": "money.proto", "subject": "money", "version": 1}},
	})
	callRegistry[any](c, "PUT", "/mode/money", object{"mode": "READONLY"})
	c.register("retired", object{"schemaType": "JSON", "schema": `{"type": "object"}`})
	callRegistry[any](c, "DELETE", "/subjects/retired", nil)
	if id := c.register("purged", object{"schema": `"string"`}); id != purgedSchemaID {
		c.t.Fatalf("the last schema has the id %d instead of %d", id, purgedSchemaID)
	}
	callRegistry[any](c, "DELETE", "/subjects/purged", nil)
	callRegistry[any](c, "DELETE", "/subjects/purged?permanent=true", nil)
	c.register(":.eu:orders-value", object{"schema": `"long"`})
	c.createTopic("orders", 1, "confluent.value.schema.validation=true")
	c.produce(framed(1, time.Now()))
}

// schemas names the fields that it compares, because answers may get new ones.
func (d *description) schemas() {
	type version struct {
		Subject, SchemaType, Schema string
		Version, ID                 int
		References                  []struct {
			Name, Subject string
			Version       int
		}
	}
	for _, query := range []string{"deleted=false", "deleted=true"} {
		for _, v := range callRegistry[[]version](d.client, "GET", "/schemas?subjectPrefix=:*:&"+query, nil) {
			byID := callRegistry[version](d.client, "GET", fmt.Sprintf("/schemas/ids/%d?subject=%s", v.ID, v.Subject), nil)
			if v.SchemaType == "AVRO" { // earlier releases left this default out
				v.SchemaType = ""
			}
			d.add("schema %s %s version=%d id=%d type=%s references=%v text=%q foundByID=%t",
				query, v.Subject, v.Version, v.ID, v.SchemaType, v.References, v.Schema, byID.Schema == v.Schema)
		}
	}
	d.add("schema level orders-value %v", callRegistry[object](d.client, "GET", "/config/orders-value", nil)["compatibilityLevel"])
	d.add("schema mode money %v", callRegistry[object](d.client, "GET", "/mode/money", nil)["mode"])
}

func (n *copied) testSchemas() {
	c, _ := n.start()
	n.resumeSchemas(c)
}

// resumeSchemas checks that the stored schemas and settings have their effects.
func (n *copied) resumeSchemas(c *client) {
	n.expect("the id of a schema that is registered again", c.register("orders-value", order("")), "1")
	status, _ := c.askRegistry("POST", "/subjects/orders-value/versions", object{"schema": `{"type": "record", "name": "Order", "fields": []}`})
	n.expect("the status for a schema that is only backward compatible", status, fmt.Sprint(http.StatusConflict))
	if id := c.register("orders-value", order(`, {"name": "count", "type": "int", "default": 0}`)); id <= purgedSchemaID {
		n.t.Errorf("a new schema gets the used id %d", id)
	}
	c.produce(framed(1, n.now()))
	if err := c.kgo.ProduceSync(c.ctx, framed(purgedSchemaID, n.now())).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
		n.t.Errorf("a record with the id of a deleted schema gets the result %v", err)
	}
}
