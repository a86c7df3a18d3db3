package cloud_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/objects/cloud"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

// failFirst lets a handler answer the first n requests, and returns the number of all requests.
func failFirst(server *objectstest.S3, n int64, handler http.HandlerFunc) *atomic.Int64 {
	var requests atomic.Int64
	server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if requests.Add(1) <= n {
			next = handler
		}
		next.ServeHTTP(w, r)
	})
	return &requests
}

func TestOnlyRetriableErrorsAreRetried(t *testing.T) {
	server, store := startS3(t)
	for _, c := range []struct {
		status   int
		code     string
		requests int64
		fix      string
	}{
		{500, "InternalError", 8, ""}, {502, "", 8, ""}, {503, "SlowDown", 8, ""}, {504, "", 8, ""}, {429, "", 8, ""},
		{400, "RequestTimeout", 8, ""}, {400, "BadDigest", 8, ""}, {409, "OperationAborted", 8, ""},
		{400, "ExpiredToken", 2, "check the credentials from rsm.config.storage.aws.access.key.id"},
		{403, "AccessDenied", 1, "permissions"}, {403, "RequestTimeTooSkewed", 1, "clock"}, {404, "NoSuchBucket", 1, "create the bucket"},
		{404, "", 1, ""}, {501, "NotImplemented", 1, ""}, {307, "TemporaryRedirect", 1, "check the endpoint"},
	} {
		requests := failFirst(server, 100, func(w http.ResponseWriter, _ *http.Request) { objectstest.RefuseS3(w, c.status, c.code) })
		_, err := store.Size(t.Context(), "key")
		wantError(t, err, fmt.Sprint(c.status), c.code, c.fix, `"key"`, "s3://tiered")
		if requests.Load() != c.requests || errors.Is(err, objects.ErrNotFound) {
			t.Errorf("%+v: %d requests, %v", c, requests.Load(), err)
		}
	}
}

func TestBrokenConnectionsAreRetried(t *testing.T) {
	server, store := startS3(t)
	data := objectstest.Bytes(1, 100_000)
	failFirst(server, 4, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.CopyN(io.Discard, r.Body, 1000)
		panic(http.ErrAbortHandler)
	})
	must(t, put(t, store, "key", data))
	half := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100000")
		_, _ = w.Write(make([]byte, 50_000))
	}
	failFirst(server, 2, half)
	wantObject(t, store, "key", data)
	failFirst(server, 2, half)
	got := make([]byte, len(data))
	if err := store.Get(t.Context(), "key", 0, got); err != nil || !bytes.Equal(got, data) {
		t.Errorf("Get returned other bytes, or %v", err)
	}
}

// An upload that hung and never failed has stopped the copies of other brokers.
func TestEveryRequestHasADeadline(t *testing.T) {
	silent := func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}
	trickle := func(w http.ResponseWriter, r *http.Request) {
		for r.Context().Err() == nil {
			_, _ = w.Write([]byte("x"))
			w.(http.Flusher).Flush()
			time.Sleep(2 * time.Millisecond)
		}
	}
	get := func(s objects.Store) error { return s.Get(t.Context(), "key", 0, make([]byte, 1<<20)) }
	for name, c := range map[string]struct {
		handler       http.HandlerFunc
		call          func(objects.Store) error
		setting, want string
	}{
		"upload":               {silent, func(s objects.Store) error { return put(t, s, "key", make([]byte, 100_000)) }, "", "no progress for 10ms"},
		"download":             {silent, get, "", "no progress for 10ms"},
		"slow body":            {trickle, get, "", "no progress for 10ms"},
		"limit of an attempt":  {silent, get, "storage.s3.api.call.attempt.timeout", "deadline exceeded"},
		"limit of all of them": {silent, get, "storage.s3.api.call.timeout", "deadline exceeded"},
	} {
		t.Run(name, func(t *testing.T) {
			server, _ := startS3(t)
			failFirst(server, 100, c.handler)
			o := server.Options()
			if o.Timeout = 10 * time.Millisecond; c.setting != "" {
				o.Timeout, o.Plugin[c.setting] = time.Hour, "10"
			}
			// On a busy machine the time may also run out while the client connects.
			if err := c.call(open(t, o)); err == nil || !strings.Contains(err.Error(), "i/o timeout") {
				wantError(t, err, c.want)
			}
		})
	}
}

func TestCancelledUploadIsAborted(t *testing.T) {
	server, store := startS3(t)
	cloud.SetParts(store, 10, 100)
	ctx, cancel := context.WithCancel(t.Context())
	server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.URL.Query().Get("partNumber") == "2" {
			cancel()
		}
		next.ServeHTTP(w, r)
	})
	if err := store.Put(ctx, "key", bytes.NewReader(make([]byte, 200)), 200); !errors.Is(err, context.Canceled) {
		t.Errorf("Put = %v", err)
	}
	if server.Uploads() != 0 || len(server.Objects.Keys()) != 0 {
		t.Errorf("%d uploads and the objects %q remain", server.Uploads(), server.Objects.Keys())
	}
}

func TestServersThatMistreatRanges(t *testing.T) {
	server, store := startS3(t)
	data := objectstest.Bytes(1, 10_000)
	must(t, put(t, store, "key", data))
	fromTen := func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		r.Header.Set("Range", "bytes=10-")
		next.ServeHTTP(w, r)
	}
	for name, handler := range map[string]objectstest.Interceptor{
		"ignored": func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			r.Header.Del("Range")
			next.ServeHTTP(w, r)
		},
		"ignored, without a length": func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { _, _ = w.Write(data) },
		"widened":                   fromTen,
	} {
		server.Intercept(handler)
		got := make([]byte, 100)
		if err := store.Get(t.Context(), "key", 5000, got); err != nil || !bytes.Equal(got, data[5000:5100]) {
			t.Errorf("%s: Get returned other bytes, or %v", name, err)
		}
		if size, err := store.Size(t.Context(), "key"); size != 10_000 || err != nil {
			t.Errorf("%s: Size = %d, %v", name, size, err)
		}
	}
	server.Intercept(fromTen)
	wantError(t, store.Get(t.Context(), "key", 5, make([]byte, 100)), "from position 10 instead of 5")
}

const (
	s3Keys     = "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=hush-secret AWS_SESSION_TOKEN=hush-session"
	googleKeys = `gcs.credentials.json={"access_token":"hush-token"}`
	azureKeys  = "azure.sas.token=?sv=2021&sig=hush%2Bsig%3D"
)

// everyService returns a store of each service at an endpoint.
func everyService(t *testing.T, endpoint string) []objects.Store {
	return []objects.Store{
		open(t, options(t, "s3://b?endpoint="+endpoint, strings.Fields(s3Keys)...)),
		open(t, options(t, "gs://b?endpoint="+endpoint, googleKeys)),
		open(t, options(t, "azure://a/b?endpoint="+endpoint, azureKeys)),
	}
}

func TestAnotherWebServerIsNotTakenForAStore(t *testing.T) {
	for _, status := range []int{200, 404} {
		for _, store := range everyService(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, "<html><body>Welcome</body></html>")
		})) {
			_, listed := list(t, store, "")
			_, size := store.Size(t.Context(), "key")
			if stored := put(t, store, "key", []byte("x")); stored == nil || listed == nil || errors.Is(size, objects.ErrNotFound) {
				t.Errorf("%s with the status %d: Put = %v, List = %v, Size = %v", store, status, stored, listed, size)
			}
		}
	}
}

func TestErrorsHaveNoSecrets(t *testing.T) {
	echo := func(r *http.Request) string {
		return strings.ReplaceAll(fmt.Sprint("echo ", r.URL, r.URL.Query(), r.Header), "&", " ")
	}
	for _, handler := range []http.HandlerFunc{
		func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusForbidden)
			if strings.HasPrefix(r.URL.Path, "/storage") {
				fmt.Fprint(w, echo(r))
			} else {
				fmt.Fprintf(w, "<Error><Message>%s\nline</Message></Error>", echo(r))
			}
		},
		func(w http.ResponseWriter, r *http.Request) {
			connection, _, _ := w.(http.Hijacker).Hijack()
			defer connection.Close()
			fmt.Fprint(connection, "HTTP/1.1 200 OK\r\n", strings.ReplaceAll(echo(r), ":", " "), "\r\n\r\n")
		},
	} {
		for _, store := range everyService(t, serve(t, handler)) {
			_, err := store.Size(t.Context(), "key")
			wantError(t, err, `"key"`)
			wantError(t, errors.New(store.String()))
		}
	}
}

func TestTrustInCertificates(t *testing.T) {
	plain, _ := startS3(t)
	server := httptest.NewUnstartedServer(plain)
	server.Config.ErrorLog = quiet
	server.StartTLS()
	defer server.Close()
	with := func(setting string) objects.Store {
		return open(t, options(t, "s3://tiered?endpoint="+server.URL, "AWS_ACCESS_KEY_ID="+objectstest.AccessKeyID, "AWS_SECRET_ACCESS_KEY=x", setting))
	}
	wantError(t, put(t, with("AWS_CA_BUNDLE="), "key", nil), "certificate")
	must(t, put(t, with("AWS_CA_BUNDLE="+file(t, toPEM("CERTIFICATE", server.Certificate().Raw))), "key", nil))
	must(t, put(t, with("aws.certificate.check.enabled=false"), "key", nil))
}

func TestEveryServiceRetriesAndGivesUp(t *testing.T) {
	for want, handler := range map[string]http.HandlerFunc{
		"503": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"EOF": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		var requests atomic.Int64
		for _, store := range everyService(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if requests.Add(1); r.UserAgent() != "gregor" || r.Header.Get("X-Goog-Api-Client") != "" {
				t.Errorf("the request has telemetry: %v", r.Header)
			}
			handler(w, r)
		})) {
			_, listed := list(t, store, "")
			for _, err := range []error{listed, put(t, store, "key", []byte("x")), store.Delete(t.Context(), "key"), store.Get(t.Context(), "key", 0, make([]byte, 1))} {
				wantError(t, err, want)
			}
			if n := requests.Swap(0); n != 4*8 {
				t.Errorf("%s, %s: four calls made %d requests", store, want, n)
			}
		}
	}
}

func TestDownloadThatAlwaysBreaksEnds(t *testing.T) {
	for _, store := range everyService(t, serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "10") })) {
		wantError(t, store.Get(t.Context(), "key", 0, make([]byte, 10)), "unexpected EOF")
	}
}

func TestCallThatEndsBetweenAttemptsNamesTheFailure(t *testing.T) {
	server, store := startS3(t)
	ctx, cancel := context.WithCancel(t.Context())
	var failed atomic.Bool
	failFirst(server, 100, func(w http.ResponseWriter, r *http.Request) {
		if failed.Swap(true) {
			cancel()
			<-r.Context().Done()
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	wantError(t, store.Delete(ctx, "key"), "canceled after", "503")
}

func TestHTTPSToAServerWithoutTLS(t *testing.T) {
	for _, store := range everyService(t, strings.Replace(script(t, nil), "http", "https", 1)) {
		wantError(t, put(t, store, "key", nil), "does not use TLS")
	}
}
