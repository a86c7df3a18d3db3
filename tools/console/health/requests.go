package health

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/frame"
)

const (
	requestHeaderBytes  = 12 // size, key, version, correlation id
	responseHeaderBytes = 8  // size, correlation id
	// maxMetadataBytes limits the responses that are changed. A larger one is left to the client's own limit.
	maxMetadataBytes = 16 << 20
)

// request is a request that waits for its response.
type request struct {
	key     kmsg.Key
	version int16
}

// needsController knows the forwarded requests that pages and previews send.
func (r request) needsController() bool {
	return slices.Contains([]kmsg.Key{kmsg.ListPartitionReassignments, kmsg.DescribeQuorum, kmsg.CreateTopics, kmsg.CreatePartitions, kmsg.IncrementalAlterConfigs}, r.key)
}

// requestConn is a connection above TLS and the login. It refuses requests for a missing controller, and removes silent
// brokers from Metadata responses. kgo has no other way to exclude a broker: it picks among all, and gives up after four.
//
// Each request must get a response, and no Write may split a request's header.
type requestConn struct {
	net.Conn
	monitor   *Monitor
	unwritten int              // bytes of the present request
	response  io.LimitedReader // the rest of the present response

	mu      sync.Mutex
	waiting []request // oldest first
}

func (c *requestConn) isBlocked(s *State) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return s.NoController && slices.ContainsFunc(c.waiting, request.needsController)
}

func (c *requestConn) Close() error {
	c.monitor.unregister(c)
	return c.Conn.Close()
}

func (c *requestConn) Write(b []byte) (int, error) {
	for c.unwritten+requestHeaderBytes <= len(b) {
		header := kbin.Reader{Src: b[c.unwritten:]}
		size, r := header.Int32(), request{kmsg.Key(header.Int16()), header.Int16()}
		if r.needsController() && c.monitor.State().NoController {
			return 0, ErrNoController
		}
		c.unwritten += 4 + int(size)
		c.mu.Lock()
		c.waiting = append(c.waiting, r)
		c.mu.Unlock()
	}
	c.unwritten = max(c.unwritten-len(b), 0)
	return c.Conn.Write(b)
}

func (c *requestConn) Read(b []byte) (int, error) {
	if c.response.N <= 0 {
		if err := c.beginResponse(); err != nil {
			return 0, err
		}
	}
	return c.response.Read(b)
}

func (c *requestConn) beginResponse() error {
	start := make([]byte, responseHeaderBytes)
	if _, err := io.ReadFull(c.Conn, start); err != nil {
		return err
	}
	var r request
	c.mu.Lock()
	if len(c.waiting) > 0 {
		r, c.waiting = c.waiting[0], c.waiting[1:]
	}
	c.mu.Unlock()
	size := max(4+int64(binary.BigEndian.Uint32(start)), responseHeaderBytes)
	if s := c.monitor.State(); r.key == kmsg.Metadata && len(s.Silent) > 0 && size <= maxMetadataBytes {
		start = append(start, make([]byte, size-responseHeaderBytes)...)
		if _, err := io.ReadFull(c.Conn, start[responseHeaderBytes:]); err != nil {
			return err
		}
		start = withoutSilent(s, start, r.version)
		size = int64(len(start))
	}
	c.response = io.LimitedReader{R: io.MultiReader(bytes.NewReader(start), c.Conn), N: size}
	return nil
}

// withoutSilent changes a Metadata response with its size and header. It leaves a damaged one to the client.
func withoutSilent(s *State, whole []byte, version int16) []byte {
	resp, err := frame.DecodeResponse(&kmsg.MetadataRequest{Version: version}, whole[4:])
	if err != nil {
		return whole
	}
	m := resp.(*kmsg.MetadataResponse)
	if m.Brokers = slices.DeleteFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return s.avoids(addressOf(b)) }); len(m.Brokers) == 0 {
		return whole
	}
	if s.IsSilent(m.ControllerID) { // it is any broker, which forwards to the controller
		m.ControllerID = m.Brokers[0].NodeID
	}
	out := slices.Clone(whole[:responseHeaderBytes])
	if m.IsFlexible() {
		out = append(out, 0) // the header has no tagged fields
	}
	out = m.AppendTo(out)
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	return out
}
