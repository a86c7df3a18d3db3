package faultnet

import (
	"errors"
	"io"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/internal/neterr"
)

func TestWhenBytesInMemoryArrive(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*Network)
		want  time.Duration
	}{
		"no fault":            {func(*Network) {}, 0},
		"latency":             {func(n *Network) { n.SetLink(Link{Latency: time.Second}, 2, 1) }, time.Second},
		"rate":                {func(n *Network) { n.SetLink(Link{BytesPerSecond: window}, 1, 2) }, time.Second},
		"stall":               {func(n *Network) { n.Stall(time.Hour, 1, 2) }, time.Hour},
		"cut":                 {func(n *Network) { n.CutOneWay(1, 2); time.AfterFunc(time.Minute, n.Heal) }, time.Minute},
		"cut of the way back": {func(n *Network) { n.CutOneWay(2, 1) }, 0},
		"end of a low rate": {func(n *Network) {
			n.SetLink(Link{BytesPerSecond: 1}, 1, 2)
			time.AfterFunc(time.Minute, func() { n.SetLink(Link{}, 1, 2) })
		}, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, began := newPairOn(t, NewInMemory(), false), time.Now()
				c.fault(p.net)
				_, err := p.opened.Write(make([]byte, window))
				must(t, errors.Join(err, p.opened.Close()))
				if got, err := io.ReadAll(p.accepted); len(got) != window || err != nil || time.Since(began) != c.want {
					t.Errorf("read %d bytes after %v, want all after %v: %v", len(got), time.Since(began), c.want, err)
				}
			})
		})
	}
}

func TestClosedHostInMemoryRefusesAndResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPairOn(t, NewInMemory(), false)
		wantSilence(t, p.opened)
		p.two.Close()
		if _, err := p.one.Dial(t.Context(), p.address); !neterr.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a dial gives %v", err)
		}
		if _, err := p.opened.Write([]byte{0}); !neterr.Is(err, syscall.EPIPE) {
			t.Errorf("a write gives %v", err)
		}
	})
}
