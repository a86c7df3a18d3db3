package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/protocol/configs"
)

// ownAddressTimeout limits the connection of a new node to itself.
const ownAddressTimeout = 5 * time.Second

var errOtherProcess = errors.New("another process answers there")

// checkOwnAddress fails if the address at which other nodes look for this node leads elsewhere. A node's files were
// then usually copied to the wrong machine, where they would take the id of another node, or found a second quorum.
func checkOwnAddress(ctx context.Context, o Options) error {
	cfg := o.Config
	name, listeners, advertised := cfg.InterBroker, cfg.Listeners, cfg.Advertised
	if cfg.Controller {
		name, listeners, advertised = cfg.ControllerNames[0], cfg.ControllerListeners, cfg.ControllerAdvertised
	}
	hasName := func(e configs.Endpoint) bool { return e.Name == name }
	bound, public := slices.IndexFunc(listeners, hasName), slices.IndexFunc(advertised, hasName)
	if bound < 0 || public < 0 || listeners[bound].Port == 0 {
		return nil
	}
	port, err := o.Reserve(addr(listeners[bound]), false)
	if err != nil {
		return portError(listeners[bound], err)
	}
	ln, err := port.Listen(16)
	if err != nil {
		return portError(listeners[bound], err)
	}
	address := advertised[public].DialAddress()
	err = connectToSelf(ctx, o, ln, address)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, errOtherProcess), neterr.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("these are the files of the node at %s, but that address does not lead to this process (%w): "+
			"use the files of this machine, or correct advertised.listeners; if a NAT or a proxy is the cause, run gregor format first", address, err)
	case err != nil: // behind a NAT, many machines cannot reach their own public address
		o.Log.Warn("This new node cannot connect to its own advertised address: "+
			"check that this configuration belongs to this machine",
			zap.String("address", address), zap.Error(err))
	}
	return nil
}

// connectToSelf sends a random token to an address, and returns nil if it arrives at the listener. It closes the listener.
func connectToSelf(ctx context.Context, o Options, ln net.Listener, address string) error {
	var readers sync.WaitGroup
	defer readers.Wait()
	defer ln.Close()
	ctx, cancel := context.WithTimeout(ctx, ownAddressTimeout)
	defer cancel()
	token := rand.Text()
	var arrived atomic.Bool
	receive := func(nc net.Conn) {
		defer nc.Close()
		context.AfterFunc(ctx, func() { nc.Close() })
		got, _ := io.ReadAll(io.LimitReader(nc, int64(len(token)))) // other nodes may connect meanwhile
		if string(got) == token {
			arrived.Store(true)
		}
	}
	readers.Go(func() {
		for nc, err := ln.Accept(); err == nil; nc, err = ln.Accept() {
			readers.Go(func() { receive(nc) })
		}
	})
	nc, err := o.Dial(ctx, address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { nc.Close() })
	if _, err := io.WriteString(nc, token); err == nil {
		_, _ = nc.Read(make([]byte, 1)) // returns when the receiver has read the token and closed the connection
	}
	switch {
	case arrived.Load():
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return errOtherProcess
}
