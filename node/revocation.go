package node

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// credentialReviews makes the servers of the node look for revoked connections. Credentials change before the servers
// exist, and on other goroutines.
type credentialReviews struct {
	mu      sync.Mutex
	servers []*conn.Server
}

func (r *credentialReviews) setServers(servers []*conn.Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.servers = servers
}

// start must be called after a change that may have taken a credential away. It does not block.
func (r *credentialReviews) start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.servers {
		s.ReviewCredentials()
	}
}

// publish implements image.Publisher. It must run after scramUsers.Publish.
func (r *credentialReviews) publish(d *image.Delta, _ *image.Image) {
	replacesPassword := func(c image.Change[*image.ScramCredential]) bool { return c.Old != nil }
	shortensToken := func(c image.Change[*image.Token]) bool {
		return c.Old != nil && (c.New == nil || c.New.ExpiryTime < c.Old.ExpiryTime)
	}
	if slices.ContainsFunc(d.Scram(), replacesPassword) || slices.ContainsFunc(d.Tokens(), shortensToken) {
		r.start()
	}
}
