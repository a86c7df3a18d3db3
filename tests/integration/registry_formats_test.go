package integration

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestRegistryAnswersADescriptorWithADescriptor(t *testing.T) {
	const descriptor = "Cgp1c2VyLnByb3RvIgYKBFVzZXJiBnByb3RvMw==" // of user.proto, with the empty message User
	rig.Run(t, func(t *testing.T) {
		startRegistries(t, rig.Options{Nodes: 1}).expect(strings.ReplaceAll(`
			POST /subjects/s/versions {"schemaType":"PROTOBUF","schema":"BASE64"} → 200 {"version":1,…"schema":"BASE64"}
			POST /subjects/s/versions {"schemaType":"PROTOBUF","schema":"BASE64"} → 200 {"version":1,…"schema":"BASE64"}
			GET /schemas/ids/1 → 200 …message User {}…
			POST /subjects/s/versions?format=ignore_extensions {"schemaType":"PROTOBUF","schema":"BASE64"} → 200 …message User {}…
			POST /subjects/s/versions {"schemaType":"PROTOBUF","schema":«syntax="proto3"; message User{}»} → 200 {"version":1,…message User {}…
			POST /subjects/s/versions {"schemaType":"PROTOBUF","metadata":{"properties":{"a":"b"}}} → 200 {"version":2,…message User {}…`, "BASE64", descriptor))
	})
}

func TestRegistryExplainsBadSchemas(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		startRegistries(t, rig.Options{Nodes: 1}).expect(`
			POST /subjects/s/versions {"schema":«"Missing"»} → 422 {"error_code":42201,"message":"Invalid schema of type AVRO, details: …
			POST /subjects/s/versions {"schema":«"int"»,"references":1} → 422 …field references…needs an array…
			POST /subjects/s/versions {"schema":«"int"»,"id":2147483648} → 422 …field id…needs a whole number…`)
	})
}
