package login

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// tokenLogin is a login of this node with access tokens.
type tokenLogin struct {
	*conn.ClientLogin
	listener string
	cache    *tokenCache // nil unless the tokens come from an identity provider
}

// tokenClient returns the login with access tokens for a listener. A change of other keys keeps
// the login with its token, because the identity provider may be down.
func (b *Builder) tokenClient(s scope) (*conn.ClientLogin, error) {
	m, err := s.module()
	if err != nil {
		return nil, err
	}
	props := s.values.Props()
	maps.DeleteFunc(props, func(key, _ string) bool {
		key = strings.TrimPrefix(key, "listener.name."+strings.ToLower(s.listener)+".")
		return !strings.HasPrefix(key, "oauthbearer.") && !strings.HasPrefix(key, "sasl.oauthbearer.") && !strings.HasPrefix(key, "sasl.login.")
	})
	settings := fmt.Sprintf("%q %q %q", s.listener, m.Options, props) // it has secrets
	if l, ok := b.tokens[settings]; ok {
		return l.ClientLogin, nil
	}
	l, err := s.newTokenLogin(m)
	if err != nil {
		return nil, err
	}
	if b.tokens == nil {
		b.tokens = map[string]tokenLogin{}
	}
	b.tokens[settings] = l
	return l.ClientLogin, nil
}

// Use names the results of Client that the node uses from now on. They get their access tokens in the
// background, so that a token is there when a connection needs it. All others are forgotten.
func (b *Builder) Use(logins []*conn.ClientLogin) {
	for settings, l := range b.tokens {
		var log *zap.Logger
		if slices.Contains(logins, l.ClientLogin) {
			log = b.Logger.With(zap.String("listener", l.listener))
		} else {
			delete(b.tokens, settings)
		}
		if l.cache != nil {
			l.cache.renewInBackground(log)
		}
	}
}
