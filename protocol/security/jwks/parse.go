package jwks

import (
	"crypto"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// parsedSet is the content of a key set.
type parsedSet struct {
	keys    []jose.JSONWebKey
	dropped []droppedKey
}

// droppedKey is an entry of a key set that cannot verify tokens.
type droppedKey struct {
	name   string
	reason error
}

func (d droppedKey) String() string { return d.name + ": " + d.reason.Error() }

// errOtherPurpose is the reason to drop a key that is correct, but not meant for signatures.
var errOtherPurpose = errors.New("its use or its key_ops do not allow to verify signatures")

// rawKey has the members of a key (RFC 7517) that matter for verifying signatures.
type rawKey struct {
	Kty, Kid, Use, Alg, Crv string
	N, E, X, Y, D           string
	Operations              []string `json:"key_ops"`
	X5c                     json.RawMessage
}

// parse returns the public keys of a key set. It drops the keys that it cannot use, as RFC 7517 requires.
func parse(raw []byte) (out parsedSet, err error) {
	var set struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(raw, &set); err != nil {
		return out, errors.New("the answer is not a JSON Web Key Set")
	}
	for i, text := range set.Keys {
		var r rawKey
		var key jose.JSONWebKey
		err := json.Unmarshal(text, &r)
		if err == nil {
			key, err = r.publicKey()
		}
		switch {
		case err == nil:
			out.keys = append(out.keys, key)
		case r.Kid == "":
			out.dropped = append(out.dropped, droppedKey{fmt.Sprintf("key %d of %d", i+1, len(set.Keys)), err})
		default:
			out.dropped = append(out.dropped, droppedKey{fmt.Sprintf("key %.100q", r.Kid), err})
		}
	}
	if len(out.keys) == 0 {
		return out, fmt.Errorf("the key set has no public key: add the key with which the provider signs tokens (dropped: %v)", out.dropped[:min(len(out.dropped), maxNamed)])
	}
	return out, nil
}

// coordinateSizes has the bytes of a coordinate, by curve.
var coordinateSizes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

// publicKey is as tolerant as Kafka's library, jose4j: numbers may be in any form of base64 and have any
// number of leading zeros, and the thumbprints x5t and x5t#S256 are not checked.
func (r *rawKey) publicKey() (key jose.JSONWebKey, err error) {
	switch {
	case r.Use != "" && r.Use != "sig" || r.Operations != nil && !slices.Contains(r.Operations, "verify"):
		return key, errOtherPurpose
	case r.D != "" || r.Kty == "oct":
		return key, errors.New("it has a secret, with which every reader of the key set could sign tokens")
	}
	strict := map[string]string{"kty": r.Kty, "kid": r.Kid, "use": r.Use, "alg": r.Alg, "crv": r.Crv}
	for name, text := range map[string]string{"n": r.N, "e": r.E, "x": r.X, "y": r.Y} {
		number, err := decodeBase64(text)
		if err != nil {
			return key, errors.New("one of its numbers is not in base64")
		}
		if size, n := coordinateSizes[r.Crv], new(big.Int).SetBytes(number); size > 0 && n.BitLen() <= 8*size {
			number = n.FillBytes(make([]byte, size))
		}
		if text != "" {
			strict[name] = base64.RawURLEncoding.EncodeToString(number)
		}
	}
	text, _ := json.Marshal(strict) // a map of strings always has an encoding
	if err := key.UnmarshalJSON(text); err != nil {
		return key, err
	}
	if !key.IsPublic() || r.contradicts(key.Key) {
		return key, errors.New("it is not a public key, or its certificate in x5c is for another key")
	}
	return key, nil
}

// contradicts reports whether the first certificate in x5c has another public key.
func (r *rawKey) contradicts(key crypto.PublicKey) bool {
	var chain []string
	if json.Unmarshal(r.X5c, &chain) != nil || len(chain) == 0 {
		return false
	}
	der, _ := decodeBase64(chain[0])
	c, err := x509.ParseCertificate(der)
	public, ok := key.(interface{ Equal(crypto.PublicKey) bool })
	return err == nil && ok && !public.Equal(c.PublicKey) // Java reads some certificates that Go refuses
}

var toURLAlphabet = strings.NewReplacer("+", "-", "/", "_", "=", "", " ", "", "\t", "")

func decodeBase64(text string) ([]byte, error) {
	return base64.RawURLEncoding.DecodeString(toURLAlphabet.Replace(text))
}
