package decide

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestTopicRulesBesideOtherControllers(t *testing.T) {
	for prefix, ignores := range map[string]bool{"Apache Kafka": true, extensions.GregorPrefix: false} {
		for name, value := range map[string]string{"name.pattern": "a", "min.replicas": "2", "max.partitions": "9", "settings": "retention.ms=1.."} {
			e, voter, rule := kafkaLike(t), &records.RegisterControllerRecord{ControllerID: 77}, setting{name: "gregor.topic.rules." + name, value: &value}
			copy(voter.IncarnationID[:], prefix)
			e.Voters = append(e.Voters, voter.ControllerID)
			e.apply(t, Decision{Records: []records.Versioned{{Record: voter}}})
			if d, _ := WarnOfIgnoredRules(e); d.Warning != "" {
				t.Errorf("without rules: %s", d.Warning)
			}
			err := checkRuleSetting(e, image.Resource{Type: image.BrokerResource}, rule)
			e.apply(t, Decision{Records: []records.Versioned{{Record: &records.ConfigRecord{ResourceType: image.BrokerResource, Name: rule.name, Value: rule.value}}}})
			if d, _ := WarnOfIgnoredRules(e); (err != nil) != ignores || strings.HasPrefix(d.Warning, "Controller 77") != ignores {
				t.Errorf("%s beside %q: error %v, warning %q", name, prefix, err, d.Warning)
			}
		}
	}
}
