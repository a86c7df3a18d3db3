package variables

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

// bitnamiUsers are the users in the variables of Bitnami's image. A user that is not set has no name.
type bitnamiUsers struct {
	clients            []User
	broker, controller User
}

const clientUsers = "KAFKA_CLIENT_USERS"

var scramUserVariable = lazyregexp.New(`^(GREGOR_SCRAM_USER_.+)_(NAME|PASSWORD)(_FILE)?$`)

func (t *translation) readUsers() bitnamiUsers {
	for _, name := range t.names() {
		if m := scramUserVariable.FindStringSubmatch(name); m != nil && !t.used[name] {
			t.addUser(t.readUser(m[1]+"_NAME", m[1]+"_PASSWORD", ""), m[1]+"_NAME")
		} else if m == nil && strings.HasPrefix(name, "GREGOR_SCRAM_") {
			t.warn("unknown variable %s is ignored: write GREGOR_SCRAM_USER_1_NAME and GREGOR_SCRAM_USER_1_PASSWORD", name)
		}
	}
	b := bitnamiUsers{
		broker:     t.readUser("KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD", "user"),
		controller: t.readUser("KAFKA_CONTROLLER_USER", "KAFKA_CONTROLLER_PASSWORD", "controller_user"),
	}
	t.take("KAFKA_CLIENT_LISTENER_NAME") // it only configures the clients in Bitnami's image
	t.take("KAFKA_CLIENT_SASL_MECHANISM")
	split := func(list string) []string { return items(strings.ReplaceAll(list, ";", ",")) }
	names, passwords := split(t.take(clientUsers)), split(t.take("KAFKA_CLIENT_PASSWORDS"))
	if len(names) == 0 && len(passwords) == 1 {
		names = []string{"user"}
	}
	if len(names) != len(passwords) {
		t.fail("%s has %d names, and KAFKA_CLIENT_PASSWORDS has %d passwords: give each user one password; there is no default", clientUsers, len(names), len(passwords))
		return b
	}
	for i, name := range names {
		b.clients = append(b.clients, User{name, passwords[i]})
	}
	return b
}

func (t *translation) readUser(nameVariable, passwordVariable, defaultName string) User {
	u := User{t.take(nameVariable), t.take(passwordVariable)}
	switch {
	case u.Name != "" && u.Password == "":
		t.fail("%s needs %s: there is no default password", nameVariable, passwordVariable)
	case u.Password != "":
		if u.Name = cmp.Or(u.Name, defaultName); u.Name != "" {
			return u
		}
		t.fail("%s needs %s", passwordVariable, nameVariable)
	}
	return User{}
}

func (t *translation) addUser(u User, variable string) {
	switch i := slices.IndexFunc(t.Users, func(other User) bool { return other.Name == u.Name }); {
	case u.Name == "":
	case properties.HasPlaceholder(u.Password):
		t.fail("%s: the password of %s has a placeholder ${…} that was not replaced, so anybody could guess it: "+
			"write the password itself", variable, u.Name)
	case i < 0:
		t.Users = append(t.Users, u)
	case t.Users[i] != u:
		t.fail("%s: the user %s already has another password: use another name", variable, u.Name)
	}
}

// completeLogins writes the JAAS configuration of each listener with SASL, for the users in Bitnami's variables.
func (t *translation) completeLogins(b bitnamiUsers) {
	if len(b.clients) == 0 && b.broker.Name == "" && b.controller.Name == "" {
		return
	}
	protocols := t.protocols()
	interBroker := strings.ToUpper(cmp.Or(t.Properties[keyInterBroker], t.Properties["security.inter.broker.protocol"], "PLAINTEXT"))
	for _, name := range t.usedListeners() {
		if !strings.HasPrefix(protocols[name], "SASL") {
			continue
		}
		t.fill("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", FromDefault)
		switch {
		case t.isControllerListener(name):
			t.fill("sasl.mechanism.controller.protocol", "PLAIN", FromDefault)
			t.fill(listenerPrefix+strings.ToLower(name)+".sasl.enabled.mechanisms", t.Properties["sasl.mechanism.controller.protocol"], FromDefault)
			t.completeLogin(name, b.controller, nil, "KAFKA_CONTROLLER_USER")
		case name == interBroker:
			t.fill("sasl.mechanism.inter.broker.protocol", "PLAIN", FromDefault)
			t.completeLogin(name, b.broker, b.clients, "KAFKA_INTER_BROKER_USER")
		default:
			t.completeLogin(name, User{}, b.clients, clientUsers)
		}
	}
	if !t.hasRole("broker") { // the controllers store the SCRAM users of the brokers' listeners
		for _, u := range append(slices.Clone(b.clients), b.broker) {
			t.addUser(u, clientUsers)
		}
	}
}

// completeLogin lets a listener accept the clients, and the user `own`, with which nodes log in to each other.
func (t *translation) completeLogin(name string, own User, clients []User, origin string) {
	keys := listenerPrefix + strings.ToLower(name) + "."
	accepted, login := clients, ""
	if own.Name != "" {
		accepted, login = append([]User{own}, clients...), " username="+quote(own.Name)+" password="+quote(own.Password)
	}
	if len(accepted) == 0 {
		return
	}
	for _, mechanism := range items(strings.ToLower(cmp.Or(t.Properties[keys+"sasl.enabled.mechanisms"], t.Properties["sasl.enabled.mechanisms"]))) {
		key := keys + mechanism + ".sasl.jaas.config"
		switch mechanism {
		case "plain":
			text := "org.apache.kafka.common.security.plain.PlainLoginModule required" + login
			for _, u := range accepted {
				text += " " + quote("user_"+u.Name) + "=" + quote(u.Password)
			}
			t.fill(key, text+";", origin)
		case "scram-sha-256", "scram-sha-512":
			t.fill(key, "org.apache.kafka.common.security.scram.ScramLoginModule required"+login+";", origin)
			for _, u := range accepted {
				t.addUser(u, origin)
			}
		}
	}
}

// quote returns a string of the JAAS syntax.
func quote(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace(text) + `"`
}
