package runcmd

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// relay connects each real port to the same address in the cluster's network in memory. It ends with the process.
type relay struct {
	ctx       context.Context
	sockets   *faultnet.Network    // holds the ports, also those of a node that is down
	listeners map[int]net.Listener // by node; only the session's goroutine uses them
	// losesAnswer is set until the next write that expects an answer.
	losesAnswer atomic.Bool
}

// copier forwards both directions of a connection, until one of them ends.
type copier func(client, node net.Conn)

func newRelay(ctx context.Context) *relay {
	return &relay{ctx: ctx, sockets: faultnet.New(), listeners: map[int]net.Listener{}}
}

func (r *relay) reserve(node int, address string) (string, error) {
	return r.sockets.Reserve(node, address, true)
}

// open does nothing for an unknown node.
func (r *relay) open(c *cluster.Cluster, node int) error {
	address := c.Addresses(node).Client
	if address == "" {
		return nil
	}
	forward := r.copyFrames
	if c.CAFile() != "" {
		forward = copyBytes
	}
	listener, err := r.listen(node, address)
	if err != nil {
		return fmt.Errorf("node %d cannot listen on %s: %w", node, address, err)
	}
	r.listeners[node] = listener
	go acceptAll(listener, func(client net.Conn) { connect(r.ctx, c, client, address, forward) })
	return nil
}

// connect forwards a client to an address of the cluster, until the connection or the context ends.
func connect(ctx context.Context, c *cluster.Cluster, client net.Conn, address string, forward copier) {
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	if inner, err := c.Dial(ctx, address); err == nil {
		defer inner.Close()
		forward(client, inner)
	}
}

func (r *relay) listen(node int, address string) (net.Listener, error) {
	port, err := r.sockets.NewHost(node).Reserve(address, false)
	if err != nil {
		return nil, err
	}
	return port.Listen(0)
}

// shut makes a node's port refuse new connections, as that of a dead process does.
func (r *relay) shut(node int) {
	if listener := r.listeners[node]; listener != nil {
		listener.Close()
	}
	delete(r.listeners, node)
}

func acceptAll(listener net.Listener, serve func(net.Conn)) {
	for {
		switch client, err := listener.Accept(); {
		case err == nil:
			go serve(client)
		case errors.Is(err, net.ErrClosed):
			return
		default: // as without free file descriptors
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func copyBytes(client, node net.Conn) {
	go func() {
		defer node.Close()
		_, _ = io.Copy(node, client) // each side sees an error as the end of its connection
	}()
	_, _ = io.Copy(client, node)
}

func (r *relay) copyFrames(client, node net.Conn) {
	var lostID atomic.Pointer[int32]
	go func() {
		defer node.Close()
		copyFramesWhile(node, client, func(request []byte) bool {
			if r.losesAnswer.Load() && lostID.Load() == nil {
				if id, ok := acknowledgedWrite(request); ok && r.losesAnswer.Swap(false) {
					lostID.Store(&id)
				}
			}
			return true
		})
	}()
	copyFramesWhile(client, node, func(answer []byte) bool {
		id := lostID.Load()
		return id == nil || len(answer) < 4 || int32(binary.BigEndian.Uint32(answer)) != *id
	})
}

func copyFramesWhile(to io.Writer, from io.Reader, passes func(payload []byte) bool) {
	for in := bufio.NewReader(from); ; {
		raw, err := frame.ReadWhole(in)
		if err != nil || !passes(raw[4:]) {
			return
		}
		if _, err := to.Write(raw); err != nil {
			return
		}
	}
}

// acknowledgedWrite returns the correlation id of a Produce request that expects an answer.
func acknowledgedWrite(payload []byte) (correlationID int32, ok bool) {
	header, body, err := frame.ParseHeader(payload)
	if err != nil || kmsg.Key(header.Key) != kmsg.Produce {
		return 0, false
	}
	decoded, err := frame.DecodeRequest(header, body)
	write, ok := decoded.(*kmsg.ProduceRequest)
	return header.CorrelationID, err == nil && ok && write.Acks != 0
}
