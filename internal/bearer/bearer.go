// Package bearer checks the secret tokens of HTTP requests.
package bearer

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"strings"
)

// Matches reports whether a client has sent the token. The token "" matches nothing.
// It compares hashes, so that its time does not show the length of the token.
func Matches(sent, token string) bool {
	got := sha256.Sum256([]byte(sent))
	want := sha256.Sum256([]byte(token))
	return token != "" && subtle.ConstantTimeCompare(got[:], want[:]) == 1
}

// IsIn reports whether the header Authorization of a request has the token (RFC 6750).
func IsIn(r *http.Request, token string) bool {
	scheme, sent, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.EqualFold(scheme, "Bearer") && Matches(strings.TrimSpace(sent), token)
}

// Reject answers a request that lacks the token. The argument setting names the key or variable that has the token.
func Reject(w http.ResponseWriter, setting string) {
	w.Header().Set("WWW-Authenticate", `Bearer realm="gregor"`)
	http.Error(w, "the token is missing or wrong: set "+setting+", and send its value as Authorization: Bearer TOKEN",
		http.StatusUnauthorized)
}
