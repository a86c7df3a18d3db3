package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// probed is a cluster whose brokers repeat their reports.
type probed struct {
	*Cluster
	brokers  *image.Cluster
	reports  []extensions.HealthReport
	now      int64
	everyMs  int64
	warnings []string
}

// withDelays gives each broker one lasting delay. 0 means no samples, and -1 a broker without probes.
func withDelays(t *testing.T, probe extensions.Probe, ms ...int64) *probed {
	c := &probed{Cluster: withSessions(9000), brokers: imageOf(t, ids.NodeID(len(ms)), 7).Cluster, now: 1e6, everyMs: 1000}
	c.Policy = AvoidSlow
	for _, own := range ms {
		r := extensions.HealthReport{IntervalMs: 1000}
		if own >= 0 {
			r.Probes = new(extensions.Probes)
			r.Probes[probe] = extensions.Delay{Ms: own, LastingMs: own}
		}
		c.reports = append(c.reports, r)
	}
	return c
}

// after returns a letter for the state of each broker after some rounds of heartbeats.
func (c *probed) after(rounds int) (states string) {
	for range rounds {
		c.now += c.everyMs
		for id, r := range c.reports {
			c.warnings = append(c.warnings, c.Observe(c.brokers, ids.NodeID(id), 7, r, c.now).Warnings...)
		}
	}
	for _, m := range c.members {
		states += map[state]string{healthy: "-", reported: "r", impaired: "I", onProbation: "p"}[m.state]
	}
	return states
}

func TestSlowBrokersAreFarAboveTheMedian(t *testing.T) {
	const timer, link = extensions.TimerProbe, extensions.HeartbeatProbe
	for name, x := range map[string]struct {
		probe extensions.Probe
		ms    []int64
		want  string
	}{
		"at the limit":        {timer, []int64{60, 1, 10}, "---"},
		"above the limit":     {timer, []int64{61, 1, 10}, "I--"},
		"one of two":          {timer, []int64{1, 300}, "-I"},
		"the only broker":     {timer, []int64{300}, "-"},
		"two of three":        {timer, []int64{1, 300, 300}, "---"},
		"at most a third":     {timer, []int64{300, 300, 300, 1, 1, 1, 1}, "II-----"},
		"no other flushes":    {extensions.FsyncProbe, []int64{300, 0, 0}, "---"},
		"another continent":   {link, []int64{300, 1, 1}, "---"},
		"a congested link":    {link, []int64{400, 1, 1}, "I--"},
		"a slow controller":   {link, []int64{1, 400, 400}, "---"},
		"beside Apache Kafka": {timer, []int64{300, 1, -1}, "r--"},
	} {
		c := withDelays(t, x.probe, x.ms...)
		got := c.after(3)
		if got != x.want || len(c.Impaired().All) != strings.Count(got, "I") || len(c.warnings) != len(got)-strings.Count(got, "-") {
			t.Errorf("%s: the states are %s, want %s; the list is %v, and the log %q", name, got, x.want, c.Impaired().All, c.warnings)
		}
	}
}

func TestSlowBrokerIsOnlyReportedByDefault(t *testing.T) {
	for probe := range extensions.Probe(len(extensions.Probes{})) {
		c := withDelays(t, probe, 400, 1, 1)
		c.Policy = AvoidStalling
		// A former controller with another policy has found the broker.
		c.reports[0].Slow = extensions.Slowness{Part: probe.Part(), Ms: 400, UsualMs: 1}
		for range 100 {
			got := c.after(1)
			if got != "r--" || c.PassesOver(0) || len(c.Impaired().All) > 0 || len(c.ReportedSlow()) != 1 {
				t.Fatalf("%v: states %s, lists %v and %v", probe, got, c.Impaired().All, c.ReportedSlow())
			}
		}
		if len(c.warnings) != 1 || !strings.Contains(c.warnings[0], "400 ms") {
			t.Errorf("%v: the log is %q", probe, c.warnings)
		}
		c.reports[0].Probes = c.reports[1].Probes
		if got := c.after(30); got != "---" || len(c.ReportedSlow()) > 0 {
			t.Errorf("%v: after the repair, the states are %s, and the list is %v", probe, got, c.ReportedSlow())
		}
	}
}

// The broker's disk is slow all the time. Its other faults must begin and end as those of a quick broker.
func TestReportedSlownessChangesNothingAboutOtherFaults(t *testing.T) {
	for name, hasFault := range map[string]func(c *probed, second int) (isSilent bool){
		"stalls": func(_ *probed, second int) bool { return second < 20 && second%4 > 0 },
		"broken links": func(c *probed, second int) bool {
			c.reports[0].Unreachable = nil
			if second < 20 {
				c.reports[0].Unreachable = map[ids.NodeID]int64{1: 7, 2: 7}
			}
			return false
		},
	} {
		history := func(diskMs int64) (lines []string) {
			c := withDelays(t, extensions.AppendProbe, diskMs, 1, 1)
			c.Policy = AvoidStalling
			c.after(20)
			for second := range 300 {
				c.now += 1000
				isSilent := hasFault(c, second%100)
				for id, r := range c.reports {
					if id > 0 || !isSilent {
						c.Observe(c.brokers, ids.NodeID(id), 7, r, c.now)
					}
				}
				lines = append(lines, fmt.Sprint(c.Impaired().All, c.PassesOver(0), c.MayTakeOver(0, c.now)))
			}
			return lines
		}
		quick, slow := history(1), history(300)
		if strings.HasPrefix(quick[19], "[]") || quick[99] != "[] false true" {
			t.Fatalf("%s: the quick broker has %s during the fault, and then %s", name, quick[19], quick[99])
		}
		for second := range quick {
			if quick[second] != slow[second] {
				t.Fatalf("%s: after %d s, the slow broker has %s, want %s", name, second, slow[second], quick[second])
			}
		}
	}
}

func TestControllerResignsOnlyIfItsOwnNodeDelaysHeartbeats(t *testing.T) {
	kept := []ids.TopicID{{1}}
	for name, x := range map[string]struct {
		everyMs      int64
		slowFollower ids.NodeID
		kept         []ids.TopicID
		policy       Policy
		fences, want bool
	}{
		"its link is slow":           {everyMs: 1400, policy: AvoidSlow, want: true},
		"its broker keeps a topic":   {everyMs: 1400, policy: AvoidSlow, kept: kept},
		"it would fence a broker":    {everyMs: 1400, policy: AvoidSlow, kept: kept, fences: true, want: true},
		"only reports":               {everyMs: 1400, policy: OnlyReport, fences: true},
		"by default":                 {everyMs: 1400},
		"by default, it would fence": {everyMs: 1400, fences: true, want: true},
		"all commits are slow":       {everyMs: 1400, policy: AvoidSlow, slowFollower: ids.NoNode},
		"it copies large batches":    {everyMs: 1000, policy: AvoidSlow},
	} {
		c := withDelays(t, extensions.HeartbeatProbe, 400, 400, 400)
		c.reports[0].KeptTopics = x.kept
		c.everyMs, c.Policy = x.everyMs, x.policy
		c.reports[1].SlowFollowers = map[ids.NodeID]int64{x.slowFollower: 400}
		c.after(5)
		resigns := func(fences bool) bool { return c.JudgeOwnNode(c.brokers, []ids.NodeID{0, 1, 2}, 0, fences, c.now) }
		for range 3 { // the broker learns that it is slow, offers its partitions, and gets the response
			if resigns(false) {
				t.Errorf("%s: it resigns before its elections are committed", name)
			}
			c.after(1)
			c.reports[0].Known = c.Impaired().Digest()
		}
		if got := resigns(x.fences); got != x.want {
			t.Errorf("%s: it resigns: %v", name, got)
		}
	}
}

func TestControllerWithASlowDiskDoesNotBlameItsLink(t *testing.T) {
	c := withDelays(t, extensions.FsyncProbe, 5, 5, 5)
	c.everyMs = 1400
	c.reports[0].Probes[extensions.FsyncProbe].Ms = 900
	c.reports[1].SlowFollowers = map[ids.NodeID]int64{0: 400}
	c.after(5)
	c.JudgeOwnNode(c.brokers, []ids.NodeID{0, 1, 2}, 0, false, c.now)
	if got := c.after(1); got != "I--" || c.Impaired().All[0].Slow.Part != extensions.SlowDisk {
		t.Errorf("the states are %s: %v", got, c.Impaired().All)
	}
}
