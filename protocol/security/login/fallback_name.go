package login

import (
	"cmp"
	"strings"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// fallbackName returns Strimzi's options for tokens without the claim for the user's name, such as those of services.
func (s scope) fallbackName() (sasl.FallbackName, error) {
	section, err := s.findSection()
	option := func(name string) string {
		inModule := ""
		for _, m := range section.modules {
			if s.readsOptionsOf(m) {
				inModule = cmp.Or(inModule, m.Options[name])
			}
		}
		return cmp.Or(strimziVariable(s.values.Environment(), name), inModule)
	}
	return sasl.FallbackName{Path: claimPath(option("oauth.fallback.username.claim")),
		Prefix: option("oauth.fallback.username.prefix")}, err
}

// claimPath reads Strimzi's notation, in which a.b and ['a.b'] are one claim, and [a].[b] is a claim in an object.
func claimPath(text string) (path []string) {
	if text = strings.TrimSpace(text); text != "" && text[0] != '[' {
		return []string{text}
	}
	for _, part := range strings.Split(text, "[")[1:] {
		name, _, _ := strings.Cut(part, "]")
		path = append(path, strings.Trim(name, "'\" "))
	}
	return path
}
