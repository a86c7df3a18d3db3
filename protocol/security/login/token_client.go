package login

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// jwtBearerRetriever is the value of sasl.oauthbearer.jwt.retriever.class that chooses the grant jwt-bearer (KIP-1139).
const jwtBearerRetriever = "org.apache.kafka.common.security.oauthbearer.JwtBearerJwtRetriever"

// tokenSource gets the access tokens of this node from the identity provider, or from a file.
type tokenSource struct {
	scope
	options map[string]string // of the login module
	client  *http.Client
}

// tokenClient returns a login with access tokens for a command.
func (s scope) tokenClient(m sasl.LoginModule) (*conn.ClientLogin, error) {
	l, err := s.newTokenLogin(m)
	return l.ClientLogin, err
}

func (s scope) newTokenLogin(m sasl.LoginModule) (tokenLogin, error) {
	key := prop.SASLOauthbearerTokenEndpointURL
	endpoint := s.text(key)
	client, err := providerClient(m, endpoint, s.values.Environment())
	if err != nil {
		return tokenLogin{}, fmt.Errorf("%s: %w", prefixed(s, prop.SASLJAASConfig), err)
	}
	extensions, err := sasl.Extensions(m.Options)
	if err != nil {
		return tokenLogin{}, fmt.Errorf("%s: %w", prefixed(s, prop.SASLJAASConfig), err)
	}
	client.Timeout, client.CheckRedirect = 10*time.Second, followWithinServer
	source := tokenSource{scope: s, options: m.Options, client: client}
	fetch := func(ctx context.Context) (string, error) { return source.token(ctx, endpoint) }
	l, get := tokenLogin{listener: s.listener}, lastReadable(fetch)
	if strings.HasPrefix(strings.ToLower(endpoint), "http") {
		l.cache = &tokenCache{fetch: fetch, rules: s.renewalRules()}
		get = l.cache.get
	}
	l.ClientLogin = &conn.ClientLogin{Mechanism: sasl.OAuthBearer, Start: func(ctx context.Context, _ string) (sasl.Client, error) {
		token, err := get(ctx)
		if err != nil { // not wrapped: a connection that the provider refuses must not look like one that the peer refuses
			return nil, fmt.Errorf("%s: %v", specific(s, key), err)
		}
		exchange := sasl.NewOAuthBearerClient(token, extensions...)
		return func(challenge []byte) ([]byte, error) {
			if len(challenge) > 0 && l.cache != nil {
				l.cache.refused()
			}
			return exchange(challenge)
		}, nil
	}}
	return l, nil
}

// lastReadable returns a function that reads a token file for each login. While another program
// replaces the file, it may be missing or empty. The function then returns the last token.
func lastReadable(read func(context.Context) (string, error)) func(context.Context) (string, error) {
	var last atomic.Pointer[string]
	return func(ctx context.Context) (string, error) {
		token, err := read(ctx)
		if token != "" {
			last.Store(&token)
		} else if before := last.Load(); before != nil {
			return *before, nil
		}
		return token, err
	}
}

// token returns the present token from the URL endpoint.
func (t tokenSource) token(ctx context.Context, endpoint string) (string, error) {
	if endpoint == "" {
		return "", errors.New("the key is missing: set the https, http or file URL that has the tokens with which to log in")
	}
	if u, err := url.Parse(endpoint); err == nil && u.Scheme == "file" {
		raw, err := configs.ReadRegularFile(textfile.PathOfURL(cmp.Or(u.Path, u.Opaque)), maxTokenFileSize)
		return strings.TrimSpace(string(raw)), err
	}
	form, user, err := t.grant()
	if err != nil {
		return "", err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	if secret, ok := user.Password(); ok {
		req.SetBasicAuth(user.Username(), secret)
	}
	return t.fetch(req)
}

// grant returns the form of a request for a token. With the client-credentials grant (RFC 6749, section 4.4), it
// also returns the client id and the client secret, which are properties or options in sasl.jaas.config.
func (t tokenSource) grant() (form url.Values, user *url.Userinfo, err error) {
	id := cmp.Or(t.text(prop.SASLOauthbearerClientCredentialsClientID), t.options["clientId"])
	scope := t.text(prop.SASLOauthbearerScope)
	fields := map[string]string{"grant_type": "client_credentials", "scope": cmp.Or(scope, t.options["scope"])}
	switch {
	case t.text(prop.SASLOauthbearerJWTRetrieverClass) == jwtBearerRetriever:
		fields["grant_type"], fields["scope"] = "urn:ietf:params:oauth:grant-type:jwt-bearer", scope
		fields["assertion"], err = t.assertion(time.Now())
	case t.hasClientAssertion():
		fields["client_id"], fields["client_assertion_type"] = id, "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
		fields["client_assertion"], err = t.assertion(time.Now())
	case id == "":
		err = errors.New("sasl.oauthbearer.client.credentials.client.id is missing, with which to ask for tokens")
	default:
		secret := cmp.Or(string(t.values.Secret(specific(t.scope, prop.SASLOauthbearerClientCredentialsClientSecret))), t.options["clientSecret"])
		if strings.EqualFold(t.raw("sasl.oauthbearer.header.urlencode"), "true") {
			id, secret = url.QueryEscape(id), url.QueryEscape(secret)
		}
		user = url.UserPassword(id, secret)
	}
	form = url.Values{}
	for name, value := range fields {
		if value != "" {
			form.Set(name, value)
		}
	}
	return form, user, err
}

// fetch sends a request for a token. Its errors do not contain the response of the provider.
func (t tokenSource) fetch(req *http.Request) (string, error) {
	resp, err := t.client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var answer struct {
		Access string `json:"access_token"`
		ID     string `json:"id_token"` // some providers send only this one
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&answer)
	token := cmp.Or(answer.Access, answer.ID)
	if err != nil || resp.StatusCode != http.StatusOK || token == "" {
		return "", fmt.Errorf("the identity provider gives no token: %s", resp.Status)
	}
	return token, nil
}
