package integration

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/setup"
)

// votersByRole returns the leader of the quorum and its followers.
func votersByRole(t *testing.T, cl *kgo.Client) (leader int, followers []int) {
	q, err := quorum.Ask(rig.Context(t), cl)
	rig.Must(t, err)
	for _, r := range q.Replicas {
		if r.Role == "follower" {
			followers = append(followers, int(r.Node))
		}
	}
	return int(q.Leader), followers
}

func startSixNodes(t *testing.T) (p *rig.Production, leader int, followers []int) {
	p = startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 3), Brokers: rig.Hosts(t, 3)})
	wantSafeToStop(p)
	cl, err := p.Connection(setup.AdminFolder + "/" + setup.JavaFile).Open()
	rig.Must(t, err)
	defer cl.Close()
	leader, followers = votersByRole(t, cl)
	return p, leader, followers
}

func TestClusterWaitNeedsTheLinkBetweenFollowers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 1, Controllers: 3})
		wait := func() error {
			_, err := c.CommandAt(1, cli.ClusterCommand(), "wait", "--timeout", "10s")
			return err
		}
		c.Must(wait())
		_, followers := votersByRole(t, c.Client)
		c.Must(c.Cut(followers[0], followers[1]))
		time.Sleep(time.Second)
		want := fmt.Sprintf("controller %d cannot connect to controller %d at", followers[0], followers[1])
		if err := wait(); !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("want %q, got %v", want, err)
		}
		c.Must(c.Heal())
		c.Must(wait())

		c.PowerOff(followers[0])
		ctx, cancel := context.WithTimeout(c.Ctx, 10*time.Second)
		defer cancel()
		c.Must(c.WaitInSync(ctx))
	})
}

func TestInSyncPageNeedsNoLoginAndIgnoresAVoterThatIsDown(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p, leader, followers := startSixNodes(t)
		p.Programs[followers[1]].Kill()
		time.Sleep(3 * time.Second)
		logs := func() string {
			text, err := os.ReadFile(p.Path(leader, "logs/audit.log"))
			rig.Must(t, err)
			return string(text)
		}
		before := logs()
		for range 10 {
			if code, page := p.Programs[followers[0]].Page("/insyncz"); code != http.StatusOK {
				t.Fatalf("want the follower in sync, got %d %s", code, page)
			}
			time.Sleep(time.Second)
		}
		if added := strings.TrimPrefix(logs(), before); added != "" {
			t.Errorf("want no audit entries, got:\n%s", added)
		}
	})
}

// launchClone copies a node's folder, and runs the copy beside the node. The copy advertises the node's addresses.
func launchClone(p *rig.Production, id int) *rig.Program {
	folder := filepath.Join(p.T.TempDir(), "clone")
	p.Stop(id)
	rig.Must(p.T, os.CopyFS(folder, os.DirFS(p.Path(id, ""))))
	p.Start()
	wantSafeToStop(p)
	file := filepath.Join(folder, setup.NodeFile)
	text, err := os.ReadFile(file)
	rig.Must(p.T, err)
	text = regexp.MustCompile(`(?m)^(listeners|gregor\.\w+\.listener)=.*`).ReplaceAllFunc(text, func(line []byte) []byte {
		return regexp.MustCompile(`[\d.]*:\d+`).ReplaceAllFunc(line, func([]byte) []byte { return []byte(rig.Hosts(p.T, 1)[0]) })
	})
	rig.Must(p.T, os.WriteFile(file, text, 0o600))
	return rig.Launch(p.T, "server", file)
}

func TestCloneOfARunningNodeFailsDoctorAndClusterWait(t *testing.T) {
	for _, id := range []int{2, 102} {
		t.Run(fmt.Sprint(id), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				p, _, _ := startSixNodes(t)
				clone := launchClone(p, id)
				time.Sleep(12 * time.Second)
				want := fmt.Sprintf(`two processes use node.id %d \(requests come from 127`, id)
				for range 3 {
					wantVerdict(p, want+".*error: something is wrong", cli.DoctorCommand())
					wantUnsafeToStop(p, want)
				}
				clone.Kill()
				p.AwaitHealthy()
				wantSafeToStop(p)
			})
		})
	}
}

func TestBrokerThatAwaitsItsFormerSessionIsNoDuplicate(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 1)})
		p.Edit(101, "gregor.fast.fencing.enable=false", "broker.session.timeout.ms=12000")
		p.Start()
		p.AwaitOutput("In sync", cli.ClusterCommand, "wait")
		p.Programs[1].Kill()
		p.Launch(1).AwaitLine("DUPLICATE_BROKER_REGISTRATION")
		for range 20 {
			if code, page := p.Programs[101].Page("/insyncz"); code != http.StatusOK {
				t.Fatalf("want the controller in sync, got %d %s", code, page)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestDoctorAtAControllerReportsTheQuorum(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p, leader, followers := startSixNodes(t)
		c := p.Connection(setup.AdminFolder + "/" + setup.JavaFile)
		c.Brokers = []string{p.Node(followers[0]).Address(setup.ControllerPort)}
		await := func(want string, advisesRecovery bool) {
			t.Helper()
			rig.Await(t, func() error {
				out, _ := rig.CommandWith(t, c, cli.DoctorCommand())
				if !regexp.MustCompile("(?s)"+want).MatchString(out) || strings.Contains(out, "quorum recover") != advisesRecovery {
					time.Sleep(time.Second)
					return fmt.Errorf("want %s, got:\n%s", want, out)
				}
				return nil
			})
		}
		await(fmt.Sprintf("the quorum works, and controller %d is active.*brokers 1, 2, 3", leader), false)
		for id := 1; id <= 3; id++ {
			p.Programs[id].Kill()
		}
		await("the quorum works.*all brokers are down.*broker 3: it is fenced", false)
		p.Programs[followers[1]].Kill()
		await(fmt.Sprintf("the quorum works.*new connections to controller %d", followers[1]), false)
		p.Programs[leader].Kill()
		await(fmt.Sprintf("an answer from controller %d.*no-controller", followers[0]), true)
	})
}
