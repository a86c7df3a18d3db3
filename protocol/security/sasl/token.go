package sasl

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/base64"
)

// TokenHMAC returns the HMAC of a delegation token (KIP-48). It is not stored: every node derives
// it from the token's id and delegation.token.secret.key.
func TokenHMAC(secret, id string) []byte {
	m := hmac.New(sha512.New, []byte(secret))
	m.Write([]byte(id))
	return m.Sum(nil)
}

// TokenCredential returns the SCRAM credential of a delegation token. Its password is the base64
// text of the token's HMAC.
func TokenCredential(mechanism string, tokenHMAC []byte) (Credential, error) {
	h := Hashes[mechanism]
	salt := saltText(h.mac(tokenHMAC, "salt"))
	salted, err := h.SaltPassword(base64.StdEncoding.EncodeToString(tokenHMAC), salt, MinIterations)
	if err != nil {
		return Credential{}, err
	}
	return h.Credential(salted, salt, MinIterations), nil
}
