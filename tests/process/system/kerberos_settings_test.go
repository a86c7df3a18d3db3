package system

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/kdc"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// startWithController starts a controller and a broker, and returns the broker. It starts only after its login.
func startWithController(t *testing.T, props map[string]string) *node.Server {
	t.Helper()
	ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, props)
	return rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, props)
}

// The option serviceName of the login module can replace sasl.kerberos.service.name, but must not contradict it.
func TestKerberosServiceNameInTheModule(t *testing.T) {
	_, props := withKerberos(t, nil)
	delete(props, "sasl.kerberos.service.name")
	for key, value := range props {
		props[key] = strings.Replace(value, " required ", " required serviceName=kafka ", 1)
	}
	broker := startWithController(t, props)
	rig.Stop(t, broker)
	if err := broker.Start("sasl.kerberos.service.name=other"); err == nil || !strings.Contains(err.Error(), "is other, but serviceName") {
		t.Error(err)
	}
}

func TestKerberosWithOnlyKRB5Config(t *testing.T) {
	k, props := withKerberos(t, nil)
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("KRB5_CONFIG", k.Config)
	startWithController(t, props)
}

// Two system properties can replace krb5.conf. They cannot name a port, so the KDC must use port 88.
func TestKerberosRealmAndKDCAsProperties(t *testing.T) {
	k, props := withKerberos(t, nil)
	host := fmt.Sprintf("127.88.%d.%d", rand.N(256), 1+rand.N(254))
	t.Setenv("KAFKA_OPTS", "-Djava.security.krb5.realm="+kdc.Realm+" -Djava.security.krb5.kdc="+host)
	if err := rig.Ping(t, rig.StartNode(t, props), kerberosUser(t, k, "alice")); err != nil { // only users of the default realm may log in
		t.Error(err)
	}
	if err := k.AlsoListen(host + ":88"); err != nil {
		t.Skip("the login of a node is not tested: ", err)
	}
	startWithController(t, props)
}
