package commands

import (
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/cli"
)

func TestCordonIsShownAndEndsWithTheRegistration(t *testing.T) {
	t.Parallel()
	c := rig.Start(t, rig.Options{Nodes: 2, Controllers: 1})
	cluster := func(args ...string) string {
		out, err := c.CommandAt(1, cli.ClusterCommand(), args...)
		c.Must(err)
		return out
	}
	_, err := c.CommandAt(1, cli.LogDirCommand(), "cordon", "--broker", "2")
	c.Must(err)
	if out := cluster("brokers"); !regexp.MustCompile(`CORDON +LEADS +REPLICAS\n1 .* none .*\n2 .* active .* all `).MatchString(out) {
		t.Errorf("the cordon is not shown:\n%s", out)
	}
	c.Stop(2)
	cluster("unregister", "2")
	c.Restart(2)
	c.Must(c.WaitInSync(c.Ctx))
	own, err := config.Get(c.Ctx, c.NewClient(), config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: "2"}, false)
	c.Must(err)
	if out := cluster("brokers"); len(own) > 0 || strings.Contains(out, "CORDON") {
		t.Errorf("the broker has inherited %v:\n%s", own, out)
	}
}
