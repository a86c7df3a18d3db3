package conn

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// ErrNotServed means that a listener does not serve a request key or version. The handler then closes
// the connection, as Kafka does.
var ErrNotServed = errors.New("api key or version is not served by this listener")

// unsupportedError is a request with a key or version that does not exist or is not
// served, and the client that sent it.
type unsupportedError struct {
	error
	header   frame.Header
	software string // name and version (KIP-511); "" when the client has not sent them
}

// describeClient adds the client to err if err is about an unsupported key or
// version.
func (c *Conn) describeClient(h frame.Header, err error) error {
	for _, e := range []error{frame.ErrUnsupportedVersion, frame.ErrUnsupportedKey, ErrNotServed} {
		if errors.Is(err, e) {
			c.Usage.SetClientID(h.ClientID) // the reader skips this for a header with an error
			name, version := c.Software()
			return refusal.Unsupported.Wrap(&unsupportedError{err, h, strings.TrimSpace(name + " " + version)})
		}
	}
	return err
}

// fields returns the details for the log line.
func (e *unsupportedError) fields() []zap.Field {
	served, fix := "no version", "use a client library that supports Kafka 4"
	if key, ok := apikey.Lookup(e.header.Key); ok && key.Max >= key.Min {
		served = fmt.Sprintf("%d to %d", key.Min, key.Max)
		switch v := e.header.Version; {
		case key.Exists(v):
			served, fix = "not on this listener", "docs/reference/compatibility.md lists the requests that gregor serves"
		case v < key.Min:
			fix = "the client is too old: update its library to one for Kafka 2.1 or later"
		default:
			fix = "the client is newer than this broker: let it ask for the versions served (ApiVersions), or use an older library"
		}
	}
	return []zap.Field{zap.String("software", cmp.Or(shortened(e.software), "not given")), zap.Stringer("request", e.header.Key),
		zap.Int16("version", e.header.Version), zap.String("served", served), zap.String("fix", fix)}
}
