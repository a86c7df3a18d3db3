package cloud

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"cloud.google.com/go/auth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"
	"golang.org/x/sync/singleflight"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/storage/objects"
)

const googleScope = "https://www.googleapis.com/auth/devstorage.read_write"

// googleCredentials selects the source of access tokens. It returns nil for anonymous access.
func googleCredentials(s *objects.Settings, c *client, endpoint *url.URL) *googleTokens {
	const jsonKey, pathKey, defaultKey = "gcs.credentials.json", "gcs.credentials.path", "gcs.credentials.default"
	s.AtMostOne(jsonKey, pathKey, defaultKey)
	// An emulator needs no token. A token must not cross a network without TLS unless the user asks for that.
	useDefault := s.Boolean(defaultKey, endpoint.Scheme == "https" && !isLoopback(endpoint))
	source, file := s.Name(pathKey), s.Text(pathKey)
	read := func() ([]byte, error) { return textfile.ReadFile(file) }
	switch text := s.Text(jsonKey); {
	case text != "":
		source, read = s.Name(jsonKey), func() ([]byte, error) { return []byte(text), nil }
	case file != "":
	case !useDefault:
		return nil
	default:
		if source, file = googleDefaultFile(s); file == "" {
			return newGoogleTokens(c, "the machine's service account (outside Google Cloud, set GOOGLE_APPLICATION_CREDENTIALS)",
				func(context.Context) (oauth2.TokenSource, error) {
					return google.ComputeTokenSource("", googleScope), nil
				})
		}
	}
	open := func(ctx context.Context) (oauth2.TokenSource, error) {
		text, err := read()
		if err != nil {
			return nil, err
		}
		return parseGoogleCredentials(ctx, s.Secrets, text)
	}
	if _, err := open(context.Background()); err != nil {
		s.Fail("%s: %w", source, err)
	}
	return newGoogleTokens(c, source, open)
}

// googleDefaultFile returns the file of the Application Default Credentials, if there is one.
func googleDefaultFile(s *objects.Settings) (source, file string) {
	if source, file = s.FirstVariable("GOOGLE_APPLICATION_CREDENTIALS"); file != "" {
		return source, file
	}
	for _, place := range [][2]string{{"CLOUDSDK_CONFIG", ""}, {"APPDATA", "gcloud"}, {"HOME", ".config/gcloud"}} {
		if dir := s.Variable(place[0]); dir != "" {
			file = filepath.Join(dir, place[1], "application_default_credentials.json")
			if _, err := os.Stat(file); err == nil {
				return file, file
			}
		}
	}
	return "", ""
}

// googleTokens is the SDK's cache of tokens, which renews them in the background.
type googleTokens struct {
	source string
	client *client
	open   func(context.Context) (oauth2.TokenSource, error)
	cache  atomic.Pointer[auth.TokenProvider]
	// calls share one result. The cache holds a lock while it fetches, so each would wait for the timeouts of all before it.
	calls singleflight.Group
}

// googleExpiryWindow is the SDK's default. The metadata service has no new token much earlier.
const googleExpiryWindow = 225 * time.Second

func newGoogleTokens(c *client, source string, open func(context.Context) (oauth2.TokenSource, error)) *googleTokens {
	t := &googleTokens{source: source, client: c, open: open}
	t.forget()
	return t
}

// forget discards a token that the store has refused.
func (t *googleTokens) forget() {
	t.cache.Store(new(auth.NewCachedTokenProvider(t, &auth.CachedTokenProviderOptions{ExpireEarly: googleExpiryWindow})))
	t.calls.Forget("")
}

func (t *googleTokens) get(ctx context.Context) (string, error) {
	select {
	case <-ctx.Done():
		return "", noCredentials(t.source, ctx.Err())
	case result := <-t.calls.DoChan("", func() (any, error) { return (*t.cache.Load()).Token(context.WithoutCancel(ctx)) }):
		if result.Err != nil {
			return "", noCredentials(t.source, result.Err)
		}
		return result.Val.(*auth.Token).Value, nil
	}
}

// Token opens the credentials again, because somebody may have replaced their file.
func (t *googleTokens) Token(ctx context.Context) (*auth.Token, error) {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, t.client.forCredentials()), t.client.stallTimeout)
	defer cancel()
	tokens, err := t.open(ctx)
	if err != nil {
		return nil, err
	}
	var token *oauth2.Token
	done := make(chan struct{})
	go func() { // some sources ignore their context
		defer close(done)
		token, err = tokens.Token()
	}()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-done:
	}
	if err != nil {
		return nil, err
	}
	return &auth.Token{Value: token.AccessToken, Expiry: cmp.Or(token.Expiry, time.Now().Add(rereadInterval+googleExpiryWindow))}, nil
}

// parseGoogleCredentials accepts Google's files, and the plugin's file with only an access token.
func parseGoogleCredentials(ctx context.Context, hidden *objects.Secrets, text []byte) (oauth2.TokenSource, error) {
	var file struct {
		Type         google.CredentialsType
		AccessToken  string `json:"access_token"`
		RefreshToken string `json:"refresh_token"`
		ClientSecret string `json:"client_secret"`
	}
	if json.Unmarshal(text, &file) != nil || file.Type == "" && file.AccessToken == "" {
		return nil, errors.New(`these are not Google's credentials: give JSON with "type" or "access_token", such as the key of a service account`)
	}
	if file.Type == "" {
		return oauth2.StaticTokenSource(&oauth2.Token{AccessToken: file.AccessToken}), nil
	}
	hidden.Add(file.RefreshToken)
	hidden.Add(file.ClientSecret)
	scope := googleScope
	if file.Type != google.ServiceAccount { // the exchange of tokens and impersonation need the general scope
		scope = "https://www.googleapis.com/auth/cloud-platform"
	}
	found, err := google.CredentialsFromJSONWithType(ctx, text, file.Type, scope)
	if err != nil {
		return nil, err
	}
	return found.TokenSource, nil
}
