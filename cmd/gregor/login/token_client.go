package login

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/sasl"
)

// tokenRequest asks the identity provider for an access token with the client-credentials grant
// (RFC 6749, section 4.4).
type tokenRequest struct {
	url, id, secret string
	form            url.Values
	client          *http.Client
}

// tokenClient returns a login with access tokens, which this node uses to connect to other nodes. The
// client id and the client secret are properties, or options in sasl.jaas.config.
func (s scope) tokenClient(m sasl.LoginModule) (*conn.ClientLogin, error) {
	v, endpoint := s.values, s.name("sasl.oauthbearer.token.endpoint.url")
	r := tokenRequest{url: v.String(endpoint), form: url.Values{"grant_type": {"client_credentials"}},
		id:     cmp.Or(v.String(s.name("sasl.oauthbearer.client.credentials.client.id")), m.Options["clientId"]),
		secret: cmp.Or(string(v.Secret(s.name("sasl.oauthbearer.client.credentials.client.secret"))), m.Options["clientSecret"])}
	var err error
	if r.client, err = providerClient(m, r.url); err != nil {
		return nil, fmt.Errorf("%s: %w", s.prefixed("sasl.jaas.config"), err)
	}
	r.client.Timeout = 10 * time.Second
	if scope := cmp.Or(v.String(s.name("sasl.oauthbearer.scope")), m.Options["scope"]); scope != "" {
		r.form.Set("scope", scope)
	}
	return &conn.ClientLogin{Mechanism: sasl.OAuthBearer, Start: func(ctx context.Context, _ string) (sasl.Client, error) {
		if r.url == "" || r.id == "" {
			return nil, fmt.Errorf("%s or sasl.oauthbearer.client.credentials.client.id is missing, with which this node logs in to others", endpoint)
		}
		token, err := r.fetch(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", endpoint, err)
		}
		return sasl.NewOAuthBearerClient(token), nil
	}}, nil
}

// fetch gets a new token from the identity provider. Its errors do not contain the response of the
// provider.
func (r *tokenRequest) fetch(ctx context.Context) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url, strings.NewReader(r.form.Encode()))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.SetBasicAuth(r.id, r.secret)
	resp, err := r.client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var answer struct {
		Token string `json:"access_token"`
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&answer); err != nil || resp.StatusCode != http.StatusOK || answer.Token == "" {
		return "", fmt.Errorf("the identity provider gives no token: %s", resp.Status)
	}
	return answer.Token, nil
}
