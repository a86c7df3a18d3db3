package replica

import (
	"context"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Peer is a connection to another broker. It carries one request at a time; *conn.Exchange
// implements it. Byte slices of a response are valid until the next request.
type Peer interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// Hurry makes the other broker answer a waiting fetch request at once.
	Hurry()
	Close() error
}

// FetchVersion returns the highest version of Fetch that every broker supports at a
// metadata version.
func FetchVersion(v image.MetadataVersion) int16 {
	switch {
	case v >= 27: // 4.1-IV1
		return 18
	case v >= 21: // 3.9-IV0
		return 17
	case v >= 19: // 3.7-IV4
		return 16
	case v >= 10: // 3.5-IV1
		return 15
	}
	return 13
}
