package login

import (
	"context"
	"encoding/base64"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// Authorization returns a function that gives the login of a command as the HTTP header Authorization.
// It returns nil if the properties have neither a password nor a token.
func Authorization(props map[string]string) func(context.Context) (string, error) {
	mechanism := strings.ToUpper(props["sasl.mechanism"])
	if !strings.HasPrefix(strings.ToUpper(props["security.protocol"]), "SASL_") || !isMechanism(mechanism) || mechanism == sasl.GSSAPI {
		return nil
	}
	v, _ := configs.Resolve(props) // see Command
	s := scope{values: v, mechanism: mechanism}
	if mechanism != sasl.OAuthBearer {
		return func(context.Context) (string, error) {
			m, err := s.module()
			return "Basic " + base64.StdEncoding.EncodeToString([]byte(m.Options["username"]+":"+m.Options["password"])), err
		}
	}
	client := sync.OnceValues(s.client) // it keeps its token
	return func(ctx context.Context) (string, error) {
		c, err := client()
		if err != nil {
			return "", err
		}
		exchange, err := c.Start(ctx, "")
		if err != nil {
			return "", err
		}
		first, err := exchange(nil) // its pair "auth" has the value of the header (RFC 7628, 3.1)
		_, rest, _ := strings.Cut(string(first), "\x01auth=")
		header, _, _ := strings.Cut(rest, "\x01")
		return header, err
	}
}

// UserName returns the name with which a command logs in by password, or "".
func UserName(props map[string]string) string {
	mechanism := strings.ToUpper(props["sasl.mechanism"])
	if mechanism == sasl.OAuthBearer || Authorization(props) == nil {
		return ""
	}
	v, _ := configs.Resolve(props)                          // see Command
	m, _ := scope{values: v, mechanism: mechanism}.module() // likewise
	return m.Options["username"]
}
