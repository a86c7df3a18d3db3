package node

import (
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// port is a listener whose address is reserved. It accepts connections after the call of open.
type port struct {
	configs.Endpoint
	reservation conn.Port
}

// reserveFunc is Options.Reserve.
type reserveFunc = func(address string, oneFamily bool) (conn.Port, error)

// warningOfOtherServers returns a reserveFunc that logs if a port of localhost is in use on one of its two addresses.
func warningOfOtherServers(reserve reserveFunc, log *zap.Logger) reserveFunc {
	return func(address string, oneFamily bool) (conn.Port, error) {
		p, err := reserve(address, oneFamily)
		if err == nil && p.OtherServer() != "" {
			log.Warn("Clients of localhost may not reach this node, because another program listens on " + p.OtherServer() +
				": stop it, or choose another port")
		}
		return p, err
	}
}

// ports are all listeners of the node.
type ports struct {
	broker, controller []port
	http               conn.Port // nil without gregor.http.listener, and after it was opened
}

// reservePorts reserves the addresses of all listeners. If a listener is configured with port 0, the
// system chooses a port. reservePorts then sets this port in the listener and in the advertised
// listener.
func reservePorts(cfg *config.Node, reserve reserveFunc) (*ports, error) {
	p := &ports{}
	all := slices.Concat(cfg.ControllerListeners, cfg.Listeners)
	var err error
	if p.controller, err = reserveAll(reserve, cfg.ControllerListeners, cfg.ControllerAdvertised, all...); err == nil {
		p.broker, err = reserveAll(reserve, cfg.Listeners, cfg.Advertised, all...)
	}
	if address := cfg.Values.String(prop.GregorHTTPListener); err == nil && address != "" {
		if p.http, err = reserve(address, false); err != nil {
			p.http, err = nil, listenError(address, prop.GregorHTTPListener.Name(), err)
		}
	}
	if err != nil {
		p.release()
		return nil, err
	}
	return p, nil
}

// reserveAll reserves the addresses of listeners. One of the node's other listeners may have the same port, if
// one of the two has an IPv4 address and the other an IPv6 address.
func reserveAll(reserve reserveFunc, listeners, advertised []configs.Endpoint, others ...configs.Endpoint) ([]port, error) {
	var out []port
	for _, e := range listeners {
		shared := slices.ContainsFunc(others, func(o configs.Endpoint) bool { return e.Port != 0 && o.Port == e.Port && o.Name != e.Name })
		r, err := reserve(addr(e), shared)
		if err != nil {
			return out, portError(e, err)
		}
		for i := range advertised {
			if advertised[i].Name == e.Name && advertised[i].Port == 0 {
				advertised[i].Port = r.Addr().Port
			}
		}
		e.Port = r.Addr().Port
		out = append(out, port{e, r})
	}
	return out, nil
}

func addr(e configs.Endpoint) string { return net.JoinHostPort(e.Host, strconv.Itoa(e.Port)) }

func portError(e configs.Endpoint, err error) error {
	return listenError(e.String(), "listeners", err)
}

// listenError returns an error with the reason why an address cannot be used, and a remedy. The
// argument key is the property that contains the address.
func listenError(address, key string, err error) error {
	var unknown *net.DNSError
	var useless *net.AddrError
	switch {
	case neterr.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("cannot listen on %s: the port is in use: stop the process that uses it, or change %s", address, key)
	case neterr.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("cannot listen on %s: this machine does not have the address: correct the host in %s", address, key)
	case errors.As(err, &unknown) || errors.As(err, &useless):
		return fmt.Errorf("cannot listen on %s: %w: correct the host in %s", address, err, key)
	case neterr.Is(err, syscall.EACCES) && runtime.GOOS == "windows": // as for the ranges of Hyper-V
		return fmt.Errorf("cannot listen on %s: Windows or another program has reserved the port: change %s", address, key)
	case neterr.Is(err, syscall.EACCES):
		return fmt.Errorf("cannot listen on %s: not permitted: choose a port above 1023 in %s, or run with the permission to bind it", address, key)
	default:
		return fmt.Errorf("cannot listen on %s: %w", address, err)
	}
}

// release releases the addresses that were not opened.
func (p *ports) release() {
	if p.http != nil {
		p.http.Close()
	}
	for _, list := range [][]port{p.broker, p.controller} {
		for i := range list {
			list[i].release()
		}
	}
}

func (p *port) release() {
	if r := p.reservation; r != nil {
		p.reservation = nil
		r.Close()
	}
}

// open starts to listen. The argument backlog is the value of socket.listen.backlog.size.
func (p *port) open(backlog int32) (net.Listener, error) {
	r := p.reservation
	p.reservation = nil
	l, err := r.Listen(int(backlog))
	if err != nil {
		return nil, portError(p.Endpoint, err)
	}
	return l, nil
}

// logAddresses logs the addresses of the listeners and the advertised addresses.
func (p *ports) logAddresses(cfg *config.Node, log *zap.Logger) {
	for i := range p.broker {
		p.broker[i].logAddress(cfg, log)
	}
	for _, c := range p.controller {
		log.Info("Controller listener", zap.String("name", c.Name), zap.String("bound", addr(c.Endpoint)), zap.String("protocol", c.Protocol))
	}
}

// logAddress logs the address and the advertised address of a broker's listener.
func (p *port) logAddress(cfg *config.Node, log *zap.Logger) {
	out := ""
	for _, a := range cfg.Advertised {
		if a.Name == p.Name {
			out = a.DialAddress()
			if host := a.HostOrLocalhost(); (host == "localhost" || host == "127.0.0.1") && (p.Host == "" || p.Host == "0.0.0.0" || p.Host == "::") {
				log.Warn("Clients on other machines cannot connect, because the listener is advertised as "+host+"; set advertised.listeners",
					zap.String("listener", p.Name))
			}
		}
	}
	log.Info("Listener", zap.String("name", p.Name), zap.String("bound", addr(p.Endpoint)), zap.String("advertised", out), zap.String("protocol", p.Protocol))
}
