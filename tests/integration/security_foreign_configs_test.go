package integration

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// alter changes a property while the node runs, and returns the error in the response. If node is "",
// the property is changed for all brokers.
func (b *broker) alter(node, name, value string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: node,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}}}
	r := ask[*kmsg.IncrementalAlterConfigsResponse](b, req).Resources[0]
	if r.ErrorMessage != nil {
		return fmt.Errorf("%w: %s", kerr.ErrorForCode(r.ErrorCode), *r.ErrorMessage)
	}
	return kerr.ErrorForCode(r.ErrorCode)
}

// A client with permission to change the configuration cannot make the node read files or environment
// variables, or connect to other addresses.
//
// This test covers the class of Kafka's CVE-2025-27817, CVE-2024-31141: a client's configuration makes the server read
// files, variables or addresses.
func TestNetworkSetsNoSources(t *testing.T) {
	t.Parallel()
	rig.Simulate(t) // the web server has a socket
	b := startBroker(t)
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the node has connected") }))
	defer elsewhere.Close()
	for name, value := range map[string]string{
		"sasl.oauthbearer.jwks.endpoint.url": elsewhere.URL,
		"log.dirs":                           t.TempDir(),
	} {
		if err := b.alter("1", name, value); err == nil {
			t.Errorf("%s=%s was accepted", name, value)
		}
	}
	if err := b.alter("1", "config.providers", "env"); err != nil {
		t.Log(err) // Kafka accepts this key; gregor accepts it too and ignores it
	}
	const key, placeholder = "sasl.kerberos.kinit.cmd", "${env:PATH}"
	if err := b.alter("1", key, placeholder); err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1", ConfigNames: []string{key}}}
	shown := ask[*kmsg.DescribeConfigsResponse](b, req).Resources[0].Configs
	if len(shown) != 1 || shown[0].Value == nil || *shown[0].Value != placeholder {
		t.Errorf("%s is %+v, want %s", key, shown, placeholder)
	}
}
