//go:build synctests

package integration

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/schema"
)

// hostedRegistry is a registry whose topic no other cluster shows. Its address leads to a proxy.
type hostedRegistry struct {
	registries
	requests atomic.Int32
	// intercept may change a request, or return a status with which it is refused.
	intercept atomic.Pointer[func(*http.Request) int]

	accepted chan net.Conn
	closed   sync.Once
}

func startHostedRegistry(t *testing.T) *hostedRegistry {
	h := &hostedRegistry{registries: startRegistries(t, rig.Options{}), accepted: make(chan net.Conn)}
	h.setIntercept(func(*http.Request) int { return 0 })
	target, err := url.Parse(h.Addresses(1).Registry)
	h.Must(err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	connect := func(ctx context.Context, _, address string) (net.Conn, error) { return h.Dial(ctx, address) }
	proxy.Transport = &http.Transport{DialContext: connect, DisableKeepAlives: true}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.requests.Add(1)
		if status := (*h.intercept.Load())(r); status != 0 {
			http.Error(w, "refused", status)
			return
		}
		proxy.ServeHTTP(w, r)
	})}
	go server.Serve(h)
	t.Cleanup(func() { server.Close() })
	return h
}

func (h *hostedRegistry) setIntercept(f func(*http.Request) int) { h.intercept.Store(&f) }

func (h *hostedRegistry) Accept() (net.Conn, error) {
	if c, ok := <-h.accepted; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (h *hostedRegistry) Close() error {
	h.closed.Do(func() { close(h.accepted) })
	return nil
}

func (h *hostedRegistry) Addr() net.Addr { return &net.TCPAddr{} }

func (h *hostedRegistry) settings() dial.Registry {
	return dial.Registry{URLs: []string{"http://registry.test:8081"}, Connect: func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		h.accepted <- far
		return near, nil
	}}
}

// fill registers something of each kind.
func (h *hostedRegistry) fill() {
	h.expect(`
		POST /subjects/money/versions {"schemaType":"PROTOBUF","schema":«syntax = "proto3"; message Money {}»} → 200 …
		POST /subjects/pay%2Fment/versions {"schemaType":"PROTOBUF","schema":«syntax = "proto3"; import "m.proto"; message P { Money m = 1; }»,"references":[{"name":"m.proto","subject":"money","version":1}]} → 200 …
		POST /subjects/t-value/versions {"schema":«"string"»,"metadata":{"properties":{"owner":"ann"}},"ruleSet":{"domainRules":[{"name":"r","kind":"CONDITION","mode":"WRITE","type":"CEL","expr":"true"}]}} → 200 …
		PUT /config/t-value {"compatibility":"NONE"} → 200 …
		POST /subjects/t-value/versions {"schema":«"long"»} → 200 …
		DELETE /subjects/t-value/versions/1 → 200 1
		POST /subjects/:.eu:t-value/versions {"schema":«"int"»} → 200 …
		PUT /config/:.eu: {"compatibility":"FORWARD"} → 200 …
		PUT /config {"compatibility":"FULL"} → 200 …
		POST /subjects/gone/versions {"schema":«"bytes"»} → 200 …
		DELETE /subjects/gone → 200 [1]`)
}

// wantSameAs compares the answers of two registries.
func (h *hostedRegistry) wantSameAs(other registries) {
	h.T.Helper()
	for path := range strings.FieldsSeq("/schemas?deleted=true /contexts /config /config/:.eu: /config/t-value /config/money") {
		if want, got := h.ask(1, "GET "+path), other.ask(1, "GET "+path); got != want {
			h.T.Errorf("%s\n got %s\nwant %s", path, got, want)
		}
	}
}

func TestBackupSavesARegistryThatShowsNoTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		h, old := startHostedRegistry(t), startBackedUp(t, t.TempDir(), withTopicT())
		old.registry = h.settings()
		h.fill()
		old.run("backup", 0, `_schemas +1 +10 .*possible`)
		old.run("backup --execute", 0, `_schemas +1 +10 .*saved`)
		old.run("backup --execute", 0, `_schemas +1 +0 +0 B `)
		first := startRegistries(t, rig.Options{})
		(&backedUp{Rig: first.Rig, folder: old.folder}).run("restore --execute", 0, `_schemas .*restored`)
		h.wantSameAs(first)

		h.expect(`
			DELETE /subjects/gone?permanent=true → 200 [1]
			POST /subjects/gone/versions {"schema":«"float"»} → 200 …"id":6…`)
		old.run("backup --execute", 0, `_schemas +1 +2 `)
		h.setIntercept(func(*http.Request) int { return http.StatusUnauthorized })
		old.run("backup --execute", 1, `is missing some present schemas: .*login`)
		old.run("backup verify --deep --run 3", 0, ``)
		second := startRegistries(t, rig.Options{})
		(&backedUp{Rig: second.Rig, folder: old.folder}).run("restore --execute", 1, `_schemas .*restored.*is missing some present schemas`)
		second.expect(`
			GET /schemas/ids/5?subject=gone → 200 …bytes…
			GET /subjects/gone/versions/latest → 200 …"id":6…`)
	})
}

// followedRegistry applies the changes of a registry to a state.
type followedRegistry struct {
	*hostedRegistry
	client *schema.Registry
	state  *subjects.State
}

func followRegistry(h *hostedRegistry) followedRegistry {
	client, err := schema.Open(h.Ctx, dial.Connection{Dialer: new(conn.Dialer), Registry: h.settings()}, nil)
	h.Must(err)
	h.T.Cleanup(client.Close)
	return followedRegistry{h, client, subjects.NewState()}
}

func (f followedRegistry) want(changes int) {
	f.T.Helper()
	f.requests.Store(0)
	records, err := schema.ChangesFrom(f.Ctx, f.client, f.state)
	f.Must(err)
	if len(records) != changes {
		f.T.Fatalf("want %d changes: %s", changes, records)
	}
	for _, r := range records {
		f.Must(f.state.Apply(0, r))
	}
}

func TestRegistryChangesWithEachKindOfAPI(t *testing.T) {
	setQuery := func(r *http.Request, change func(url.Values)) int {
		query := r.URL.Query()
		change(query)
		r.URL.RawQuery = query.Encode()
		return 0
	}
	var turn atomic.Int32
	for name, c := range map[string]struct {
		intercept    func(*http.Request) int
		idleRequests int32
	}{
		"whole": {func(*http.Request) int { return 0 }, 4},
		"small pages": {func(r *http.Request) int {
			return setQuery(r, func(q url.Values) { q.Set("limit", "2") })
		}, 5},
		"no pages": {func(r *http.Request) int {
			return setQuery(r, func(q url.Values) { q.Del("offset") })
		}, 4},
		"no list of schemas": {func(r *http.Request) int {
			return map[string]int{"/schemas": http.StatusNotFound}[r.URL.Path]
		}, 6},
		"limited rate": {func(*http.Request) int {
			return map[int32]int{0: http.StatusTooManyRequests}[turn.Add(1)%3]
		}, 6},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				f := followRegistry(startHostedRegistry(t))
				f.fill()
				f.setIntercept(c.intercept)
				f.want(10)
				f.want(0)
				if n := f.requests.Load(); n > c.idleRequests {
					t.Errorf("%d requests although nothing has changed", n)
				}
				if got := fmt.Sprint(f.state.Count()); got != "4 4" || f.state.Len() != 6 {
					t.Errorf("%s live subjects and ids, and %d versions", got, f.state.Len())
				}
				f.expect(`POST /subjects/t-value/versions {"schema":«"float"»} → 200 …`)
				f.want(1)
				f.expect(`
					DELETE /config/t-value → 200 …
					DELETE /subjects/t-value/versions/2 → 200 2
					DELETE /subjects/t-value/versions/2?permanent=true → 200 2
					DELETE /subjects/gone?permanent=true → 200 [1]`)
				time.Sleep(5 * time.Minute)
				f.Ctx = t.Context()
				f.want(2)
				if f.state.Len() != 7 {
					t.Errorf("%d versions remain", f.state.Len())
				}
			})
		})
	}
}

func TestRegistryChangesKeepIDsApart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		f := followRegistry(startHostedRegistry(t))
		f.register(1, "a", 1)
		f.register(1, "b", 2)
		f.expect(`
			DELETE /subjects/b → 200 [1]
			DELETE /subjects/b?permanent=true → 200 [1]`)
		f.want(2)
		if id := f.state.HighestID(subjects.DefaultContext); id != 2 {
			t.Errorf("the highest id is %d", id)
		}
		other := followRegistry(startHostedRegistry(t))
		other.register(1, "a", "other")
		records, err := schema.ChangesFrom(f.Ctx, other.client, f.state)
		if len(records) > 0 || !strings.Contains(fmt.Sprint(err), "another schema with the id 1") {
			t.Errorf("%s, %v", records, err)
		}
	})
}
