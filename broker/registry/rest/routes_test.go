package rest

import (
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/recorded"
)

func TestPromisedRoutes(t *testing.T) {
	var offered []string
	for _, r := range routes {
		offered = append(offered, r.method+" /"+r.path)
	}
	recorded.List(t, "registry-routes.txt", offered)
}
