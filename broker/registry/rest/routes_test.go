package rest

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/recorded"
)

func TestReferenceOfRoutes(t *testing.T) {
	methods := map[string][]string{}
	for _, r := range routes {
		methods[r.path] = append(methods[r.path], r.method)
	}
	page := "# Routes of the schema registry\n" + recorded.Header("path", "methods")
	for _, path := range slices.Sorted(maps.Keys(methods)) {
		page += recorded.Row("`/"+path+"`", strings.Join(methods[path], ", "))
	}
	recorded.Page(t, "registry-routes.md", "broker/registry/rest", page)
}
