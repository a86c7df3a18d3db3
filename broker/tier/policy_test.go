package tier

import (
	"maps"
	"reflect"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

func settings(t *testing.T, props map[string]string) *configs.Values {
	t.Helper()
	all := map[string]string{"process.roles": "broker", "node.id": "1",
		"controller.listener.names": "CONTROLLER", "controller.quorum.voters": "2@127.0.0.1:9093"}
	maps.Copy(all, props)
	v, err := configs.Resolve(all)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestPolicyOfATopic(t *testing.T) {
	topic := configs.ResolveDefaults(configs.Topic, settings(t, nil)).Overlay(map[string]string{
		"retention.ms": "900", "retention.bytes": "800", "remote.copy.lag.ms": "-1", "remote.copy.lag.bytes": "7"})
	for name, c := range map[string]struct {
		more map[string]string
		want catalog.Policy
	}{
		"the lag is the total retention": {nil,
			catalog.Policy{RetentionMs: 900, RetentionBytes: 800, CopyLagMs: 900, CopyLagBytes: 7}},
		"the lag is the local retention": {map[string]string{"local.retention.ms": "50"},
			catalog.Policy{RetentionMs: 900, RetentionBytes: 800, CopyLagMs: 50, CopyLagBytes: 7}},
		"no cleanup policy keeps all records": {map[string]string{"cleanup.policy": ""},
			catalog.Policy{RetentionMs: -1, RetentionBytes: -1, CopyLagMs: 900, CopyLagBytes: 7}},
	} {
		if got := policyOf(topic.Overlay(c.more), settings(t, nil)); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
