package integration

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

// Every controller and broker has the quorum metrics of Kafka, with the same names: the current
// leader, the node's own state, and the number of active controllers, which is one.
func TestMetricsOfAQuorum(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		settings := maps.Clone(rig.QuickElections)
		settings["gregor.http.listener"] = "127.0.0.1:0"
		q := rig.NewQuorumWith(t, false, settings)
		q.GoesOn()
		lacks := ""
		err := rig.Poll(rig.Context(t), "metrics of one epoch", func() (bool, error) {
			leads, says := q.Leader(q.Controllers...)
			lacks = ""
			for _, s := range append(q.Controllers.Without(leads), leads, q.Broker) {
				state, active := "follower", 0
				switch s {
				case leads:
					state, active = "leader", 1
				case q.Broker:
					state = "observer"
				}
				want := []string{
					fmt.Sprintf(`kafka_server_raftmetrics_current_state{current_state="%s"} 1`, state),
					fmt.Sprintf(`kafka_server_raftmetrics_current_leader %d`, leads.ID()),
					fmt.Sprintf(`kafka_server_raftmetrics_current_epoch %d`, says.Epoch),
					`kafka_server_raftmetrics_number_of_voters 3`,
				}
				if s != q.Broker {
					want = append(want, fmt.Sprintf(`kafka_controller_kafkacontroller_activecontrollercount %d`, active),
						`kafka_controller_kafkacontroller_metadataerrorcount 0`, `kafka_controller_kafkacontroller_offlinepartitionscount 0`)
				} else {
					want = append(want, `kafka_server_brokermetadatametrics_metadata_apply_error_count 0`)
				}
				page := rig.GetPage(t, rig.HTTPAddress(t, s)+"/metrics")
				for _, w := range want {
					if !strings.Contains(page, w+"\n") {
						lacks += fmt.Sprintf("%d is missing %s\n", s.ID(), w)
					}
				}
			}
			return lacks == "", nil
		})
		if err != nil {
			t.Fatalf("%v:\n%s", err, lacks)
		}
		q.Judge()
	})
}
