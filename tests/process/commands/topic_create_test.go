package commands

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
)

func TestTopicCreateWaitsForALateBrokerButNotForEver(t *testing.T) {
	t.Parallel()
	p := startProxied(t, rig.Options{Nodes: 2, Controllers: 1})
	late := p.proxy.Inject(faultproxy.Fault{Key: kmsg.Metadata, Broker: 2, Name: "b", Error: kerr.UnknownTopicOrPartition})
	p.run("topic create a b").want(0, `^a: created\nb: created\n$`, `^$`)
	if late.Hits() < 2 {
		t.Errorf("the broker that lacks the topic was asked %d times", late.Hits())
	}
}
