package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/conn"
)

const (
	// checkClientID is the client id of the first connection. Its length, 10, is a line feed on the wire, so an HTTP
	// server refuses the request at once instead of waiting for the end of a line.
	checkClientID = "gregor-try"
	// nextAddressDelay is the time after which the next bootstrap address is tried, while earlier ones have not answered.
	nextAddressDelay = 250 * time.Millisecond
	// slowNoticeDelay is the time without an answer after which the user is told that the command still waits.
	slowNoticeDelay = 1500 * time.Millisecond
	// recheckDelay is the time after a failed connection at which the address is checked. By then the client has
	// usually asked another broker, or the command has ended with the error.
	recheckDelay = 700 * time.Millisecond
)

// connector opens the connections of a client, and explains why they fail. kgo often tries again without a word,
// so the connector also prints lasting failures.
type connector struct {
	dialer      conn.Dialer
	bootstrap   []string
	controllers bool // the addresses may be those of controllers
	silent      bool // it prints no notices

	checking sync.Map // addresses for which a recheck is pending
	told     sync.Map // addresses about which a notice was printed
}

// dialError says why a connection has failed, with the cure.
type dialError struct {
	text  string
	cause error // kgo decides by the cause whether it tries again
}

func (e dialError) Error() string { return e.text }
func (e dialError) Unwrap() error { return e.cause }

func newConnector(d *conn.Dialer, bootstrap []string, controllers bool) *connector {
	c := &connector{dialer: *d, bootstrap: bootstrap, controllers: controllers}
	c.dialer.Connect = func(ctx context.Context, address string) (net.Conn, error) {
		defer c.noticeIfSlow(address).Stop()
		return conn.TCP(ctx, address)
	}
	return c
}

func (c *connector) noticeIfSlow(address string) *time.Timer {
	return time.AfterFunc(slowNoticeDelay, func() {
		c.notice(address, c.describe(address, "there is no answer yet", "Check the address, and look for a firewall between here and the broker"))
	})
}

// notice prints one line per address.
func (c *connector) notice(address, text string) {
	if _, told := c.told.LoadOrStore(address, true); !told {
		command.Notice("still trying: %s", text)
	}
}

func (c *connector) describe(address, problem, cure string) string {
	if slices.Contains(c.bootstrap, address) {
		return fmt.Sprintf("%s: %s. %s", address, problem, cure)
	}
	return fmt.Sprintf("a broker advertises %s: %s. %s. If the address is wrong, set advertised.listeners of the broker", address, problem, cure)
}

// dial is the dialer of kgo.
func (c *connector) dial(ctx context.Context, _, address string) (net.Conn, error) {
	nc, err := c.dialer.Dial(ctx, address)
	if err == nil || ctx.Err() != nil {
		return nc, err
	}
	if !c.silent {
		c.recheck(address)
	}
	problem, cure := Explain(ctx, &c.dialer, address, err)
	return nil, dialError{c.describe(address, problem, cure), err}
}

// OnBrokerE2E implements kgo.HookBrokerE2E. A port that expects TLS or a login accepts a connection and then closes it.
func (c *connector) OnBrokerE2E(broker kgo.BrokerMetadata, _ int16, e2e kgo.BrokerE2E) {
	if err := e2e.Err(); errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		c.recheck(net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))))
	}
}

// recheck prints a notice if the address still fails after recheckDelay.
func (c *connector) recheck(address string) {
	if _, pending := c.checking.LoadOrStore(address, true); pending {
		return
	}
	time.AfterFunc(recheckDelay, func() {
		if err := c.greet(context.Background(), address); err != nil {
			problem, cure := Explain(context.Background(), &c.dialer, address, err)
			c.notice(address, c.describe(address, problem, cure))
			return // the entry stays, because one notice is enough
		}
		c.checking.Delete(address)
	})
}

// check returns nil as soon as one bootstrap address serves this client. Otherwise its error has one line with the
// causes and their cures.
func (c *connector) check(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		index int
		text  string // "" means success
	}
	results, texts := make(chan result, len(c.bootstrap)), make([]string, len(c.bootstrap))
	for started, ended := 0, 0; ended < len(c.bootstrap); {
		var next <-chan time.Time
		if i := started; i < len(c.bootstrap) {
			started, next = i+1, time.After(nextAddressDelay)
			go func() { results <- result{i, c.checkAddress(ctx, c.bootstrap[i])} }()
		}
		select {
		case r := <-results:
			if r.text == "" {
				return nil
			}
			texts[r.index], ended = r.text, ended+1
		case <-next:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if len(slices.Compact(slices.Clone(texts))) == 1 {
		return fmt.Errorf("%s: %s", strings.Join(c.bootstrap, ","), texts[0])
	}
	for i, address := range c.bootstrap {
		texts[i] = address + ": " + texts[i]
	}
	return errors.New(strings.Join(texts, "; "))
}

// checkAddress returns why an address does not serve this client, with the cure, or "" if it does.
func (c *connector) checkAddress(ctx context.Context, address string) string {
	if command.IsTerminal(os.Stderr) { // a busy broker may be as slow, and that is no matter for the log of a script
		defer c.noticeIfSlow(address).Stop()
	}
	err := c.greet(ctx, address)
	if err == nil {
		return ""
	}
	problem, cure := Explain(ctx, &c.dialer, address, err)
	return problem + ". " + cure
}

// greet sends ApiVersions, which needs no login, and then a small request that needs one.
func (c *connector) greet(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, c.dialer.Timeout)
	defer cancel()
	nc, err := c.dialer.Dial(ctx, address)
	if err != nil {
		return err
	}
	defer nc.Close()
	exchange := conn.NewExchange(nc, checkClientID)
	resp, err := exchange.Do(ctx, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return fmt.Errorf("%w%w", ErrAccepted, err)
	}
	versions := resp.(*kmsg.ApiVersionsResponse)
	var second kmsg.Request = &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}} // nil would ask for all topics
	if isController(versions) {
		if !c.controllers {
			return errControllerPort
		}
		second = &kmsg.DescribeClusterRequest{EndpointType: 2}
	}
	for _, k := range versions.ApiKeys {
		if k.ApiKey != second.Key() {
			continue
		}
		second.SetVersion(min(k.MaxVersion, second.MaxVersion()))
		if _, err := exchange.Do(ctx, second); err != nil {
			return fmt.Errorf("%w%w", ErrAccepted, err)
		}
	}
	return nil
}
