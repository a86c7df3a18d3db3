package conn

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// slowPeer returns a connection whose peer answers ApiVersions at once, and pauses before each byte of its responses to req.
func slowPeer(t *testing.T, req kmsg.Request, pause time.Duration) DialFunc {
	// The client sets the version of req while the peer runs.
	version, flexible, body := req.GetVersion(), req.IsFlexible(), req.ResponseKind().AppendTo(nil)
	return func(context.Context) (net.Conn, error) {
		ours, theirs := net.Pipe()
		t.Cleanup(func() { theirs.Close() })
		go func() {
			for {
				raw, err := readResponse(theirs)
				if err != nil {
					return
				}
				if kmsg.Key(binary.BigEndian.Uint16(raw)) == kmsg.ApiVersions {
					keys := []kmsg.ApiVersionsResponseApiKey{{ApiKey: req.Key(), MaxVersion: version}}
					theirs.Write(framed((&kmsg.ApiVersionsResponse{Version: 4, ApiKeys: keys}).AppendTo(raw[4:8])))
					continue
				}
				header := raw[4:8]
				if flexible {
					header = append(header, 0)
				}
				for _, b := range framed(append(header, body...)) {
					select {
					case <-time.After(pause):
						theirs.Write([]byte{b})
					case <-t.Context().Done():
						return
					}
				}
			}
		}()
		return ours, nil
	}
}

func framed(body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

func noDNS(context.Context) (net.Conn, error) { return nil, errors.New("no such host") }

type requester interface {
	Do(context.Context, kmsg.Request) (kmsg.Response, error)
	Close() error
}

// withBothKinds runs a test with a function that opens a Client, and with one that opens an Exchange.
func withBothKinds(t *testing.T, test func(t *testing.T, open func(*Silence, DialFunc) requester)) {
	for _, exchange := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			test(t, func(s *Silence, dial DialFunc) (r requester) {
				var err error
				if exchange {
					r, err = s.Exchange(t.Context(), dial, "")
				} else {
					r, err = s.Client(t.Context(), dial, "")
				}
				if err != nil {
					t.Fatal(err)
				}
				return r
			})
		})
	}
}

func TestSilence(t *testing.T) {
	withBothKinds(t, func(t *testing.T, open func(*Silence, DialFunc) requester) {
		fetch := &kmsg.FetchRequest{Version: 4, MaxWaitMillis: 500}
		s := NewSilence(time.Second, slowPeer(t, fetch, 0), nil)
		expect := func(what string, req kmsg.Request, pause time.Duration, want error) {
			time.Sleep(2 * spareLifetime)
			if _, err := open(s, slowPeer(t, req, pause)).Do(t.Context(), req); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", what, err, want)
			}
		}
		idle, _ := s.Client(t.Context(), slowPeer(t, fetch, 0), "")
		expect("a slow link", fetch, 1400*time.Millisecond, nil)
		expect("a request that must not be repeated", &kmsg.CreateTopicsRequest{Version: 4}, time.Minute, nil)
		expect("a marker without a fence", &kmsg.WriteTxnMarkersRequest{Version: 1}, time.Minute, nil)
		large := &kmsg.FetchRequest{Version: 4, Topics: []kmsg.FetchRequestTopic{{Partitions: make([]kmsg.FetchRequestTopicPartition, 50_000)}}}
		expect("a request that is still on its way", large, 10*time.Second, nil)
		before := idle.Err()
		expect("a slow node", fetch, 4*time.Second, ErrSilent)
		if before != nil || idle.Err() == nil {
			t.Errorf("an idle connection has the error %v, and after the silence of another one %v", before, idle.Err())
		}
		expect("its second connection", fetch, 4*time.Second, ErrSilent)
		expect("its third connection", fetch, 4*time.Second, nil)
		time.Sleep(slowPeriod)
		expect("a later silence", fetch, 1600*time.Millisecond, ErrSilent)
		if _, err := open(s, noDNS).Do(t.Context(), fetch); err != nil {
			t.Errorf("the spare connection: %v", err)
		}
	})
}

func TestSilentConnectionIsKeptWithoutABetterOne(t *testing.T) {
	withBothKinds(t, func(t *testing.T, open func(*Silence, DialFunc) requester) {
		fetch, resumed := &kmsg.FetchRequest{Version: 4}, false
		s := NewSilence(time.Second, noDNS, func() { resumed = true })
		idle, _ := s.Client(t.Context(), slowPeer(t, fetch, 0), "")
		if _, err := open(s, slowPeer(t, fetch, time.Minute)).Do(t.Context(), fetch); err != nil || idle.Err() != nil || !resumed {
			t.Errorf("the request ends with %v, and an idle connection has the error %v; resumed: %v", err, idle.Err(), resumed)
		}
	})
}

func TestTimeoutEndsAConnectionOnlyForABetterOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fetch, create := &kmsg.FetchRequest{Version: 4}, &kmsg.CreateTopicsRequest{Version: 4}
		timeOut := func(req kmsg.Request, spare DialFunc) (*Client, error) {
			c, _ := NewSilence(time.Hour, spare, nil).Client(t.Context(), slowPeer(t, req, 2*time.Second), "")
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := c.Do(ctx, req)
			synctest.Wait()
			return c, err
		}
		kept, err := timeOut(fetch, noDNS)
		if _, next := kept.Do(t.Context(), fetch); !errors.Is(err, ErrUnanswered) || !errors.Is(err, context.DeadlineExceeded) || next != nil {
			t.Errorf("without new connections, the request ends with %v and the next one with %v", err, next)
		}
		if replaced, _ := timeOut(fetch, slowPeer(t, fetch, 0)); !errors.Is(replaced.Err(), ErrSilent) {
			t.Errorf("with new connections, the old one has the error %v", replaced.Err())
		}
		if _, err := timeOut(create, noDNS); err != context.DeadlineExceeded {
			t.Errorf("a request that must not arrive late ends with %v", err)
		}
	})
}

func TestSilenceTimeout(t *testing.T) {
	withBothKinds(t, func(t *testing.T, open func(*Silence, DialFunc) requester) {
		fetch := &kmsg.FetchRequest{Version: 4}
		for pause, arrives := range map[time.Duration]bool{0: true, 900 * time.Millisecond: true, 1100 * time.Millisecond: false} {
			c := open(NewSilence(time.Hour, noDNS, nil), slowPeer(t, fetch, pause))
			ctx, cancel := WithSilenceTimeout(t.Context(), time.Second)
			derived, stop := context.WithCancel(ctx)
			_, err := c.Do(derived, fetch)
			time.Sleep(1100 * time.Millisecond)
			if (err == nil) != arrives || ctx.Err() != context.DeadlineExceeded || derived.Err() != context.DeadlineExceeded {
				t.Errorf("with pauses of %v the request ends with %v, and the contexts with %v and %v", pause, err, ctx.Err(), derived.Err())
			}
			stop()
			cancel()
			c.Close()
		}
	})
}

func TestHangingDialDoesNotHideANewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := time.Now().Add(10 * time.Second)
		d := Dialer{Timeout: time.Minute, Connect: func(ctx context.Context, _ string) (net.Conn, error) {
			if time.Now().Before(changes) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			nc, _ := net.Pipe()
			return nc, nil
		}}
		if _, err := d.Dial(t.Context(), "node:9092"); err != nil || time.Since(changes) > connectInterval {
			t.Errorf("the dial ends %v after the change with %v", time.Since(changes), err)
		}
	})
}
