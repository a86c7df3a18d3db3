package login

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// UnenforcedOptions returns a line for each option of a listener's login modules that gregor does not apply, and that
// may restrict access or that clients depend on. An unknown option counts, because a plug-in may read it. No line
// contains a value.
func UnenforcedOptions(v *configs.Values, listener string) (lines []string) {
	ofListener := scope{values: v, listener: listener}
	for _, mechanism := range v.List(specific(ofListener, prop.SASLEnabledMechanisms)) {
		s := scope{values: v, listener: listener, mechanism: mechanism}
		section, err := s.findSection()
		if err != nil { // Builder.Server reports it
			continue
		}
		for _, m := range section.modules {
			if s.readsOptionsOf(m) {
				lines = append(lines, s.unenforcedIn(section.place, m.Options)...)
			}
		}
		if mechanism == sasl.OAuthBearer {
			lines = append(lines, s.unenforcedIn("the variables OAUTH_* or Java's options",
				strimziEnvironment(v.Environment()))...)
		}
	}
	return lines
}

// readsOptionsOf reports whether a module is for the mechanism. A file has the modules of all mechanisms. Users and
// passwords of a foreign module let nobody in.
func (s scope) readsOptionsOf(m sasl.LoginModule) bool {
	return m.Class == modules[s.mechanism] || s.mechanism == sasl.OAuthBearer && isForeignModule(m)
}

func (s scope) unenforcedIn(place string, options map[string]string) (lines []string) {
	for _, option := range slices.Sorted(maps.Keys(options)) {
		if fix := s.fixFor(option, options); fix != "" {
			lines = append(lines, fmt.Sprintf("%s: the option %.60s is not enforced: %s", place, option, fix))
		}
	}
	return lines
}

// fixFor returns "" if an option restricts nothing, or if its replacement is in use.
func (s scope) fixFor(option string, options map[string]string) string {
	unless := func(isReplaced bool, fix string) string {
		if isReplaced {
			return ""
		}
		return fix
	}
	value := options[option]
	isOn := !strings.EqualFold(value, "false")
	switch option {
	case "oauth.valid.issuer.uri":
		return s.unlessEqual(prop.SASLOauthbearerExpectedIssuer, value)
	case "oauth.username.claim":
		return s.fixForNameClaim(value)
	case "oauth.check.audience":
		audiences := s.values.List(specific(s, prop.SASLOauthbearerExpectedAudience))
		id := options["oauth.client.id"]
		return unless(!isOn || slices.Contains(audiences, id) || id == "" && len(audiences) > 0,
			"set sasl.oauthbearer.expected.audience to the value of oauth.client.id")
	case "oauth.token.endpoint.uri", "oauth.jwks.endpoint.uri":
		return unless(s.mechanism != sasl.Plain, "clients that send their OAuth credentials with PLAIN are "+
			"rejected; move them to OAUTHBEARER, and then remove the option")
	case "oauth.ssl.endpoint.identification.algorithm":
		_, isReplaced := options["ssl.endpoint.identification.algorithm"]
		return unless(isReplaced || value != "", "the provider's keys cannot be read unless its certificate has "+
			"its host name; remove the option if it has, or else set the option ssl.endpoint.identification.algorithm")
	case "oauth.check.issuer":
		issuer := s.values.String(specific(s, prop.SASLOauthbearerExpectedIssuer))
		return unless(!isOn || issuer != "", "set sasl.oauthbearer.expected.issuer")
	case "oauth.check.access.token.type":
		return unless(!isOn, "add typ=Bearer to "+requiredClaimsFix)
	case "oauth.custom.claim.check":
		return "write its conditions into " + requiredClaimsFix
	case "oauth.username.prefix":
		return "users get their names without the prefix; make sure that no token can have the name of another user, " +
			"adapt the ACLs and super.users, and then remove the option"
	case "oauth.introspection.endpoint.uri":
		return "gregor checks only signed tokens, so a revoked one is valid until it expires; " +
			"let the provider issue short-lived JWTs, set connections.max.reauth.ms, and then remove the option"
	}
	if rest, ok := strings.CutPrefix(option, "oauth.ssl.truststore."); ok {
		_, isReplaced := options["ssl.truststore."+rest]
		return unless(isReplaced, "set the option ssl.truststore."+rest+" of the login module")
	}
	return unless(isHarmless(option), "gregor does not know it; if it limits who may log in, replace it with ACLs or "+
		"gregor.oauthbearer.required.claims, and then remove it")
}

const requiredClaimsFix = "gregor.oauthbearer.required.claims, and then remove the option"

func (s scope) unlessEqual(key prop.String, value string) string {
	if s.values.String(specific(s, key)) == value {
		return ""
	}
	return fmt.Sprintf("set %s to its value", specific(s, key))
}

func (s scope) fixForNameClaim(text string) string {
	key := specific(s, prop.SASLOauthbearerSubClaimName)
	switch path := claimPath(text); {
	case !strings.HasPrefix(text, "["):
		return s.unlessEqual(prop.SASLOauthbearerSubClaimName, text)
	case len(path) > 1:
		return fmt.Sprintf("gregor reads no name from a nested claim; let the provider copy it to the top level, "+
			"set %s to that claim, and then remove the option", key)
	case s.values.String(key) != path[0]:
		return fmt.Sprintf("set %s to its value without the brackets and quotes", key)
	}
	return ""
}

// harmlessOptions are applied by gregor, concern only the node's own login, or do not decide who may log in.
// A name that ends with a star is a prefix.
var harmlessOptions = strings.Fields(`
	username password user_* tokenauth serviceName scramUsers secondPassword revision
	clientId clientSecret scope extension_* ssl.* unsecuredLogin* metadataServerUrls
	debug principal useKeyTab keyTab storeKey useTicketCache ticketCache renewTGT doNotPrompt refreshKrb5Config
	isInitiator useFirstPass tryFirstPass storePass clearPass client renewTicket
	oauth.client.* oauth.scope oauth.audience oauth.access.token oauth.access.token.location
	oauth.access.token.is.jwt oauth.refresh.token* oauth.password.grant.* oauth.max.token.expiry.seconds
	oauth.sasl.extension.* oauth.jwks.* oauth.fallback.username.* oauth.groups.claim* oauth.config.id
	oauth.connect.timeout.seconds oauth.read.timeout.seconds oauth.http.* oauth.enable.metrics oauth.fail.fast
	oauth.include.accept.header oauth.ssl.secure.random.implementation`)

func isHarmless(option string) bool {
	return slices.ContainsFunc(harmlessOptions, func(name string) bool {
		prefix, isPrefix := strings.CutSuffix(name, "*")
		return strings.EqualFold(option, name) || isPrefix && strings.HasPrefix(option, prefix)
	})
}

// strimziEnvironment returns the restrictions that Strimzi's plug-in would read from system properties and variables.
func strimziEnvironment(env configs.Environment) map[string]string {
	options := map[string]string{}
	for option := range strings.FieldsSeq(`oauth.valid.issuer.uri oauth.username.claim oauth.username.prefix
		oauth.check.audience oauth.check.access.token.type oauth.custom.claim.check oauth.introspection.endpoint.uri`) {
		if value := strimziVariable(env, option); value != "" {
			options[option] = value
		}
	}
	return options
}

// strimziVariable returns the value that replaces an option of the login module, or "".
func strimziVariable(env configs.Environment, option string) string {
	variable := strings.ToUpper(strings.ReplaceAll(option, ".", "_"))
	return cmp.Or(env.JavaProperties()[option], env.Get(variable), env.Get(option))
}
