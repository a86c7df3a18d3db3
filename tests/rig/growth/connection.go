package growth

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
)

// connection has no goroutines and repeats nothing, so that a request costs the same each time.
type connection struct {
	net.Conn
	buf []byte
}

// The brokers answer the heartbeats of franz-go at once, and recognise it by this client id.
var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("kgo"))

func (c *connection) write(req kmsg.Request) error {
	c.buf = formatter.AppendRequest(c.buf[:0], req, 0)
	_, err := c.Write(c.buf)
	return err
}

// read returns the response to req, and its first error code as an error.
func read[R kmsg.Response](c *connection, req kmsg.Request) (R, error) {
	resp := req.ResponseKind().(R)
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return resp, err
	}
	n := int(binary.BigEndian.Uint32(size[:]))
	if cap(c.buf) < n {
		c.buf = make([]byte, n)
	}
	if _, err := io.ReadFull(c, c.buf[:n]); err != nil {
		return resp, err
	}
	header := 4
	if req.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		header++ // no tagged fields
	}
	if err := resp.ReadFrom(c.buf[header:n]); err != nil {
		return resp, err
	}
	if err := firstError(reflect.ValueOf(resp).Elem()); err != nil {
		return resp, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
	}
	return resp, nil
}

// ask sends a request. The byte slices of the response are valid until the next request.
func ask[R kmsg.Response](c *connection, req kmsg.Request) (resp R, err error) {
	if err := c.write(req); err != nil {
		return resp, err
	}
	return read[R](c, req)
}

// send is ask for a caller that needs only the error.
func (c *connection) send(req kmsg.Request) error {
	_, err := ask[kmsg.Response](c, req)
	return err
}

// firstError searches a response for an error code, because a rejected request is cheap at every size.
func firstError(v reflect.Value) (err error) {
	switch {
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := 0; i < v.Len() && err == nil; i++ {
			err = firstError(v.Index(i))
		}
	case v.Kind() == reflect.Struct:
		for i := 0; i < v.NumField() && err == nil; i++ {
			if f := v.Field(i); f.Kind() == reflect.Int16 && strings.HasSuffix(v.Type().Field(i).Name, "ErrorCode") {
				err = kerr.ErrorForCode(int16(f.Int()))
			} else {
				err = firstError(f)
			}
		}
	}
	return err
}

// errNotYet means that a step must be repeated.
var errNotYet = errors.New("the expected state is not reached")

// retry repeats a step after the errors that a client would retry, until ctx ends.
func retry(ctx context.Context, step func() error) error {
	for pause := 100 * time.Microsecond; ; pause = min(2*pause, 100*time.Millisecond) {
		err := step()
		temporary := kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions) || errors.Is(err, errNotYet)
		if !temporary || !sleep.For(ctx, pause) {
			return err
		}
	}
}
