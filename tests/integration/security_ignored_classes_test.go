package integration

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestEachIgnoredClassIsNamed(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		settings := map[string]string{}
		for key := range strings.FieldsSeq(`replica.selector.class kafka.metrics.reporters metric.reporters security.providers
			sasl.login.class sasl.oauthbearer.jwt.retriever.class group.share.dlq.manager.class.name
			listener.name.plaintext.oauthbearer.sasl.login.callback.handler.class`) {
			settings[key] = "io.example.Mine"
		}
		settings["metric.reporters"] += ", org.apache.kafka.common.metrics.JmxReporter"
		srv := rig.StartNode(t, settings)
		for key := range settings {
			rig.LoggedOnce(t, srv, key+": io.example.Mine is ignored")
		}
		rig.Must(t, rig.SetBrokerConfigs(t, rig.AdminOf(t, srv), "metric.reporters=io.example.Later"))
		rig.AwaitLine(t, srv, "io.example.Later is ignored")
		rig.Stop(t, srv)
		rig.Must(t, srv.Start("replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"))
		rig.LoggedOnce(t, srv, "replica.selector.class: ")
	})
}
