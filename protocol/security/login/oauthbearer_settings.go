package login

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/jwks"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// oauthBearer returns the mechanism OAUTHBEARER, which accepts the access tokens of one identity
// provider (KIP-768). It checks the issuer and the audience of each token. If the expected issuer or
// the expected audience is not configured, oauthBearer returns an error, unless
// sasl.oauthbearer.allow.unverified.issuer or ...audience is true. Kafka 4.4 has the same rules.
func (b *Builder) oauthBearer(s scope) (sasl.Mechanism, error) {
	v := s.values
	if key := specific(s, prop.SASLOauthbearerJWTValidatorClass); !strings.HasPrefix(v.String(key), kafkaPackages) {
		return nil, fmt.Errorf("%s: gregor loads no Java classes, and would accept tokens that this class refuses: "+
			"write its conditions into %s, and then remove the key", key, prop.GregorOauthbearerRequiredClaims)
	}
	if key := specific(s, prop.SASLOauthbearerJWKSEndpointURL); v.String(key) == "" {
		return nil, s.unsecured(key.Name() + " is missing")
	}
	r := &sasl.TokenRules{Issuer: v.String(specific(s, prop.SASLOauthbearerExpectedIssuer)), Audiences: v.List(specific(s, prop.SASLOauthbearerExpectedAudience)),
		SubjectClaim: v.String(specific(s, prop.SASLOauthbearerSubClaimName)), ScopeClaim: v.String(specific(s, prop.SASLOauthbearerScopeClaimName)),
		GroupsClaim: v.String(prop.GregorACLGroupsClaim),
		Skew:        time.Duration(v.Int(specific(s, prop.SASLOauthbearerClockSkewSeconds))) * time.Second}
	for _, text := range v.List(specific(s, prop.GregorOauthbearerRequiredClaims)) {
		name, values, err := configs.ParseRequiredClaim(text)
		if err != nil {
			return nil, err
		}
		r.Required = append(r.Required, sasl.RequiredClaim{Name: name, Values: values})
	}
	if r.Issuer == "" && !s.allows("issuer") {
		return nil, s.unchecked("issuer")
	}
	if len(r.Audiences) == 0 && !s.allows("audience") {
		return nil, s.unchecked("audience")
	}
	keys, err := b.keysOf(s)
	if err != nil {
		return nil, err
	}
	r.Keys = keys.Find
	if r.Fallback, err = s.fallbackName(); err != nil {
		return nil, err
	}
	return sasl.NewOAuthBearer(r.Validate), nil
}

// unsecuredValidator is Kafka's default for OAUTHBEARER. It accepts tokens without a signature.
const unsecuredValidator = "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"

// unsecured returns the error for a configuration with which Kafka uses unsecuredValidator.
func (s scope) unsecured(cause string) error {
	return fmt.Errorf("%s: the signatures of tokens cannot be checked, so anybody could log in to listener %s as any user (Kafka's unsecured validator): "+
		"set sasl.oauthbearer.jwks.endpoint.url, .expected.issuer and .expected.audience and name no unsecured handler, or use PLAIN or SCRAM-SHA-512 for tests", cause, s.listener)
}

// allows returns true if the configuration permits tokens without a check of the given claim.
func (s scope) allows(claim string) bool {
	raw := s.raw("sasl.oauthbearer.allow.unverified." + claim)
	return strings.EqualFold(strings.TrimSpace(raw), "true")
}

func (s scope) unchecked(claim string) error {
	return fmt.Errorf("sasl.oauthbearer.expected.%s is missing: listener %s would accept tokens with any %s; set it, or sasl.oauthbearer.allow.unverified.%s=true",
		claim, s.listener, claim, claim)
}

// keysOf returns the keys that verify the signatures of tokens. Listeners with the same URL share the
// keys.
func (b *Builder) keysOf(s scope) (*jwks.Keys, error) {
	v, name := s.values, specific(s, prop.SASLOauthbearerJWKSEndpointURL)
	at := v.String(name)
	if u, err := url.Parse(at); err != nil || u.Scheme != "https" && u.Scheme != "http" && u.Scheme != "file" {
		return nil, fmt.Errorf("%s: set the https, http or file URL of the identity provider's keys: the signatures of tokens cannot be checked without them", name)
	}
	if k := b.keys[at]; k != nil {
		return k, nil
	}
	client, err := s.keysClient(at)
	if err != nil {
		return nil, err
	}
	k, err := jwks.Open(jwks.Options{URL: at, Client: client, Logger: b.Logger, OutageWait: b.KeysWait,
		Refresh:    max(time.Second, v.Time(specific(s, prop.SASLOauthbearerJWKSEndpointRefreshMs), time.Millisecond)),
		Backoff:    max(time.Millisecond, v.Time(specific(s, prop.SASLOauthbearerJWKSEndpointRetryBackoffMs), time.Millisecond)),
		MaxBackoff: max(time.Second, v.Time(specific(s, prop.SASLOauthbearerJWKSEndpointRetryBackoffMaxMs), time.Millisecond))})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if b.keys == nil {
		b.keys = map[string]*jwks.Keys{}
	}
	b.keys[at] = k
	return k, nil
}

// keysClient returns an HTTP client that reads the keys from their URL. Options of this client, such
// as ssl.truststore.location, are in the listener's login module. Without such options, the listener
// needs no login module.
func (s scope) keysClient(at string) (*http.Client, error) {
	m, place, err := s.findModule()
	if err != nil {
		return nil, err
	}
	client, err := providerClient(m, at, s.values.Environment())
	if err != nil && place != "" {
		err = fmt.Errorf("%s: %w", place, err)
	}
	return client, err
}
