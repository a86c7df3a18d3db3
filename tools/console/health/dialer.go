package health

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/admin/dial"
)

// Connection returns the way to the cluster that m.Client uses. Its Metadata responses lack the silent brokers, so a
// list that asks all brokers must add State.Incomplete to its errors. It is not for commands that change the cluster.
func (m *Monitor) Connection() dial.Connection {
	d := *m.connection.AvoidingHungBrokers().Dialer
	connect, security := d.Connect, *cmp.Or(d.Security, new(conn.Security))
	d.Connect = func(ctx context.Context, address string) (net.Conn, error) {
		if m.State().avoids(address) {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ErrSilent} // kgo then asks another broker, if the request allows that
		}
		nc, err := connect(ctx, address)
		if err != nil {
			return nil, err
		}
		return m.register(&brokerConn{nc, m, address}), nil
	}
	logIn := security.Login
	security.Login = func(ctx context.Context, nc net.Conn, host string) (_ net.Conn, err error) {
		if logIn != nil {
			if nc, err = logIn(ctx, nc, host); err != nil {
				return nil, err
			}
		}
		return m.register(&requestConn{Conn: nc, monitor: m}), nil
	}
	d.Security = &security
	return dial.Connection{Brokers: m.State().Seeds, Dialer: &d}
}

// abortable is a connection that is closed when a check finds that it will get no answer.
type abortable interface {
	net.Conn
	isBlocked(*State) bool
}

func (m *Monitor) register(c abortable) net.Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open[c] = true
	return c
}

func (m *Monitor) unregister(c abortable) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.open, c)
}

func (m *Monitor) abortBlocked(s *State) {
	m.mu.Lock()
	open := slices.Collect(maps.Keys(m.open))
	m.mu.Unlock()
	for _, c := range open {
		if c.isBlocked(s) {
			c.Close()
		}
	}
}

// brokerConn is a connection below TLS and the login.
type brokerConn struct {
	net.Conn
	monitor *Monitor
	address string
}

func (c *brokerConn) isBlocked(s *State) bool { return s.avoids(c.address) }

func (c *brokerConn) Close() error {
	c.monitor.unregister(c)
	return c.Conn.Close()
}
