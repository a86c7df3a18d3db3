package integration

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/cli"
)

func TestChartJobsNameTheBrokersToDrainAndUndoADrain(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 3})
		metadata, err := c.Admin.BrokerMetadata(c.Ctx)
		c.Must(err)
		release := []string{"--cluster-id=" + metadata.Cluster, "--voters=1,2,3", "--possible-voters=1,2,3"}
		expect := func(want string, args ...string) {
			t.Helper()
			got, err := c.CommandAt(1, cli.ChartCommand(), slices.Concat(args, release)...)
			if err != nil || got != want {
				t.Errorf("%v: got %q, %v, want %q", args, got, err, want)
			}
		}
		expect("2 3\n", "before", "--brokers=1")
		expect(`{"drain":[3]}`+"\n", "before", "--brokers=1,2", "-o", "json")
		expect(`{"drain":[]}`+"\n", "before", "--brokers=1,2,3", "-o", "json")

		_, err = (&logdir.Cordoning{Broker: 3, Cordons: true}).Run(c.Ctx, c.Client)
		c.Must(err)
		expect(`{"change":"uncordon broker 3"}`+"\n", "after", "--brokers=1,2,3", "-o", "json")
		expect("", "after", "--brokers=1,2,3")
	})
}
