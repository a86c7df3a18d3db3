package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// In the files in testdata, each broker repeats its report once a second, and a session lasts 9 s. The commands are:
//
//	cluster brokers=N [racks=(a,b)]     create the brokers 1 to N, and run them until all are known
//	policy act-on-stall|avoid|report    choose AvoidStalling, AvoidSlow or OnlyReport
//	register broker=N                   register a new process of the broker, with the next epoch
//	run seconds=N [silent=(1,2)]        send heartbeats, except those of the silent brokers, and print what changes
//	run … pausing=(1,2) for=4 every=5   these brokers pause for 4 s at the start of every 5 s
//
// Each line of the input of `run` first replaces the report of one broker:
//
//	report broker=N [unreachable=(2,3)] [pending=(2,3)] [timer=(median,lowest)]
//
// The links name the epochs that are current at that time. The timer probe is in ms, and is (1,1) by default.
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		h := new(harness)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "cluster":
				h = newHarness(t, d)
			case "policy":
				policies := map[string]Policy{"act-on-stall": AvoidStalling, "avoid": AvoidSlow, "report": OnlyReport}
				h.Policy = policies[d.CmdArgs[0].Key]
			case "register":
				h.register(t, brokersArg(t, d, "broker")[0], nil)
			case "run":
				return h.run(t, d)
			default:
				d.Fatalf(t, "unknown command")
			}
			return "ok"
		})
	})
}

type harness struct {
	*Cluster
	img     *image.Image
	reports map[ids.NodeID]extensions.HealthReport
	now     int64
	epoch   int64
	printed map[string]string // the latest description of each subject
}

func newHarness(t *testing.T, d *datadriven.TestData) *harness {
	h := &harness{Cluster: withSessions(9000), img: image.Empty(), now: 1e6}
	h.reports = map[ids.NodeID]extensions.HealthReport{}
	h.printed = map[string]string{}
	var count int
	var racks []string
	d.ScanArgs(t, "brokers", &count)
	d.MaybeScanArgs(t, "racks", &racks)
	for i := range count {
		var rack *string
		if len(racks) > 0 {
			rack = &racks[i%len(racks)]
		}
		h.register(t, ids.NodeID(i+1), rack)
	}
	h.run(t, &datadriven.TestData{CmdArgs: []datadriven.CmdArg{{Key: "seconds", Vals: []string{"2"}}}})
	return h
}

func brokersArg(t *testing.T, d *datadriven.TestData, key string) (all []ids.NodeID) {
	var numbers []int
	d.MaybeScanArgs(t, key, &numbers)
	for _, n := range numbers {
		all = append(all, ids.NodeID(n))
	}
	return all
}

func (h *harness) register(t *testing.T, id ids.NodeID, rack *string) {
	h.epoch++
	delta := image.NewDelta(h.img)
	r := &records.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: h.epoch, Rack: rack}
	r.IncarnationID = ids.UUID{byte(h.epoch)}
	if err := delta.Replay(r); err != nil {
		t.Fatal(err)
	}
	h.img = delta.Apply(image.Provenance{})
	h.setReport(t, id, new(datadriven.TestData))
}

func (h *harness) setReport(t *testing.T, id ids.NodeID, d *datadriven.TestData) {
	links := func(key string) map[ids.NodeID]int64 {
		epochs := map[ids.NodeID]int64{}
		for _, other := range brokersArg(t, d, key) {
			epochs[other] = 0
			if b := h.img.Cluster.Broker(other); b != nil {
				epochs[other] = b.Epoch
			}
		}
		return epochs
	}
	timer := []int{1, 1}
	d.MaybeScanArgs(t, "timer", &timer)
	probes := new(extensions.Probes)
	probes[extensions.TimerProbe] = extensions.Delay{Ms: int64(timer[0]), LastingMs: int64(timer[1])}
	h.reports[id] = extensions.HealthReport{IntervalMs: 1000, Probes: probes,
		Unreachable: links("unreachable"), Pending: links("pending")}
}

func (h *harness) run(t *testing.T, d *datadriven.TestData) string {
	for line := range strings.Lines(d.Input) {
		_, args, err := datadriven.ParseLine(strings.TrimSpace(line))
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		report := &datadriven.TestData{Pos: d.Pos, CmdArgs: args}
		h.setReport(t, brokersArg(t, report, "broker")[0], report)
	}
	seconds, pause, period := 0, 0, 1
	d.ScanArgs(t, "seconds", &seconds)
	d.MaybeScanArgs(t, "for", &pause)
	d.MaybeScanArgs(t, "every", &period)
	silent, pausing := brokersArg(t, d, "silent"), brokersArg(t, d, "pausing")
	var out strings.Builder
	for second := 1; second <= seconds; second++ {
		h.now += 1000
		isPause := second%period > 0 && second%period < pause
		for id := ids.NodeID(1); int(id) <= len(h.reports); id++ {
			if slices.Contains(silent, id) || isPause && slices.Contains(pausing, id) {
				continue
			}
			for _, line := range h.heartbeat(id) {
				fmt.Fprintf(&out, "%d s: %s\n", second, line)
			}
		}
	}
	var passedOver []ids.NodeID
	for _, m := range h.members {
		if h.PassesOver(m.id) {
			passedOver = append(passedOver, m.id)
		}
	}
	fmt.Fprintf(&out, "passed over: %v", passedOver)
	return out.String()
}

// heartbeat returns a line for each change and each warning.
func (h *harness) heartbeat(id ids.NodeID) (lines []string) {
	brokers := h.img.Cluster
	changes := h.Observe(brokers, id, brokers.Broker(id).Epoch, h.reports[id], h.now)
	note := func(subject, description string) {
		if h.printed[subject] != description {
			h.printed[subject] = description
			lines = append(lines, subject+" "+description)
		}
	}
	note("the outage", map[bool]string{true: "begins", false: "ends"}[h.links.outage])
	for _, m := range h.members {
		description := [...]string{"is healthy", "is reported", "is impaired", "is on probation"}[m.state]
		if i, isListed := extensions.ImpairmentOf(h.Impaired().All, m.id); isListed && i.LacksLinks() {
			description += ": " + i.Problem()
		}
		note(fmt.Sprint("broker ", m.id), description)
	}
	for _, w := range changes.Warnings {
		firstSentence, _, _ := strings.Cut(w, ". ")
		lines = append(lines, "log: "+firstSentence)
	}
	return lines
}
