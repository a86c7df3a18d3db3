package login

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/kerberos"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// kerberosLogin has the settings of a Krb5LoginModule.
type kerberosLogin struct {
	kerberos.Credentials
	config  *kerberos.Config
	service string // the first component of the brokers' principals
	place   string // where the login module is configured
}

// kerberosServer returns the mechanism GSSAPI, which accepts tickets for the principal of the listener's login module.
func (b *Builder) kerberosServer(s scope) (sasl.Mechanism, error) {
	l, err := s.kerberosLogin("sasl.enabled.mechanisms")
	if err != nil {
		return nil, err
	}
	key := specific(s, prop.SASLKerberosPrincipalToLocalRules)
	rules, err := kerberos.ParseRules(s.values.List(key), l.config.DefaultRealm())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	if l.Keytab == "" { // Kafka starts too, and the other mechanisms of the listener work
		err := fmt.Errorf("%s: add %s with useKeyTab=true, keyTab and principal", l.place, modules[sasl.GSSAPI])
		b.warnOnce("A listener refuses all logins with Kerberos, because it has no keytab", zap.String("listener", s.listener), zap.String("error", err.Error()))
		return func(io.Reader) sasl.Exchange { return failingExchange{err} }, nil
	}
	server, err := kerberos.NewServer(l.config, l.Principal, l.Keytab, rules, &b.replays)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l.place, err)
	}
	return server.Start, nil
}

// failingExchange refuses every client.
type failingExchange struct{ reason error }

func (f failingExchange) Step(int64, []byte) ([]byte, *sasl.Identity, error) {
	return nil, nil, f.reason
}

// kerberosClient returns a login with Kerberos tickets. The KDC is first contacted at the first login.
func (s scope) kerberosClient() (*conn.ClientLogin, error) {
	keys := "sasl.mechanism.inter.broker.protocol and sasl.mechanism.controller.protocol"
	if s.listener == "" {
		keys = "sasl.mechanism"
	}
	l, err := s.kerberosLogin(keys)
	if err != nil {
		return nil, err
	}
	replaceAfter := s.values.Time(specific(s, prop.SASLKerberosMinTimeBeforeRelogin), time.Millisecond)
	return &conn.ClientLogin{Mechanism: sasl.GSSAPI, Start: kerberos.NewTickets(l.config, l.Credentials, l.service, replaceAfter).Start}, nil
}

// kerberosLogin reads the login module and krb5.conf. The parameter chosenBy names the keys that choose the mechanism.
func (s scope) kerberosLogin(chosenBy string) (*kerberosLogin, error) {
	m, place, err := s.findModule()
	if err != nil {
		return nil, err
	}
	key := specific(s, prop.SASLKerberosServiceName)
	inModule, inProperty := m.Options["serviceName"], s.values.String(key)
	l := &kerberosLogin{service: cmp.Or(inModule, inProperty), place: cmp.Or(place, prefixed(s, prop.SASLJAASConfig).Name())}
	switch {
	case l.service == "":
		return nil, fmt.Errorf("%s is missing, which the mechanism GSSAPI needs: for Kerberos, set it (usually to kafka); otherwise choose another mechanism with %s", key, chosenBy)
	case inProperty != "" && inProperty != l.service:
		return nil, fmt.Errorf("%s is %s, but serviceName in %s is %s: remove one of them", key, inProperty, place, inModule)
	}
	env := s.values.Environment()
	if l.config, err = readKrb5Conf(env); err != nil {
		return nil, fmt.Errorf("krb5.conf: %w", err)
	}
	l.Principal = cmp.Or(m.Options["principal"], env.JavaProperties()["sun.security.krb5.principal"])
	if strings.EqualFold(m.Options["useKeyTab"], "true") {
		l.Keytab = cmp.Or(pathOf(m.Options["keyTab"]), l.config.DefaultKeytab())
	}
	if strings.EqualFold(m.Options["useTicketCache"], "true") {
		chosen := cmp.Or(m.Options["ticketCache"], env.Get("KRB5CCNAME"))
		l.TicketCache = pathOf(cmp.Or(chosen, fmt.Sprint("/tmp/krb5cc_", os.Getuid())))
		l.CacheMustBeOwn = chosen == ""
	}
	return l, nil
}

// pathOf removes the type that Kerberos allows before the path of a file.
func pathOf(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(name, "FILE:"), "file:")
}

// readKrb5Conf reads the settings that KAFKA_OPTS or KRB5_CONFIG name, or else /etc/krb5.conf if it exists.
func readKrb5Conf(env configs.Environment) (*kerberos.Config, error) {
	java := env.JavaProperties()
	if realm, kdcs := java["java.security.krb5.realm"], java["java.security.krb5.kdc"]; realm != "" && kdcs != "" {
		return kerberos.ConfigOfRealm(realm, strings.Split(kdcs, ":")), nil
	}
	if path := cmp.Or(java["java.security.krb5.conf"], env.Get("KRB5_CONFIG")); path != "" {
		return kerberos.ReadConfig(path)
	}
	const standard = "/etc/krb5.conf"
	if _, err := os.Stat(standard); errors.Is(err, fs.ErrNotExist) {
		return &kerberos.Config{}, nil
	}
	return kerberos.ReadConfig(standard)
}
