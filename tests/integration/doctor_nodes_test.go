package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/offline"
	"github.com/gregorbroker/gregor/tools/setup"
	"github.com/twmb/franz-go/pkg/kerr"
)

// awaitFindings waits until doctor's findings match all expressions. They must never blame a consequence.
func awaitFindings(p *rig.Production, expressions ...string) {
	p.T.Helper()
	rig.Await(p.T, func() error {
		text := examineProduction(p).String()
		if strings.Contains(text, "quorum recover") || strings.Contains(text, "registry") {
			p.T.Fatalf("doctor blames a consequence:\n%s", text)
		}
		for _, e := range expressions {
			if !regexp.MustCompile(e).MatchString(text) {
				return fmt.Errorf("want %s in:\n%s", e, text)
			}
		}
		p.T.Log(text)
		return nil
	})
}

func TestDoctorSeesTheCertificatesOfControllers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		end := time.Now().Add(30 * time.Second)
		p := rig.Init(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 1), Now: end.AddDate(-1, 0, 0)})
		old, err := os.ReadFile(p.Path(101, setup.KeyStoreFile))
		rig.Must(t, err)
		p.InitAgain(setup.Request{Renew: true})
		rig.Must(t, os.WriteFile(p.Path(101, setup.KeyStoreFile), old, 0o600))
		p.Edit(1, "gregor.registry.listener=https://"+rig.Hosts(t, 1)[0], "gregor.registry.broker.listener.name=CLIENTS")
		p.Start()
		awaitFindings(p, "controller 101: its certificate for .*CONTROLLER.* expires in less than a day")
		time.Sleep(time.Until(end.Add(time.Second)))
		awaitFindings(p, "controller 101: its certificate for CONTROLLER has expired")
		p.InitAgain(setup.Request{Renew: true})
		p.AwaitHealthy()

		rig.Must(t, os.WriteFile(p.Path(101, setup.KeyStoreFile), old[:100], 0o600))
		awaitFindings(p, `controller 101: it cannot use its new certificates.*node.pem.*\[work-stalled]`)
	})
}

func TestDoctorNamesARefusedNodeUser(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 1)})
		p.Stop(101)
		p.Edit(101, "super.users=User:admin")
		p.Start()
		awaitFindings(p, "controller 101: it refuses the requests of broker 1.*Add User:node to super.users")
	})
}

func TestDoctorNamesUnsentAuditEntries(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 1)})
		const key = "listener.name.brokers.plain.sasl.jaas.config"
		p.Stop(101)
		p.Edit(101, key+"="+wrongValue(key, 1, linesOfNode(p, 101)[key]))
		p.Start()
		p.AwaitOutput("later", cli.TopicCommand, "create", "later")
		awaitFindings(p, `controller 101: the audit topic is missing.*SASL_AUTHENTICATION_FAILED.*\[work-stalled]`)
	})
}

func TestDoctorNamesTheTopicsOfAGrownCluster(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Combined: rig.Hosts(t, 1)})
		p.InitAgain(setup.Request{Combined: rig.Hosts(t, 2)})
		p.Stop(1)
		p.Start()
		p.AwaitOutput(threeVoters, cli.QuorumCommand)
		awaitFindings(p, "set-replicas audit 3", "set-replicas orders 3")
		for _, command := range regexp.MustCompile(`'gregor topic (.*?)'`).FindAllStringSubmatch(examineProduction(p).String(), -1) {
			p.AwaitOutput("", cli.TopicCommand, strings.Fields(command[1])...)
		}
		p.AwaitOutput("^Nothing is wrong", cli.DoctorCommand)
	})
}

func TestDoctorReportsNeedAPermissionAndHideSecrets(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 1), Clients: []string{"billing"}})
		p.AwaitOutput("created", cli.UserCommand, "create", "billing", "--password-file", filepath.Join(p.Folder, "clients/billing/password"))
		billing, lines := p.Connection("clients/billing/"+setup.JavaFile), linesOfNode(p, 101)
		awaitIncomplete := func(unchecked string) {
			rig.Until(t, "doctor says that it has not checked "+unchecked, func() bool {
				out, err := rig.CommandWith(t, billing, cli.DoctorCommand())
				return err == nil && strings.Contains(out, unchecked) && strings.Contains(out, "No problem found in what was checked")
			})
		}
		awaitIncomplete("only the topics visible to this user were checked (0 partitions)")
		_, err := rig.CommandWith(t, billing, offline.AuditCommand(), "verify-topic", "audit")
		if !strings.Contains(fmt.Sprint(err), "the user needs READ on the topic") {
			t.Errorf("want the missing permission, got %v", err)
		}
		cl, err := billing.Open()
		rig.Must(t, err)
		defer cl.Close()
		reports := func() (all []extensions.NodeReport) {
			for _, relay := range [][]ids.NodeID{nil, {101}} {
				wanted := &extensions.ReportRequest{Keys: slices.Collect(maps.Keys(lines)), Relay: relay}
				answer, _, err := extensions.GetReport.Send(rig.Context(t), cl.Request, *wanted)
				if !errors.Is(err, kerr.ClusterAuthorizationFailed) {
					rig.Must(t, err)
				}
				all = append(all, answer.Reports...)
			}
			return all
		}
		awaitIncomplete("settings and background work")
		if got := reports(); len(got) > 0 {
			t.Fatalf("want no report without the permission, got %+v", got)
		}

		p.AwaitOutput("", cli.ACLCommand, "allow", "User:billing", "describe-configs", "--cluster")
		awaitIncomplete("some topics")
		got := reports()
		text, err := json.Marshal(got)
		rig.Must(t, err)
		if len(got) != 2 || regexp.MustCompile("password|User:admin|"+lines["gregor.http.metrics.token"]).Match(text) {
			t.Errorf("want two reports without secrets, got %s", text)
		}
	})
}
