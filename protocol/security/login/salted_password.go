package login

import (
	"bytes"
	"sync"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// keepLatest salts the password again only for another salt or iteration count, as RFC 5802 allows. Salting takes
// milliseconds, and a node or doctor logs in to hundreds of brokers that all send the same salt.
func keepLatest(compute sasl.Salter) sasl.Salter {
	var mu sync.Mutex
	var latestSalt []byte
	var latestIterations int
	var latest func() ([]byte, error)
	return func(salt []byte, iterations int) ([]byte, error) {
		mu.Lock()
		if iterations != latestIterations || !bytes.Equal(salt, latestSalt) {
			latestSalt, latestIterations = salt, iterations
			latest = sync.OnceValues(func() ([]byte, error) { return compute(salt, iterations) })
		}
		result := latest
		mu.Unlock()
		return result()
	}
}
