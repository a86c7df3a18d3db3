package sasl

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// TokenRules says which access tokens are valid, and whom they identify (KIP-768). A token is a
// signed JWT (RFC 7519).
type TokenRules struct {
	// Keys returns the identity provider's keys with the given id. If id is "", it returns all keys.
	Keys func(id string) []jose.JSONWebKey
	// Issuer and Audiences must match the claims iss and aud. They are not checked if they are
	// empty.
	Issuer    string
	Audiences []string
	// SubjectClaim is the name of the claim that identifies the client. ScopeClaim is the name of the
	// claim with the client's scopes.
	SubjectClaim, ScopeClaim string
	Fallback                 FallbackName
	// GroupsClaim is the name of the claim with the client's groups; "" for none.
	GroupsClaim string
	// Skew is the allowed difference between the clocks.
	Skew time.Duration
	// Required are the claims that a token must all have.
	Required []RequiredClaim
}

// FallbackName names the client of a token that has no SubjectClaim. The zero value names nobody.
type FallbackName struct {
	Path   []string // the names of the objects around the claim, and then its own
	Prefix string
}

// RequiredClaim is a claim that must be one of the values, or be a list that contains one.
type RequiredClaim struct {
	Name   string // see nestedClaim
	Values []string
}

// tokenAlgorithms are the accepted signature algorithms. Symmetric algorithms are not accepted,
// because the keys of the identity provider are public. "none" is not accepted either.
var tokenAlgorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

// Validate checks an access token. It can be used as a TokenValidator.
func (r *TokenRules) Validate(token string, now int64) (Identity, error) {
	payload, err := r.verify(token)
	if err != nil {
		return Identity{}, err
	}
	claims := map[string]any{}
	if err := json.Unmarshal(payload, &claims); err != nil {
		return Identity{}, errors.New("the claims of the token are not a JSON object")
	}
	expires, err := r.checkTimes(claims, now)
	if err != nil {
		return Identity{}, err
	}
	if err := r.checkOrigin(claims); err != nil {
		return Identity{}, err
	}
	if err := r.checkRequired(payload); err != nil {
		return Identity{}, err
	}
	name := r.nameIn(claims)
	if name == "" {
		return Identity{}, fmt.Errorf("claim %s, which names the client, is missing", r.SubjectClaim)
	}
	who := principal.Principal{Type: principal.User, Name: name}
	if r.GroupsClaim != "" {
		if who.Groups, err = groupsIn(claims, r.GroupsClaim); err != nil {
			return Identity{}, fmt.Errorf("claim %s: %w", r.GroupsClaim, err)
		}
	}
	return Identity{Principal: who, Expires: expires}, nil
}

// nameIn returns the name of the client, or "".
func (r *TokenRules) nameIn(claims map[string]any) string {
	claim, prefix := claims[r.SubjectClaim], ""
	if claim == nil { // a user who can empty the claim must not get another name
		claim, prefix = claims, r.Fallback.Prefix
		for _, name := range r.Fallback.Path {
			object, _ := claim.(map[string]any)
			claim = object[name]
		}
	}
	name, _ := claim.(string)
	if name = strings.TrimSpace(name); name == "" {
		return ""
	}
	return prefix + name
}

// checkRequired decodes the claims with exact numbers, because a rounded id may equal that of another tenant.
func (r *TokenRules) checkRequired(payload []byte) error {
	if len(r.Required) == 0 {
		return nil
	}
	var claims map[string]any
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber()
	if err := decoder.Decode(&claims); err != nil {
		return err
	}
	for _, required := range r.Required {
		if !r.hasClaim(claims, required) {
			return fmt.Errorf("claim %s is missing, or does not have the required value", required.Name)
		}
	}
	return nil
}

func (r *TokenRules) hasClaim(claims map[string]any, required RequiredClaim) bool {
	isRequired := func(value string) bool { return slices.Contains(required.Values, value) }
	isRequiredScalar := func(claim any) bool {
		switch c := claim.(type) {
		case string:
			return isRequired(c)
		case bool:
			return isRequired(strconv.FormatBool(c))
		case json.Number:
			return isRequired(c.String())
		}
		return false
	}
	claim := nestedClaim(claims, required.Name)
	// Spaces separate the scopes (RFC 8693, 4.2). Entra ID calls the claim scp.
	hasScopes := required.Name == r.ScopeClaim || required.Name == "scope" || required.Name == "scp"
	if scopes, isText := claim.(string); isText && hasScopes {
		return slices.ContainsFunc(strings.Fields(scopes), isRequired)
	}
	list, _ := claim.([]any)
	return isRequiredScalar(claim) || slices.ContainsFunc(list, isRequiredScalar)
}

// groupsIn returns the groups in a claim. A claim that cannot be read is an error, because a DENY would be ignored.
func groupsIn(claims map[string]any, name string) (principal.Groups, error) {
	switch claim := nestedClaim(claims, name); claim.(type) {
	case string, []any:
		return principal.NewGroups(texts(claim))
	case nil:
		// A provider may only refer to a long list (OpenID Connect Core, 5.6.2). Entra ID also says this with hasgroups.
		if nestedClaim(claims, "_claim_names."+name) != nil || name == "groups" && claims["hasgroups"] != nil {
			return principal.UnknownGroups, nil
		}
		return "", nil
	}
	return "", errors.New("it must be a text or a list of texts")
}

// nestedClaim returns a claim, or nil. A dot in the path is part of a name, or leads into an object.
func nestedClaim(claims map[string]any, path string) any {
	claim := claims[path]
	for i := 0; claim == nil && i < len(path); i++ {
		if inner, ok := claims[path[:i]].(map[string]any); ok && path[i] == '.' {
			claim = nestedClaim(inner, path[i+1:])
		}
	}
	return claim
}

// verify checks the signature and returns the claims.
func (r *TokenRules) verify(token string) ([]byte, error) {
	t, err := jose.ParseSignedCompact(token, tokenAlgorithms)
	if err != nil {
		return nil, fmt.Errorf("the token is not a JWT with an accepted signature algorithm: %w", err)
	}
	head := t.Signatures[0].Protected
	for _, key := range r.Keys(head.KeyID) {
		if !key.IsPublic() || key.Use != "" && key.Use != "sig" || key.Algorithm != "" && key.Algorithm != head.Algorithm {
			continue
		}
		if payload, err := t.Verify(key.Key); err == nil {
			return payload, nil
		}
	}
	return nil, fmt.Errorf("no key of the identity provider verifies the signature (key id %.40q)", head.KeyID)
}

// checkTimes returns the time at which the token expires, in ms since 1970.
func (r *TokenRules) checkTimes(claims map[string]any, now int64) (expires int64, err error) {
	skew := r.Skew.Milliseconds()
	expires, ok := timeClaim(claims, "exp")
	_, issued := timeClaim(claims, "iat")
	notBefore, _ := timeClaim(claims, "nbf")
	switch {
	case !ok:
		return 0, errors.New("claim exp is missing")
	case !issued:
		return 0, errors.New("claim iat is missing")
	case now-skew >= expires:
		return 0, errors.New("the token has expired")
	case now+skew < notBefore:
		return 0, errors.New("the token is not valid yet")
	}
	return expires, nil
}

// maxTime is the largest time that is read from a token, in seconds since 1970. Larger times are
// replaced by maxTime, because they could overflow when they are converted to ms.
const maxTime = 1 << 40

func timeClaim(claims map[string]any, name string) (ms int64, ok bool) {
	seconds, ok := claims[name].(float64)
	return int64(min(seconds, maxTime) * 1000), ok && seconds >= 0
}

// checkOrigin checks who has issued the token, and for whom.
func (r *TokenRules) checkOrigin(claims map[string]any) error {
	if issuer, _ := claims["iss"].(string); r.Issuer != "" && issuer != r.Issuer {
		return fmt.Errorf("the issuer is %.100q", issuer)
	}
	if len(r.Audiences) == 0 {
		return nil
	}
	for _, a := range texts(claims["aud"]) {
		if slices.Contains(r.Audiences, a) {
			return nil
		}
	}
	return errors.New("the token is for another audience")
}

// texts returns the strings of a claim that is a string or a list of strings.
func texts(claim any) (out []string) {
	switch c := claim.(type) {
	case string:
		return []string{c}
	case []any:
		for _, x := range c {
			s, _ := x.(string)
			out = append(out, s)
		}
	}
	return out
}
