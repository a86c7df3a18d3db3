package login

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// jdkModules begins the names of the JDK's login modules. None of them checks the clients of Kafka.
const jdkModules = "com.sun.security.auth.module."

// disallowedModules are refused by Kafka too, because they can load code from a server (CVE-2023-25194, CVE-2025-27818).
var disallowedModules = []string{jdkModules + "JndiLoginModule", jdkModules + "LdapLoginModule"}

// isForeignModule reports whether m is not the login module of a mechanism that gregor implements.
func isForeignModule(m sasl.LoginModule) bool {
	return !slices.Contains(slices.Collect(maps.Values(modules)), m.Class)
}

// refuseForeignModules returns an error if the mechanism cannot do without these login modules, which are all
// that it has. A command needs its module to log in. For PLAIN, the module of a third party decides who may
// log in. The other mechanisms check clients against the metadata, a keytab, or the keys of an identity provider.
func (s scope) refuseForeignModules(section []sasl.LoginModule) error {
	for _, m := range section {
		checksClients := s.mechanism == sasl.Plain && !strings.HasPrefix(m.Class, jdkModules)
		if s.listener == "" || checksClients || slices.Contains(disallowedModules, m.Class) {
			return fmt.Errorf("gregor loads no Java classes: for %s the login module must be %s", s.mechanism, modules[s.mechanism])
		}
	}
	return nil
}

// withoutCredentials returns a foreign login module with only the options that Kafka reads from a module of any
// class. Users, passwords and keytabs are left out, because only the class knows what they mean.
func withoutCredentials(m sasl.LoginModule) sasl.LoginModule {
	m.Options = maps.Clone(m.Options)
	maps.DeleteFunc(m.Options, func(option, _ string) bool {
		return !strings.HasPrefix(option, "ssl.") && !slices.Contains([]string{"serviceName", "clientId", "clientSecret", "scope"}, option)
	})
	return m
}

// warnOfForeignModules logs a warning if the mechanism has a login module that gregor does not run. The warning does
// not name the class, because a malformed text may have a password in its place.
func (b *Builder) warnOfForeignModules(s scope) {
	if section, err := s.findSection(); err == nil && slices.ContainsFunc(section.modules, isForeignModule) {
		b.warnOnce("A login module is ignored with its users and passwords, because gregor loads no Java classes: remove it, or replace it with "+modules[s.mechanism],
			zap.String("place", section.place))
	}
}
