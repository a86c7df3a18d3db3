package server

import (
	"fmt"
	"strings"
	"testing"
)

func TestDevelopmentClusterPorts(t *testing.T) {
	o, err := devClusterOptions(devOptions{nodes: 3, listen: "localhost:9092"})
	if got := fmt.Sprint(o.NodeProperties); err != nil || strings.Count(got, "localhost:909") != 3 || o.NodeProperties[3]["gregor.http.listener"] != "localhost:9097" {
		t.Errorf("got %s, %v", got, err)
	}
	for _, bad := range []devOptions{{nodes: 0, listen: "localhost:9092"}, {nodes: 3, listen: "localhost:65532"}, {nodes: 3, listen: ":9092"}} {
		if _, err := devClusterOptions(bad); err == nil {
			t.Errorf("%+v is accepted", bad)
		}
	}
}
