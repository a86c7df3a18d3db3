package integration

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/setup"
)

const (
	controllerLogin = "listener.name.controller.plain.sasl.jaas.config="
	brokerLogin     = "listener.name.brokers.plain.sasl.jaas.config="
	wrongPassword   = `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="hunter2";`
)

// editing returns a function that changes the file of a node.
func editing(id int, changes ...string) func(*rig.Production) {
	return func(p *rig.Production) { p.Edit(id, changes...) }
}

func controllerProtocol(id int, protocol string) func(*rig.Production) {
	return editing(id, "gregor.require.authentication",
		"listener.security.protocol.map=CLIENTS:SASL_SSL,BROKERS:SASL_SSL,CONTROLLER:"+protocol)
}

// foreignCertificate returns a function that gives a node the certificate of another cluster, for the listeners with a prefix.
func foreignCertificate(id int, prefix string) func(*rig.Production) {
	return func(p *rig.Production) {
		other := rig.Init(p.T, setup.Request{Combined: rig.Hosts(p.T, 1)})
		own, err := os.ReadFile(p.Path(id, "ca.pem"))
		rig.Must(p.T, err)
		foreign, err := os.ReadFile(other.Path(1, "ca.pem"))
		rig.Must(p.T, err)
		rig.Must(p.T, os.WriteFile(p.Path(id, "ca.pem"), append(own, foreign...), 0o600))
		p.Edit(id, prefix+"ssl.keystore.type=PEM", prefix+"ssl.keystore.location="+other.Path(1, "node.pem"))
	}
}

func wantFewWarnings(t *testing.T, log, expression string) {
	t.Helper()
	if n := len(regexp.MustCompile("WARN.*"+expression).FindAllString(log, -1)); n < 1 || n > 4 {
		t.Errorf("want one to four warnings with %q, got %d:\n%.5000s", expression, n, log)
	}
}

func TestBothSidesLogWhyABrokerIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		mistake            func(*rig.Production)
		broker, controller string
	}{
		"no super user": {editing(101, "super.users=User:admin"), "CLUSTER_AUTHORIZATION_FAILED.*super.users", "super.users.*User:node"},
		"password":      {editing(1, controllerLogin+wrongPassword), "SASL_AUTHENTICATION_FAILED.*sasl.jaas.config", "Failed authentication"},
		"mechanism": {editing(101, "listener.name.controller.sasl.enabled.mechanisms=SCRAM-SHA-512"),
			"UNSUPPORTED_SASL_MECHANISM.*sasl.enabled.mechanisms", "Failed authentication"},
		"no TLS":           {controllerProtocol(1, "SASL_PLAINTEXT"), "listener.security.protocol.map", "TLS handshake"},
		"no login":         {controllerProtocol(1, "SSL"), "listener.security.protocol.map", "before the login"},
		"unexpected TLS":   {controllerProtocol(101, "SASL_PLAINTEXT"), "listener.security.protocol.map", "Closed connection"},
		"unexpected login": {controllerProtocol(101, "SSL"), "listener.security.protocol.map", "has no SASL"},
		"cluster id":       {editing(1, "gregor.format.cluster.id=5L6g3nShT-eMCtK--X86sw"), "INCONSISTENT_CLUSTER_ID", "node 1 in cluster 5L6g"},
		"authority":        {foreignCertificate(101, ""), "unknown authority.*ssl.truststore.location", "TLS handshake"},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				p := rig.Init(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 1)})
				c.mistake(p)
				p.Launch(101).AwaitOutput("Kafka Server started")
				wantRefusedBroker(p, c.broker, c.controller)
			})
		})
	}
}

// wantRefusedBroker starts broker 1, and checks its log and that of controller 101.
func wantRefusedBroker(p *rig.Production, brokerSays, controllerSays string) {
	p.Edit(1, "initial.broker.registration.timeout.ms=6000")
	said := p.Launch(1).AwaitExit(1)
	cause := p.Node(101).Address(setup.ControllerPort) + ".*" + brokerSays
	if !regexp.MustCompile("cannot join its cluster.*" + cause).MatchString(said) {
		p.T.Errorf("want %q as the reason for the exit:\n%s", cause, said)
	}
	broker, controller := p.Programs[1].Stdout.String(), p.Programs[101].Stdout.String()
	wantFewWarnings(p.T, broker, cause)
	wantFewWarnings(p.T, controller, controllerSays)
	for _, text := range []string{"quorum recover", "hunter2"} {
		if all := said + broker + controller; strings.Contains(all, text) {
			p.T.Errorf("want no %q:\n%s", text, all)
		}
	}
}

func TestBothSidesLogAnExpiredCertificate(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const left = 10 * time.Second
		p := rig.Init(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 1), Now: time.Now().AddDate(-1, 0, 0).Add(left)})
		expiring, err := os.ReadFile(p.Path(101, "node.pem"))
		rig.Must(t, err)
		p.InitAgain(setup.Request{Renew: true})
		rig.Must(t, os.WriteFile(p.Path(101, "node.pem"), expiring, 0o600))
		p.Launch(101).AwaitOutput("Kafka Server started")
		time.Sleep(left + time.Second)
		wantRefusedBroker(p, "has expired.*renew", "TLS handshake")
	})
}

func TestBothSidesLogARefusalByABroker(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Controllers: rig.Hosts(t, 1), Brokers: rig.Hosts(t, 3)})
		p.Stop(1)
		p.Edit(1, "super.users=User:admin")
		p.Start()
		p.AwaitOutput("", cli.TopicCommand, "create", "more", "--partitions", "3")
		p.Programs[1].AwaitLine("WARN.*super.users.*User:node")
		p.Programs[2].AwaitLine("WARN.*more-.*AUTHORIZATION_FAILED.*super.users")
	})
}

func TestFirstStartLogsNoErrorAndReplicatesTheAuditTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := rig.Init(t, setup.Request{Controllers: rig.Hosts(t, 3), Brokers: rig.Hosts(t, 3)})
		for _, id := range []int{101, 102, 103, 1} {
			p.Launch(id)
		}
		p.Programs[1].AwaitOutput("default.replication.factor says")
		p.Start()
		p.AwaitOutput(`audit +1 +3 `, cli.TopicCommand, "list")
		p.AwaitHealthy()
		for id, program := range p.Programs {
			if log := program.Stdout.String(); strings.Contains(log, "ERROR") {
				t.Errorf("node %d has logged an error:\n%s", id, log)
			}
		}
	})
}
