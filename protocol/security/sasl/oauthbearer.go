package sasl

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// TokenValidator returns the client that an access token identifies. Its second argument is the
// current time, in ms since 1970. The error is only for the log of the server.
type TokenValidator func(token string, now int64) (Identity, error)

// NewOAuthBearer returns the mechanism OAUTHBEARER (RFC 7628, KIP-255).
func NewOAuthBearer(validate TokenValidator) Mechanism {
	return func(io.Reader) Exchange { return &oauthBearer{validate: validate} }
}

// oauthBearer is an exchange of one message. After an invalid token, the server sends a JSON object
// and the client answers with a single byte. Only then the exchange fails.
type oauthBearer struct {
	validate TokenValidator
	refused  error // why the token is invalid
	over     bool
}

const (
	invalidToken = `{"status":"invalid_token"}`
	kvSeparator  = "\x01"
)

func (o *oauthBearer) Step(now int64, message []byte) ([]byte, *Identity, error) {
	if o.refused != nil {
		return nil, nil, fmt.Errorf("%w: %w", Refusal(invalidToken), o.refused)
	}
	if o.over {
		return nil, nil, errExchangeOver
	}
	o.over = true
	authzid, token, err := parseBearer(string(message))
	if err != nil {
		return nil, nil, err
	}
	who, err := o.validate(token, now)
	if err != nil {
		o.refused = err
		return []byte(invalidToken), nil, nil
	}
	if authzid != "" && authzid != who.Principal.Name {
		return nil, nil, refusef("Authentication failed: Client requested an authorization id (%s) that is different from the token's principal name (%s)",
			authzid, who.Principal.Name)
	}
	return []byte{}, &who, nil
}

var (
	gs2Header     = lazyregexp.New(`^n,(?:a=(` + saslName + `))?,$`)
	errBearerForm = errors.New("invalid OAUTHBEARER message")
)

// parseBearer parses the client's message, in which ^ is the byte 1:
//
//	n,[a=<authorization id>],^auth=Bearer <token>^[<extension>=<value>^]...^
func parseBearer(message string) (authzid, token string, err error) {
	header, rest, _ := strings.Cut(message, kvSeparator)
	m := gs2Header.FindStringSubmatch(header)
	rest, ok := strings.CutSuffix(rest, kvSeparator+kvSeparator)
	if m == nil || !ok {
		return "", "", errBearerForm
	}
	for _, pair := range strings.Split(rest, kvSeparator) {
		key, value, _ := strings.Cut(pair, "=")
		if key == "" || value == "" || key == "auth" && token != "" {
			return "", "", errBearerForm
		}
		if key == "auth" {
			scheme, text, _ := strings.Cut(value, " ")
			if token = strings.TrimLeft(text, " "); !strings.EqualFold(scheme, "bearer") {
				return "", "", errBearerForm
			}
		}
	}
	if token == "" {
		return "", "", errBearerForm
	}
	return unescape(m[1]), token, nil
}

var extensionForm = lazyregexp.New(`^[A-Za-z]+=[\x21-\x7e \t\r\n]+$`)

// Extensions returns the SASL extensions (KIP-342) in the options extension_NAME of a login module, as NAME=VALUE.
func Extensions(options map[string]string) (extensions []string, _ error) {
	for _, option := range slices.Sorted(maps.Keys(options)) {
		name, ok := strings.CutPrefix(option, "extension_")
		if !ok {
			continue
		}
		extension := name + "=" + options[option]
		if name == "auth" || !extensionForm.MatchString(extension) {
			return nil, fmt.Errorf("%s: an extension needs a name of letters other than auth, and a value of printable ASCII characters", option)
		}
		extensions = append(extensions, extension)
	}
	return extensions, nil
}

// NewOAuthBearerClient returns a client for OAUTHBEARER. Each extension has the form NAME=VALUE.
func NewOAuthBearerClient(token string, extensions ...string) Client {
	pairs := strings.Join(append([]string{"auth=Bearer " + token}, extensions...), kvSeparator)
	return func(challenge []byte) ([]byte, error) {
		switch {
		case challenge == nil:
			return []byte("n,," + kvSeparator + pairs + kvSeparator + kvSeparator), nil
		case len(challenge) > 0:
			return []byte(kvSeparator), nil // the server has refused the token: after this answer it ends the exchange with an error
		}
		return nil, nil
	}
}
