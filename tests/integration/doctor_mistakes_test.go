package integration

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/setup"
)

// These tests change one line in the file of one node of gregor init. The node must then refuse to start and name the
// cause, or doctor must name the node and the cause, or probes must show that the change is harmless.

// editedNodes are the ids of the nodes whose files are changed.
var editedNodes = map[string]int{"broker": 2, "follower": 102, "founder": 101, "combined": 2}

// fileMistake is one case.
type fileMistake struct {
	role, key    string
	variant      int // 0 drops the line; others count the wrong values
	atFirstStart bool
}

func (m fileMistake) String() string {
	when, change := "restart", "dropped"
	if m.atFirstStart {
		when = "first"
	}
	if m.variant > 0 {
		change = fmt.Sprint("wrong", m.variant)
	}
	return strings.Join([]string{when, m.role, m.key, change}, "_")
}

func TestDoctorNamesMistakesInFiles(t *testing.T) {
	few := []string{"restart_follower_authorizer.class.name_dropped", "restart_broker_super.users_wrong1",
		"first_founder_min.insync.replicas_dropped", "restart_founder_gregor.format.scram_dropped"}
	const sample = 13
	for i, m := range allFileMistakes(t) {
		if slices.Contains(few, m.String()) || (!testing.Short() && i%sample == 0) {
			t.Run(m.String(), func(t *testing.T) { rig.Run(t, m.check) })
		}
	}
}

func TestScaleMistakesOfABroker(t *testing.T)       { checkAllMistakes(t, "broker") }
func TestScaleMistakesOfAFollower(t *testing.T)     { checkAllMistakes(t, "follower") }
func TestScaleMistakesOfTheFounder(t *testing.T)    { checkAllMistakes(t, "founder") }
func TestScaleMistakesOfACombinedNode(t *testing.T) { checkAllMistakes(t, "combined") }

func checkAllMistakes(t *testing.T, role string) {
	slow.Scale(t)
	for _, m := range allFileMistakes(t) {
		if m.role == role {
			t.Run(m.String(), func(t *testing.T) { rig.Run(t, m.check) })
		}
	}
}

func allFileMistakes(t *testing.T) (all []fileMistake) {
	for _, role := range slices.Sorted(maps.Keys(editedNodes)) {
		lines := linesOfNode(initWithRacks(t, role, strings.Fields("a b c d e f")), editedNodes[role])
		for _, key := range slices.Sorted(maps.Keys(lines)) {
			if len(wrongLines[key].values) == 0 {
				t.Errorf("add a wrong value for %s to wrongLines", key)
			}
			for variant := range 1 + len(wrongLines[key].values) {
				if variant > 0 && wrongValue(key, variant, lines[key]) == lines[key] { // it is for another role
					continue
				}
				all = append(all, fileMistake{role, key, variant, false})
				if wrongLines[key].firstStartDiffers {
					all = append(all, fileMistake{role, key, variant, true})
				}
			}
		}
	}
	return all
}

func wrongValue(key string, variant int, right string) string {
	pattern, replacement, isEdit := strings.Cut(wrongLines[key].values[variant-1], " => ")
	if !isEdit {
		return pattern
	}
	return regexp.MustCompile(pattern).ReplaceAllString(right, replacement)
}

func initWithRacks(t *testing.T, role string, hosts []string) *rig.Production {
	r := setup.Request{Brokers: hosts[:3], Controllers: hosts[3:], Clients: []string{"billing"},
		Racks: map[string]string{hosts[0]: "zone-1", hosts[1]: "zone-2", hosts[2]: "zone-3"}}
	if role == "combined" {
		r.Combined, r.Brokers, r.Controllers = r.Brokers, nil, nil
	}
	return rig.Init(t, r)
}

func linesOfNode(p *rig.Production, id int) map[string]string {
	text, err := os.ReadFile(p.Path(id, setup.NodeFile))
	rig.Must(p.T, err)
	lines := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^([^#=\n]+)=(.*)`).FindAllStringSubmatch(string(text), -1) {
		lines[m[1]] = m[2]
	}
	return lines
}

func examineProduction(p *rig.Production) *doctor.Report {
	c := p.Connection(filepath.Join(setup.AdminFolder, setup.JavaFile))
	return doctor.Examine(rig.Context(p.T), c.Dialer, c.Brokers, func(int) {})
}

func (m fileMistake) apply(p *rig.Production) {
	id, change := editedNodes[m.role], m.key
	if m.variant > 0 {
		change += "=" + wrongValue(m.key, m.variant, linesOfNode(p, id)[m.key])
	}
	p.Edit(id, change)
	if change == "log.dirs" { // the default is in /tmp, where other programs may have data
		p.Edit(id, "log.dir="+p.Path(id, "kafka-logs"))
	}
}

// complaintsOf returns the warnings and errors of a node, or only its last words if it has exited. It removes the
// test's folder, whose name contains the key.
func complaintsOf(p *rig.Production, id int) []string {
	text := p.Programs[id].Stdout.String()
	if p.Programs[id].HasEnded() {
		text = strings.ReplaceAll(p.Programs[id].Stderr.String(), "\n", " ")
	}
	return regexp.MustCompile(`( WARN | ERROR |^gregor: ).*`).FindAllString(strings.ReplaceAll(text, p.Folder, ""), -1)
}

// launch starts a cluster in which one node has the mistake.
func (m fileMistake) launch(t *testing.T) *rig.Production {
	p, id := initWithRacks(t, m.role, rig.Hosts(t, 6)), editedNodes[m.role]
	if !m.atFirstStart {
		p.Start()
		p.AwaitOutput(threeVoters, cli.QuorumCommand)
		p.AwaitOutput("orders", cli.TopicCommand, "create", "orders", "--partitions", "3")
		p.Stop(id)
	}
	m.apply(p)
	for _, n := range p.Nodes {
		if n.ID == id || m.atFirstStart {
			p.Launch(n.ID)
		}
	}
	return p
}

func (m fileMistake) check(t *testing.T) {
	id, wrong := editedNodes[m.role], wrongLines[m.key]
	cause := regexp.MustCompile(strings.TrimSuffix(regexp.QuoteMeta(m.key)+"|"+wrong.cause, "|"))
	if !wrong.firstStartDiffers { // many files are refused without a cluster, which saves time
		p := initWithRacks(t, m.role, rig.Hosts(t, 6))
		m.apply(p)
		if rig.Within(time.Second, p.Launch(id).HasEnded) {
			if !slices.ContainsFunc(complaintsOf(p, id), cause.MatchString) {
				t.Fatalf("nothing names %s in %s", cause, complaintsOf(p, id))
			}
			t.Log("refused:", complaintsOf(p, id))
			return
		}
		p.Programs[id].Kill()
	}
	p := m.launch(t)
	node := p.Programs[id]
	hasStarted := func() bool { return strings.Contains(node.Stdout.String(), "Kafka Server started") }
	aboutNode := regexp.MustCompile(fmt.Sprintf(`^[^:]*(: new connections to |: it refuses the requests of )?(broker|controller|node) %s\b`,
		cmp.Or(linesOfNode(p, id)["node.id"], fmt.Sprint(id))))
	namesMistake := func(text string) bool {
		isOfCluster := m.atFirstStart && m.role == "founder" && wrong.ofCluster != "" && strings.Contains(text, wrong.ofCluster)
		return isOfCluster || (aboutNode.MatchString(text) && cause.MatchString(text))
	}
	var report *doctor.Report
	for _, wait := range []time.Duration{3 * time.Second, 6 * time.Second, 20 * time.Second} { // a voter is silent after 5 s
		hasEnded := rig.Within(wait, node.HasEnded)
		report = examineProduction(p)
		hasNoCluster := m.atFirstStart && report.Cluster == ""
		if i := slices.IndexFunc(complaintsOf(p, id), cause.MatchString); i >= 0 && (hasEnded || !hasStarted() || hasNoCluster) {
			t.Log(map[bool]string{true: "refused:", false: "waits:"}[hasEnded], complaintsOf(p, id)[i])
			return
		}
		for _, f := range report.Findings {
			if namesMistake(f.Where + ": " + f.Problem) {
				t.Log("found:", f)
				return
			}
		}
		if len(report.Findings) == 0 && hasStarted() {
			break
		}
	}
	note := slices.IndexFunc(report.Notes, namesMistake)
	isHarmless := wrong.harmlessIn != "" && regexp.MustCompile(wrong.harmlessIn).MatchString(m.String())
	if len(report.Findings) > 0 || !report.IsComplete() || (note < 0 && !isHarmless) {
		t.Fatalf("nothing names %s; started: %v\n%s%v\n%v\n%s", cause, hasStarted(), report, report.Notes, report.Skipped, strings.Join(complaintsOf(p, id), "\n"))
	}
	if note >= 0 {
		probeNode(p, id, "Nothing is wrong|The cluster works, but read the notes")
		t.Log("noted:", report.Notes[note])
	} else {
		probeNode(p, id, "Nothing is wrong")
		t.Log("harmless:", wrong.because)
	}
}

// probeNode checks the cluster's promises while a node is the active controller, or leads a partition, or both.
func probeNode(p *rig.Production, id int, verdict string) {
	t, roles := p.T, p.Node(id).Roles
	if strings.Contains(roles, "controller") {
		makeActiveController(p, id, verdict)
		probeAnonymous(p, p.Node(id).Address(setup.ControllerPort))
	}
	p.AwaitOutput("", cli.TopicCommand, "create", "probe", "--partitions", "3", "--if-not-exists") // each broker leads one
	p.AwaitOutput(`probe +3 +3 `, cli.TopicCommand, "list")
	p.AwaitOutput(`min.insync.replicas +[23] `, cli.ConfigCommand, "show", "topic", "probe", "--all")
	cl, err := p.Connection("admin/"+setup.JavaFile).Open(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics("audit"))
	rig.Must(t, err)
	defer cl.Close()
	for partition := range int32(3) {
		rig.Must(t, cl.ProduceSync(rig.Context(t), &kgo.Record{Topic: "probe", Partition: partition}).FirstErr())
	}

	p.AwaitOutput("created", cli.UserCommand, "create", "billing", "--password-file", filepath.Join(p.Folder, "clients/billing/password"))
	billing := p.Connection("clients/billing/" + setup.JavaFile)
	rig.Until(t, "the controller refuses a user without ACLs", func() bool {
		_, err := rig.CommandWith(t, billing, cli.TopicCommand(), "create", "forbidden")
		return strings.Contains(fmt.Sprint(err), "AUTHORIZATION_FAILED")
	})
	if strings.Contains(roles, "broker") {
		probeAnonymous(p, p.Node(id).Address(setup.ClientPort))
		probeAnonymous(p, p.Node(id).Address(setup.BrokerPort))
		user, err := billing.Open()
		rig.Must(t, err)
		defer user.Close()
		rig.Until(t, "the broker refuses a user without ACLs", func() bool {
			resp, err := admin.Metadata(rig.Context(t), user.Broker(id), []string{"forbidden"})
			return err == nil && resp.Topics[0].ErrorCode == kerr.TopicAuthorizationFailed.Code
		})
	}
	rig.Until(t, "the audit topic contains the node's refusal", func() bool {
		return slices.ContainsFunc(cl.PollFetches(rig.Context(t)).Records(), func(r *kgo.Record) bool {
			return string(r.Key) == fmt.Sprint(id) && strings.Contains(string(r.Value), "forbidden")
		})
	})
}

func probeAnonymous(p *rig.Production, address string) {
	d := p.Connection("admin/" + setup.JavaFile).Dialer
	d.Security = &conn.Security{ClientTLS: d.Security.ClientTLS}
	nc, err := d.Dial(rig.Context(p.T), address)
	rig.Must(p.T, err)
	defer nc.Close()
	if resp, err := conn.NewExchange(nc, "anonymous").Do(rig.Context(p.T), kmsg.NewPtrDescribeClusterRequest()); err == nil {
		p.T.Errorf("want that %s closes the connection of a client without a login, got %+v", address, resp)
	}
}

// makeActiveController restarts the active controllers until the node is elected. After each restart it waits for doctor's verdict.
func makeActiveController(p *rig.Production, id int, verdict string) {
	for range 30 {
		var leader int
		_, err := fmt.Sscan(regexp.MustCompile(`\d+ +leader`).FindString(p.AwaitOutput(`\d+ +leader`, cli.QuorumCommand)), &leader)
		rig.Must(p.T, err)
		if leader == id {
			return
		}
		p.Stop(leader)
		p.Start()
		p.AwaitOutput(verdict, cli.DoctorCommand)
	}
	p.T.Fatalf("controller %d is never elected", id)
}
