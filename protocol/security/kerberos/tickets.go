package kerberos

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// ticket is a ticket with the data that its owner needs to use it.
type ticket struct {
	client    name
	encrypted messages.Ticket
	key       types.EncryptionKey // the session key
	end       time.Time
}

// retryAfter is the least time between two requests to the KDC for a host without a valid ticket. Nodes connect again
// much more often.
const retryAfter = time.Second

// Tickets holds the tickets of a client, one for each host. A login with a valid ticket never waits for the KDC.
type Tickets struct {
	fetch        func(host string) (*ticket, error)
	replaceAfter time.Duration

	mu     sync.Mutex
	byHost map[string]*hostTicket
}

type hostTicket struct {
	ticket   *ticket       // nil until a request has succeeded
	err      error         // of the last request
	fetched  time.Time     // when the last request ended
	fetching chan struct{} // closed when the present request ends; nil if there is none
}

// NewTickets returns the tickets of a client for the principals <service>/<host>. If a login uses a ticket that is older
// than replaceAfter, a new one is requested in the background. So logins recover soon after a service has changed its key.
func NewTickets(c *Config, who Credentials, service string, replaceAfter time.Duration) *Tickets {
	k := &kdcClient{config: c, who: who, service: service}
	return &Tickets{fetch: k.ticketFor, replaceAfter: replaceAfter, byHost: map[string]*hostTicket{}}
}

// Start begins a login to a host. Without a valid ticket, it waits for the KDC until ctx ends.
func (t *Tickets) Start(ctx context.Context, host string) (sasl.Client, error) {
	for {
		found, fetching, err := t.find(host)
		if found != nil {
			return newClient(found)
		}
		if fetching == nil {
			return nil, err
		}
		select {
		case <-fetching:
		case <-ctx.Done():
			return nil, fmt.Errorf("the KDC has not sent a ticket for %s in time: check its addresses in krb5.conf", host)
		}
	}
}

// find returns a valid ticket, or else the request to wait for, or else the error of the last request.
func (t *Tickets) find(host string) (*ticket, <-chan struct{}, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.byHost[host]
	if h == nil {
		h = &hostTicket{}
		t.byHost[host] = h
	}
	age := time.Since(h.fetched)
	// The server allows for different clocks, so a ticket that has just arrived is always worth an attempt.
	usable := h.ticket != nil && (time.Now().Before(h.ticket.end) || h.err == nil && age < retryAfter)
	if due := age >= retryAfter && (!usable || age >= t.replaceAfter); due && h.fetching == nil {
		h.fetching = make(chan struct{})
		go t.replace(host, h)
	}
	if usable {
		return h.ticket, nil, nil
	}
	return nil, h.fetching, h.err
}

func (t *Tickets) replace(host string, h *hostTicket) {
	next, err := t.fetch(host)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		h.ticket = next
	}
	close(h.fetching)
	h.err, h.fetched, h.fetching = err, time.Now(), nil
}
