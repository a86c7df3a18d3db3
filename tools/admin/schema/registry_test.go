package schema

import (
	"context"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

func TestAddressOfAListener(t *testing.T) {
	for listener, want := range map[string]string{":8081": "http://kafka:8081", "https://[::]:1": "https://kafka:1", "other:2": "http://other:2", "localhost:8081": ""} {
		if got, err := listenerURL(listener, "kafka"); err == nil && got.String() != want || err != nil && want != "" {
			t.Errorf("%s gives %q instead of %q", listener, got, want)
		}
	}
}

// openFake returns a client whose requests for all addresses reach handle.
func openFake(t *testing.T, settings dial.Registry, handle http.HandlerFunc) *Registry {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	settings.Connect = func(ctx context.Context, _ string) (net.Conn, error) {
		return conn.TCP(ctx, server.Listener.Addr().String())
	}
	r, err := Open(t.Context(), dial.Connection{Dialer: new(conn.Dialer), Registry: settings}, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

func TestPasswordLeavesTheMachineOnlyEncrypted(t *testing.T) {
	login := func(context.Context) (string, error) { return "secret", nil }
	for address, want := range map[string]string{"http://kafka.test:1": "[]", "http://localhost:1": "[secret]"} {
		r := openFake(t, dial.Registry{URLs: []string{address}}, func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "[%q]", r.Header.Get("Authorization"))
		})
		r.transport.ClusterLogin = login // as for the cluster's own registry
		if got, err := r.Subjects(t.Context()); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s gets %v: %v", address, got, err)
		}
	}
}

func TestBinaryDataCausesFewRequests(t *testing.T) {
	var requests atomic.Int32
	r := openFake(t, dial.Registry{URLs: []string{"http://localhost:1"}}, func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		http.Error(w, `{"error_code":40403,"message":"none"}`, http.StatusNotFound)
	})
	d := Decoder{registry: r, Timeout: time.Minute}
	for id := range int32(100 * maxMisses) {
		if got := d.Decode(t.Context(), "t", Value, schemas.AppendID(nil, id+1), nil); got.Err == nil || IsUnavailable(got.Err) {
			t.Fatal(got)
		}
	}
	if n := requests.Load(); n > 10*maxMisses {
		t.Errorf("%d requests", n)
	}
}
