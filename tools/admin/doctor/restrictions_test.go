package doctor

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/gregortest"
)

// Unlike a broker, a controller stores every dynamic value.
func restrictionIsIgnored(p *examined) {
	p.start(gregortest.ClusterOptions{})
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "principal.builder.class",
		Value: new("io.example.Mine")}
	controller, err := kgo.NewClient(kgo.SeedBrokers(p.c.ControllerAddr(1)))
	p.must(err)
	defer controller.Close()
	_, err = controller.SeedBrokers()[0].Request(p.ctx, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
			ResourceName: "1", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}}}})
	p.must(err)
	p.has(`io.example.Mine is not enforced.*ssl.principal.mapping.rules`, RestrictionIgnored)
}
