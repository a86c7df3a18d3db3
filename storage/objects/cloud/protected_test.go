package cloud_test

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/objects/cloud"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

func openWriteOnce(t *testing.T, o objects.Options) objects.Store {
	o.WriteOnce = true
	return open(t, o)
}

func TestS3PolicyThatRequiresConditionalWrites(t *testing.T) {
	for _, size := range []int{0, 10, 250} { // the last has three parts
		server, _ := startS3(t)
		store, data := openWriteOnce(t, server.Options()), bytes.Repeat([]byte("x"), size)
		cloud.SetParts(store, 100, 10)
		var losesResponse atomic.Bool
		server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if r.Header.Get("If-None-Match") != "" && losesResponse.Swap(false) {
				server.RequireCondition(httptest.NewRecorder(), r, next)
				panic(http.ErrAbortHandler)
			}
			server.RequireCondition(w, r, next)
		})
		for _, key := range []string{"lost first", "answered", "lost later"} {
			losesResponse.Store(key != "answered")
			must(t, put(t, store, key, data))
			wantError(t, put(t, store, key, bytes.Repeat([]byte("y"), max(size, 1))), "PreconditionFailed")
			wantObject(t, store, key, data)
		}
		if n := server.Uploads(); n != 0 {
			t.Errorf("%d uploads are unfinished, want none", n)
		}
	}
}

func TestS3ServerWithoutConditionalWrites(t *testing.T) {
	server, _ := startS3(t)
	store := openWriteOnce(t, server.Options())
	server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		switch {
		case r.Header.Get("If-None-Match") != "":
			objectstest.RefuseS3(w, http.StatusNotImplemented, "NotImplemented")
		case r.URL.Path == "/tiered/forbidden":
			objectstest.RefuseS3(w, http.StatusForbidden, "AccessDenied")
		default:
			next.ServeHTTP(w, r)
		}
	})
	wantError(t, put(t, store, "forbidden", []byte("data")), "AccessDenied")
	must(t, put(t, store, "key", []byte("data")))
	wantProtected(t, store.Delete(t.Context(), "forbidden"), "AccessDenied")
}

func TestS3UploadsHaveTheHeadersOfObjectLock(t *testing.T) {
	for _, withCRC := range []string{"true", "false"} {
		server, _ := startS3(t)
		secure := httptest.NewTLSServer(server) // only with TLS would the SDK move a checksum into a trailer
		defer secure.Close()
		o := server.Options()
		o.URL, o.WriteOnce = "s3://"+objectstest.Bucket+"?endpoint="+secure.URL, true
		o.Plugin["storage.aws.checksum.check.enabled"] = withCRC
		store := open(t, o, secure.Certificate())
		cloud.SetParts(store, 100, 10)
		server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			hasCRC := r.Header.Get("X-Amz-Sdk-Checksum-Algorithm") == "CRC32C" && r.Header.Get("X-Amz-Checksum-Crc32c") != ""
			if r.Method == http.MethodPut && !hasCRC && r.Header.Get("Content-Md5") == "" {
				t.Errorf("%s has no checksum, want an MD5 or a CRC with its algorithm", r.URL)
			}
			next.ServeHTTP(w, r)
		})
		for key, size := range map[string]int{"empty": 0, "whole": 10, "parts": 250} {
			must(t, put(t, store, key, make([]byte, size)))
			wantObject(t, store, key, make([]byte, size))
		}
	}
}

func wantProtected(t *testing.T, err error, text string) {
	t.Helper()
	wantError(t, err, text)
	if !errors.Is(err, objects.ErrProtected) {
		t.Errorf("got %v, want ErrProtected", err)
	}
}

// The first attempt has stored the object, although a gateway answers 503.
func TestRetentionPeriodsOfGoogleAndAzure(t *testing.T) {
	const upload, object = "POST /upload/storage/v1/b/b/o?alt=json&name=key&uploadType=multipart", " /storage/v1/b/b/o/key?alt="
	const retained = `{"error":{"code":403,"message":"retained","errors":[{"reason":"retentionPolicyNotMet"}]}}`
	const blob, immutable = " /c/key?sig=hush%2Bsig%3D&sv=2021", "X-Ms-Error-Code: BlobImmutableDueToPolicy"
	for text, o := range map[string]objects.Options{
		"retained": options(t, "gs://b?endpoint="+script(t, nil,
			exchange{upload, 503, "", ""},
			exchange{upload, 403, "", retained},
			exchange{"GET" + object + "media", 200, "", "data"},
			exchange{"DELETE" + object + "json", 403, "", retained}), googleKeys),
		"BlobImmutableDueToPolicy": options(t, "azure://a/c?endpoint="+script(t, nil,
			exchange{"PUT" + blob + " data", 503, "", ""},
			exchange{"PUT" + blob + " data", 409, immutable, ""},
			exchange{"GET" + blob, 200, "", "data"},
			exchange{"DELETE" + blob, 409, immutable, ""}), azureKeys),
	} {
		store := openWriteOnce(t, o)
		must(t, put(t, store, "key", []byte("data")))
		wantProtected(t, store.Delete(t.Context(), "key"), text)
	}
}
