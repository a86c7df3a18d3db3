package authority

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// The files in testdata follow broker 1 of three, with Kafka's default times: a lease lasts 6,750 ms. A topic is named
// by one letter. The commands are:
//
//	start [short]                      create a tracker; short: with a lease of 1,500 ms, as with a session of 2 s
//	send [keep=(a,b)]                  send a heartbeat that wants to keep these topics
//	answer [offset=N] [fenced] [rtt=…] receive a response; Apache Kafka's controller names no offset
//	answer … [slow=(1,2)] [stalls=1]   the same, with impaired brokers
//	apply offset=N                     apply the metadata up to this offset
//	end offset=N | failed              finish the request for the end of the metadata log
//	wait ms=… [fetching=(2,3)]         advance the time while these followers fetch
//	state topic=a [isr=(1,2)]          print the state of a partition with three replicas and min.insync.replicas=2
//	contact                            print the broker's contact with the cluster
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		h := newHarness()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			published := h.tracker.View()
			before := fmt.Sprint(*published)
			out := h.command(t, d)
			if fmt.Sprint(*published) != before {
				d.Fatalf(t, "a published view has changed")
			}
			return out
		})
	})
}

type nodes = []ids.NodeID

type harness struct {
	tracker   *Tracker
	now       int64
	followers Followers
}

func newHarness() *harness {
	return &harness{tracker: NewTracker(1, NewTimes(2000, 9000, 9000)), now: 1e6, followers: Followers{}}
}

func (h *harness) command(t *testing.T, d *datadriven.TestData) string {
	var note string
	switch d.Cmd {
	case "start":
		*h = *newHarness()
		if d.HasArg("short") {
			h.tracker = NewTracker(1, NewTimes(250, 2000, 9000))
		}
	case "send":
		note = h.send(t, d)
	case "answer":
		note = h.answer(t, d)
	case "apply":
		h.tracker.MetadataApplied(ids.Offset(numberArg(t, d, "offset", 0)))
	case "end":
		if d.HasArg("failed") {
			h.tracker.MetadataEndFailed()
		} else {
			h.tracker.MetadataEndAnswered(ids.Offset(numberArg(t, d, "offset", 0)), h.now)
		}
	case "wait":
		h.wait(numberArg(t, d, "ms", 0), nodesArg(t, d, "fetching"))
	case "state":
		return h.state(t, d)
	case "contact":
		return h.contact(t)
	default:
		d.Fatalf(t, "unknown command")
	}
	return note + h.describe()
}

func numberArg(t *testing.T, d *datadriven.TestData, key string, value int64) int64 {
	d.MaybeScanArgs(t, key, &value)
	return value
}

func nodesArg(t *testing.T, d *datadriven.TestData, key string) (all nodes) {
	var numbers []int
	d.MaybeScanArgs(t, key, &numbers)
	for _, n := range numbers {
		all = append(all, ids.NodeID(n))
	}
	return all
}

func (h *harness) send(t *testing.T, d *datadriven.TestData) (note string) {
	var names []string
	d.MaybeScanArgs(t, "keep", &names)
	var wanted []ids.TopicID
	for _, name := range names {
		wanted = append(wanted, ids.TopicID{name[0]})
	}
	for _, topic := range h.tracker.HeartbeatSent(wanted) {
		note += fmt.Sprintf("the heartbeat keeps %c\n", topic[0])
	}
	return note
}

func (h *harness) answer(t *testing.T, d *datadriven.TestData) (note string) {
	r := Response{Fenced: d.HasArg("fenced")}
	r.MetadataOffset = numberArg(t, d, "offset", -1)
	r.RoundTripMs = numberArg(t, d, "rtt", 0)
	slowness := extensions.Slowness{Part: extensions.SlowDisk, Ms: 500}
	for _, id := range nodesArg(t, d, "slow") {
		r.Impaired = append(r.Impaired, extensions.Impairment{Broker: id, Slow: slowness})
	}
	for _, id := range nodesArg(t, d, "stalls") {
		r.Impaired = append(r.Impaired, extensions.Impairment{Broker: id, Stalls: true})
	}
	if mustAsk := h.tracker.HeartbeatAnswered(r, h.now); mustAsk {
		return "the broker asks for the end of the metadata log\n"
	}
	return ""
}

func (h *harness) wait(ms int64, fetching nodes) {
	for end := h.now + ms; h.now < end; {
		h.now = min(h.now+250, end)
		for _, id := range fetching {
			h.followers[id] = h.followers[id].With(h.now, h.tracker.view.Times)
		}
	}
}

func (h *harness) state(t *testing.T, d *datadriven.TestData) string {
	var name string
	d.ScanArgs(t, "topic", &name)
	registration := &image.Partition{Replicas: nodes{1, 2, 3}, ISR: nodes{1, 2, 3}}
	if d.HasArg("isr") {
		registration.ISR = nodesArg(t, d, "isr")
	}
	v := h.tracker.View()
	state := v.StateOf(Partition{Topic: ids.TopicID{name[0]}, Registration: registration, MinISR: 2}, h.followers, h.now)
	if v.AllLeased(h.now) && state != Leased {
		d.Fatalf(t, "the view says that all partitions are leased, but this one is %v", state)
	}
	return state.String()
}

func (h *harness) contact(t *testing.T) string {
	delta := image.NewDelta(image.Empty())
	for _, id := range (nodes{1, 2, 3}) {
		if err := delta.Replay(&records.RegisterBrokerRecord{BrokerID: id}); err != nil {
			t.Fatal(err)
		}
	}
	c := h.tracker.View().Contact(delta.Apply(image.Provenance{}).Cluster, h.followers, h.now)
	out := [...]string{Current: "current", WithoutController: "without controller", Isolated: "isolated",
		Behind: "behind", Stuck: "stuck"}[c.State]
	if c.OthersMayKnowMore {
		out += "; other brokers may know more"
	}
	return out
}

// describe returns the lease, and the numbers of tracker.go.
func (h *harness) describe() string {
	v := h.tracker.View()
	var b strings.Builder
	switch {
	case v.until == starting:
		b.WriteString("starting")
	case v.HasLease(h.now):
		fmt.Fprintf(&b, "lease for %d ms", v.until-h.now)
	default:
		b.WriteString("no lease")
	}
	fmt.Fprintf(&b, "; answered %d, caught up %d", h.tracker.answered, v.caughtUp)
	var pending []int64
	for _, r := range h.tracker.pending {
		pending = append(pending, r.number)
	}
	if len(pending) > 0 {
		fmt.Fprintf(&b, ", pending %v", pending)
	}
	if h.tracker.askedFor > 0 {
		fmt.Fprintf(&b, ", asked for %d", h.tracker.askedFor)
	}
	if v.hasOpenOffer() {
		fmt.Fprintf(&b, ", offer %d is open", v.offers.latest)
	}
	return b.String()
}
