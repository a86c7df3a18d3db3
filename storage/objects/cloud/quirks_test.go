package cloud_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

// These tests have the servers and proxies that users of the SDKs have reported.

// github.com/aws/aws-sdk-go/issues/3361
func TestDownloadsIgnoreHeadersThatTheyDoNotNeed(t *testing.T) {
	for _, name := range []string{"Last-Modified", "Expires", "Date", "X-Amz-Object-Lock-Retain-Until-Date", "X-Amz-Tagging-Count", "X-Ms-Creation-Time", "Content-Md5", "X-Goog-Metageneration"} {
		for _, store := range everyService(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(name, "2026-01-02 03:04:05")
			fmt.Fprint(w, "data")
		})) {
			if data, err := store.GetAll(t.Context(), "key", 10); string(data) != "data" {
				t.Errorf("%s: %q, %v", name, data, err)
			}
		}
	}
}

// github.com/aws/aws-sdk-go-v2/issues/2321 and 3409
func TestS3FollowsTheClockOfTheServer(t *testing.T) {
	server, store := startS3(t)
	for _, skew := range []time.Duration{time.Hour, -time.Hour, 0} {
		server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			now := time.Now().Add(skew).UTC()
			w.Header().Set("Date", now.Format(http.TimeFormat))
			if signed, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date")); now.Sub(signed).Abs() > 15*time.Minute {
				objectstest.RefuseS3(w, http.StatusForbidden, "RequestTimeTooSkewed")
				return
			}
			next.ServeHTTP(w, r)
		})
		must(t, put(t, store, "key", []byte("data")))
		wantObject(t, store, "key", []byte("data"))
		wantObject(t, store, "key", []byte("data"))
	}
}

func TestDownloadThroughAProxyThatCompresses(t *testing.T) {
	for _, store := range everyService(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			fmt.Fprint(w, "data")
			return
		}
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		fmt.Fprint(z, "data")
		z.Close()
	})) {
		wantObject(t, store, "key", []byte("data"))
	}
}

func TestListThatRepeatsItsPageEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var requests atomic.Int32
	for _, store := range everyService(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case requests.Add(1) > 100:
			cancel()
		case query.Has("list-type"):
			fmt.Fprint(w, `<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>a</NextContinuationToken></ListBucketResult>`)
		case query.Has("comp"):
			fmt.Fprint(w, `<EnumerationResults><Blobs/><NextMarker>a</NextMarker></EnumerationResults>`)
		default:
			fmt.Fprint(w, `{"kind":"storage#objects","nextPageToken":"a"}`)
		}
	})) {
		wantError(t, store.List(ctx, "", nil), "where its list continues")
	}
}

func TestOtherDocumentIsNoListAndConfirmsNoUpload(t *testing.T) {
	for _, document := range []string{"", "null", `{"status":"ok"}`, `<ListBucketResult><Name>b</Name>`, `<EnumerationResults><Blobs/>`, `{"kind":"storage#objects","items":[null]}`} {
		for _, store := range everyService(t, serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, document) })) {
			if _, err := list(t, store, ""); err == nil {
				t.Errorf("%v takes %q for an empty list", store, document)
			}
			if put(t, store, "key", []byte("data")) == nil {
				t.Errorf("%v takes %q for a confirmation", store, document)
			}
		}
	}
}

func TestS3OtherDocumentConfirmsNoDeletion(t *testing.T) {
	server, store := startS3(t)
	server.Intercept(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		fmt.Fprint(w, "<html><body>Maintenance</body></html>")
	})
	wantError(t, store.Delete(t.Context(), "a", "b"), "check the endpoint")
}

func TestS3QuietDeletionWithoutADocument(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
	}{{http.StatusOK, ""}, {http.StatusNoContent, ""}, {http.StatusOK, " \n"}, {http.StatusOK, `<?xml version="1.0" encoding="UTF-8"?>` + "\n"}} {
		server, store := startS3(t)
		must(t, put(t, store, "a", nil))
		requests := failFirst(server, 1, func(w http.ResponseWriter, r *http.Request) {
			must(t, server.Objects.Delete(r.Context(), "a"))
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		})
		if err := store.Delete(t.Context(), "a", "b"); err != nil || requests.Load() != 1 {
			t.Errorf("%d %q: %d requests: %v", c.status, c.body, requests.Load(), err)
		}
	}
}

func TestLongRetryAfterDoesNotEndTheRetries(t *testing.T) {
	var requests atomic.Int32
	for _, store := range everyService(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1)%2 == 1 {
			w.Header().Set("Retry-After", "60")
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, "data")
	})) {
		wantObject(t, store, "key", []byte("data"))
	}
}

func TestGCSUploadThatAlwaysFailsEnds(t *testing.T) {
	for _, size := range []int{1, 300 << 10} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var requests atomic.Int32
		store := open(t, options(t, "gs://b?endpoint="+serve(t, func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			if requests.Add(1) > 10 {
				cancel()
			} else if strings.Contains(r.URL.RawQuery, "resumable") {
				w.Header().Set("Location", "http://"+r.Host+"/?upload_id=1")
			} else {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}), "gcs.resumable.upload.chunk.size=262144"))
		wantError(t, store.Put(ctx, "key", bytes.NewReader(make([]byte, size)), int64(size)), "503")
		must(t, ctx.Err())
	}
}
