package integration

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/login"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/setup"
)

func TestDoctorNamesTheInstanceWithTheOldPassword(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		clients := []string{"app"}
		p := startInitialized(t, setup.Request{Combined: rig.Hosts(t, 1), Clients: clients})
		p.AwaitOutput("created", cli.UserCommand, "create", "app", "--password-file", filepath.Join(p.Folder, "clients/app/password"))
		startInstance := func(id string) net.Conn {
			c := p.Connection("clients/app/" + setup.JavaFile)
			nc, err := c.Dialer.Dial(rig.Context(t), c.Brokers[0])
			rig.Must(t, err)
			_, err = conn.NewExchange(nc, id).Do(rig.Context(t), kmsg.NewPtrApiVersionsRequest())
			rig.Must(t, err)
			return nc
		}
		forgotten := startInstance("forgotten")
		p.AwaitOutput("Nothing is wrong", cli.DoctorCommand)
		p.InitAgain(setup.Request{Rotate: setup.ClientPassword, Clients: clients})
		restarted := startInstance("restarted")
		p.AwaitOutput(`user app: the old password is still used by client id forgotten on [\d.]+ Restart`, cli.DoctorCommand)
		forgotten.Close()
		p.AwaitOutput("Nothing is wrong", cli.DoctorCommand)

		cancel := setup.Request{Rotate: setup.ClientPassword, Clients: clients, Cancel: true}
		p.InitAgain(cancel)
		defer startInstance("reverted").Close()
		cancel.ClientsReady = true
		if _, err := p.PlanInit(cancel); err == nil || !strings.Contains(err.Error(), `new password is still used by client id "restarted"`) {
			t.Errorf("the cancellation beside an instance with the new password: %v", err)
		}
		restarted.Close()
		p.AwaitOutput("old password is still used by client id reverted", cli.DoctorCommand)
		p.InitAgain(cancel)
	})
}

// Go and Java accept a trust store with only the server's own certificate. OpenSSL looks for the root.
func TestDoctorNotesATrustStoreWithoutARoot(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := startInitialized(t, setup.Request{Combined: rig.Hosts(t, 1)})
		c := p.Connection("admin/" + setup.JavaFile)
		pinned, err := login.Command(map[string]string{"security.protocol": "SSL", "ssl.truststore.type": "PEM",
			"ssl.truststore.location": p.Path(1, "node.pem")})
		rig.Must(t, err)
		pinned.Login = c.Dialer.Security.Login
		c.Dialer.Security = pinned
		if out, err := rig.CommandWith(t, c, cli.DoctorCommand()); err != nil || !strings.Contains(out, "OpenSSL clients refuse") {
			t.Errorf("%v:\n%s", err, out)
		}
	})
}
