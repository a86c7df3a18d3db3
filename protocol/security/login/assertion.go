package login

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

// maxTokenFileSize is the maximum size of a file with a token, a key or a template, in bytes.
const maxTokenFileSize = 1 << 20

// text returns the value of a String property.
func (s scope) text(key prop.String) string { return s.values.String(specific(s, key)) }

// readFile returns the content of the file that a property names. Files are read for each login, because
// other programs replace them.
func (s scope) readFile(key prop.String) ([]byte, error) {
	raw, err := configs.ReadRegularFile(s.text(key), maxTokenFileSize)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", specific(s, key), err)
	}
	return bytes.TrimSpace(raw), nil
}

// hasClientAssertion reports whether an assertion replaces the client secret (KIP-1258).
func (s scope) hasClientAssertion() bool {
	return s.text(prop.SASLOauthbearerAssertionFile) != "" || s.text(prop.SASLOauthbearerAssertionClaimIss) != ""
}

// assertion returns a signed JWT, with which this node proves its identity to the identity provider (RFC 7523).
func (s scope) assertion(now time.Time) (string, error) {
	ready, keyFile := prop.SASLOauthbearerAssertionFile, prop.SASLOauthbearerAssertionPrivateKeyFile
	if s.text(ready) != "" {
		raw, err := s.readFile(ready)
		return string(raw), err
	}
	if s.text(keyFile) == "" {
		return "", fmt.Errorf("an assertion is needed: set %s or %s", ready, keyFile)
	}
	pem, err := s.readFile(keyFile)
	if err != nil {
		return "", err
	}
	key, err := tlsconfig.ParsePrivateKey(string(pem), string(s.values.Secret(specific(s, prop.SASLOauthbearerAssertionPrivateKeyPassphrase))))
	if err != nil {
		return "", fmt.Errorf("%s: %w", specific(s, keyFile), err)
	}
	header, claims, err := s.assertionContent(now)
	if err != nil {
		return "", err
	}
	algorithm := jose.SignatureAlgorithm(strings.ToUpper(s.text(prop.SASLOauthbearerAssertionAlgorithm)))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, (&jose.SignerOptions{ExtraHeaders: header}).WithType("JWT"))
	if err != nil {
		return "", fmt.Errorf("sasl.oauthbearer.assertion.algorithm: %s does not fit the private key: use RS256 for RSA, and ES256 for EC", algorithm)
	}
	signed, err := signer.Sign(claims)
	if err != nil {
		return "", fmt.Errorf("%s: %w", specific(s, keyFile), err)
	}
	return signed.CompactSerialize()
}

// assertionContent returns the header and the encoded claims of an assertion. As in Kafka, the template
// overrides the properties, but not the times and the algorithm.
func (s scope) assertionContent(now time.Time) (map[jose.HeaderKey]any, []byte, error) {
	templateFile := prop.SASLOauthbearerAssertionTemplateFile
	var template struct {
		Header  map[jose.HeaderKey]any
		Payload map[string]any
	}
	if s.text(templateFile) != "" {
		raw, err := s.readFile(templateFile)
		if err != nil {
			return nil, nil, err
		}
		d := json.NewDecoder(bytes.NewReader(raw))
		if d.UseNumber(); d.Decode(&template) != nil {
			return nil, nil, fmt.Errorf(`%s: write the file as {"header": {…}, "payload": {…}}`, specific(s, templateFile))
		}
	}
	claims := map[string]any{"aud": s.text(prop.SASLOauthbearerAssertionClaimAud), "iss": s.text(prop.SASLOauthbearerAssertionClaimIss),
		"sub": s.text(prop.SASLOauthbearerAssertionClaimSub)}
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == "" })
	maps.Copy(claims, template.Payload)
	claims["iat"] = now.Unix()
	claims["exp"] = now.Unix() + int64(s.values.Int(specific(s, prop.SASLOauthbearerAssertionClaimExpSeconds)))
	claims["nbf"] = now.Unix() - int64(s.values.Int(specific(s, prop.SASLOauthbearerAssertionClaimNbfSeconds)))
	if s.values.Bool(specific(s, prop.SASLOauthbearerAssertionClaimJtiInclude)) {
		claims["jti"] = rand.Text()
	}
	delete(template.Header, "alg")
	encoded, err := json.Marshal(claims)
	return template.Header, encoded, err
}
