package integration

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/offline"
	"github.com/gregorbroker/gregor/tools/setup"
)

// wantVerdict runs a command of an administrator who reaches only the ports for clients. The expression must match
// the output followed by "error: " and the error.
func wantVerdict(p *rig.Production, expression string, cmd *cobra.Command, args ...string) {
	p.T.Helper()
	c := p.Connection(setup.AdminFolder + "/" + setup.JavaFile)
	connect := c.Dialer.Connect
	c.Dialer.Connect = func(ctx context.Context, address string) (net.Conn, error) {
		for _, n := range p.Nodes {
			if address == n.Address(setup.ClientPort) {
				return connect(ctx, address)
			}
		}
		return nil, fmt.Errorf("a firewall blocks %s", address)
	}
	out, err := rig.CommandWith(p.T, c, cmd, args...)
	got := fmt.Sprint(out, "error: ", err)
	if !regexp.MustCompile("(?s)" + expression).MatchString(got) {
		p.T.Fatalf("%v: want %s, got:\n%s", args, expression, got)
	}
}

func wantSafeToStop(p *rig.Production) {
	p.T.Helper()
	wantVerdict(p, `^(waiting[^\n]*\n)*In sync: 3 brokers, 3 controllers.*error: <nil>`, cli.ClusterCommand(), "wait", "--timeout", "25s")
}

func wantUnsafeToStop(p *rig.Production, cause string) {
	p.T.Helper()
	wantVerdict(p, "error: .*not in sync after.*"+cause, cli.ClusterCommand(), "wait", "--timeout", "8s")
}

// advertising returns a function that replaces one advertised address of a node. In the new address, $2 is the former port.
func advertising(id int, listener, address string) func(*rig.Production) {
	return func(p *rig.Production) {
		text, err := os.ReadFile(p.Path(id, setup.NodeFile))
		rig.Must(p.T, err)
		old := regexp.MustCompile(`(?m)^(advertised.listeners=.*` + listener + `://)[^:]+:(\d+)`)
		rig.Must(p.T, os.WriteFile(p.Path(id, setup.NodeFile), old.ReplaceAll(text, []byte("${1}"+address)), 0o600))
	}
}

func TestClusterWaitStopsARollAtTheFirstWrongNode(t *testing.T) {
	slow.Test(t, "it rolls eight secured clusters")
	const unused = "127.0.0.1:22999"
	for name, c := range map[string]struct {
		node    int
		mistake func(*rig.Production)
		cause   string
	}{
		"broker port":            {1, advertising(1, "BROKERS", unused), "broker 1: .*connection refused"},
		"broker name":            {1, advertising(1, "BROKERS", "localhost:$2"), "broker 1: .*localhost"},
		"broker certificate":     {1, foreignCertificate(1, "listener.name.brokers."), "broker 1: .*unknown authority"},
		"broker password":        {1, editing(1, brokerLogin+wrongPassword), "broker 1: .*SASL_AUTHENTICATION_FAILED"},
		"controller port":        {103, advertising(103, "CONTROLLER", unused), "controller 103: .*" + unused},
		"controller certificate": {103, foreignCertificate(103, ""), "controller 103: .*unknown authority"},
		"controller super users": {103, editing(103, "super.users=User:admin"), "controller 103: .*super.users"},
		"combined port":          {3, advertising(3, "CONTROLLER", unused), "broker 3: .*" + unused},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				r := setup.Request{Controllers: rig.Hosts(t, 3), Brokers: rig.Hosts(t, 3)}
				if name == "combined port" {
					r = setup.Request{Combined: r.Brokers}
				}
				p := startInitialized(t, r)
				wantSafeToStop(p)
				correct, err := os.ReadFile(p.Path(c.node, setup.NodeFile))
				rig.Must(t, err)
				p.Stop(c.node)
				c.mistake(p)
				p.Start()
				wantUnsafeToStop(p, c.cause)
				if name == "controller port" {
					time.Sleep(30 * time.Second) // a controller waits only 35 s for greetings
				}
				if code, page := p.Programs[c.node].Page("/insyncz"); code != http.StatusServiceUnavailable {
					t.Errorf("want /insyncz to agree with the command, got %d %s", code, page)
				}

				p.Stop(c.node)
				rig.Must(t, os.WriteFile(p.Path(c.node, setup.NodeFile), correct, 0o600))
				p.Start()
				wantSafeToStop(p)
			})
		})
	}
}

func TestClusterWaitAwaitsAllControllersOfANewCluster(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Controllers: rig.Hosts(t, 3), Brokers: rig.Hosts(t, 3)})
		advertising(103, "CONTROLLER", "127.0.0.1:22999")(p)
		rig.Launch(t, "format", "-c", p.Path(103, setup.NodeFile), "-t", p.ID).AwaitExit(0) // the first start would refuse the address
		p.Start()
		// Controller 102 may be late too, because the leader handles one request to join at a time.
		wantUnsafeToStop(p, "only [12] of 3 controllers have joined.*controller 103: ")
		p.Programs[103].AwaitLine("WARN.*cannot join the quorum")
		p.Stop(103)
		wantUnsafeToStop(p, "only [12] of 3 controllers have joined.*"+p.Node(103).Address(setup.ControllerPort))
		advertising(103, "CONTROLLER", p.Node(103).Address(setup.ControllerPort))(p)
		p.Start()
		wantSafeToStop(p)
	})
}

func TestClusterWaitNamesTheRefusalOfRunningBrokers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 1)})
		p.Stop(101)
		p.Edit(101, "super.users=User:admin")
		p.Start()
		time.Sleep(5 * time.Second)
		wantVerdict(p, "error: .*broker 1: .*CLUSTER_AUTHORIZATION_FAILED.*super.users", cli.ClusterCommand(), "wait", "--timeout", "15s")
	})
}

func TestVerifyTopicNeedsTheEntriesOfAllNodes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 3)})
		verify := func(want string) { t.Helper(); wantVerdict(p, want, offline.AuditCommand(), "verify-topic", "audit") }
		correct, err := os.ReadFile(p.Path(101, setup.NodeFile))
		rig.Must(t, err)
		restartWith := func(changes ...string) {
			p.Stop(101)
			rig.Must(t, os.WriteFile(p.Path(101, setup.NodeFile), correct, 0o600))
			p.Edit(101, changes...)
			p.Start()
			p.AwaitOutput("In sync", cli.ClusterCommand, "wait")
		}
		p.Edit(101, brokerLogin+wrongPassword)
		p.Start()
		p.AwaitOutput("audit", cli.TopicCommand, "list")
		verify(`error: .*is missing the entries 1 to \d+ of controller 101: .*SASL_AUTHENTICATION_FAILED`)
		restartWith()
		verify(`^NODE.*\n101 .*error: <nil>`)
		restartWith(brokerLogin + wrongPassword)
		verify(`\n101 .*error: .*is missing the entries \d+ to \d+ of controller 101: .*SASL_AUTHENTICATION_FAILED`)
		restartWith("gregor.audit.log.topic")
		verify(`error: .*controller 101 does not send`)
		restartWith()
		p.Stop(3)
		verify(`warning: not checked[^\n]*broker 3: the broker is down.*error: <nil>`)
	})
}
