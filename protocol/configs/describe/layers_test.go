package describe

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// Every key is set in every form. A dynamic value that passes the validation must be the one that the node uses.
func TestAcceptedDynamicValuesTakeEffect(t *testing.T) {
	static, err := configs.Resolve(map[string]string{"process.roles": "broker", "node.id": "1",
		"controller.listener.names": "CONTROLLER", "controller.quorum.bootstrap.servers": "localhost:9093"})
	if err != nil {
		t.Fatal(err)
	}
	accepted := map[string]bool{}
	for _, d := range configs.All(configs.Broker) {
		values := []string{"1000", "true", "text"}
		if d.Default != nil {
			values = append(values, *d.Default)
		}
		for _, name := range []string{d.Name, "listener.name.a." + d.Name, "listener.name.a.plain." + d.Name} {
			for _, value := range values {
				props := map[string]string{name: value}
				forms := map[bool]*Layers{true: NewLayers(static, props, nil), false: NewLayers(static, nil, props)}
				for perBroker, layers := range forms {
					if configs.ValidateDynamicBroker(static, static, nil, props, perBroker) != nil {
						continue
					}
					accepted[name] = true
					if got, isSet := layers.Values.Raw(name); !isSet || got != value {
						t.Errorf("%s=%s is accepted (for one broker: %v), but has no effect", name, value, perBroker)
					}
				}
			}
		}
	}
	for _, key := range []string{"connections.max.reauth.ms", "plain.connections.max.reauth.ms",
		"ssl.principal.mapping.rules"} {
		if !accepted["listener.name.a."+key] {
			t.Errorf("%s is rejected", key)
		}
	}
}
