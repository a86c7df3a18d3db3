package cloud_test

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/storage/objects/cloud"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

func TestS3ReportsAnErrorAfterTheStatus200(t *testing.T) {
	for body, retried := range map[string]bool{
		"\n  <Error><Code>InternalError</Code></Error>": true,
		"   ": true,
		"<Error><Code>InvalidPart</Code></Error>": false,
	} {
		server, store := startS3(t)
		cloud.SetParts(store, 10, 100)
		var failed atomic.Bool
		server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") && (!failed.Swap(true) || !retried) {
				fmt.Fprint(w, body)
			} else {
				next.ServeHTTP(w, r)
			}
		})
		err := put(t, store, "key", make([]byte, 25))
		if (err == nil) != retried || (len(server.Objects.Keys()) == 1) != retried || server.Uploads() != 0 {
			t.Errorf("%q: Put = %v, with the objects %q and %d uploads", body, err, server.Objects.Keys(), server.Uploads())
		}
	}
}

func TestS3LimitOfParts(t *testing.T) {
	server, store := startS3(t)
	cloud.SetParts(store, 10, 3)
	data := objectstest.Bytes(1, 100)
	must(t, put(t, store, "key", data))
	wantObject(t, store, "key", data)
	_, err := store.PutStream(t.Context(), "key", bytes.NewReader(data[:30]))
	must(t, err)
	_, err = store.PutStream(t.Context(), "key", bytes.NewReader(data[:31]))
	wantError(t, err, "more than 3 parts")
	wantObject(t, store, "key", data[:30])
	if server.Uploads() != 0 {
		t.Error("the upload was not aborted")
	}
}

func TestS3AbortsOnlyOldUploadsWithThePrefix(t *testing.T) {
	server, store := startS3(t)
	cloud.SetParts(store, 10, 100)
	began := time.Unix(1000, 0)
	server.Objects.Now = func() time.Time { return began }
	server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method != http.MethodPut && r.URL.Query().Has("uploadId") {
			objectstest.RefuseS3(w, http.StatusForbidden, "AccessDenied")
		} else {
			next.ServeHTTP(w, r)
		}
	})
	for i := range 14 {
		wantError(t, put(t, store, fmt.Sprintf("%d +/%d", i%2, i), make([]byte, 11)), "AccessDenied")
	}
	server.Intercept(nil)
	for i, want := range []int{0, 7} {
		if n, err := store.AbortUploads(t.Context(), "1 +/", began.Add(time.Duration(i))); n != want || err != nil || server.Uploads() != 14-want {
			t.Errorf("AbortUploads = %d, %v, and %d remain, want %d", n, err, server.Uploads(), want)
		}
	}
}

func TestS3LearnsTheRegion(t *testing.T) {
	for _, refuse := range []http.HandlerFunc{
		func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
			objectstest.RefuseS3(w, http.StatusMovedPermanently, "PermanentRedirect")
		},
		func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>")
		},
	} {
		server, store := startS3(t)
		server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/s3/") {
				next = refuse
			}
			next.ServeHTTP(w, r)
		})
		must(t, put(t, store, "key", nil))
		o := server.Options()
		o.URL += "&region=us-west-2"
		wantError(t, put(t, open(t, o), "key", nil), "the bucket is in the region eu-west-1")
	}
}

func TestS3Deletes(t *testing.T) {
	server, store := startS3(t)
	var keys []string
	for i := range 2002 {
		keys = append(keys, fmt.Sprint("<&>", i))
		must(t, put(t, server.Objects, keys[i], nil))
	}
	requests := failFirst(server, 0, nil)
	must(t, store.Delete(t.Context(), keys...))
	if requests.Load() != 3 || len(server.Objects.Keys()) != 0 {
		t.Errorf("%d requests left %d objects", requests.Load(), len(server.Objects.Keys()))
	}

	failFirst(server, 100, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			fmt.Fprint(w, "<DeleteResult><Error><Key>b</Key><Code>AccessDenied</Code></Error></DeleteResult>")
		} else {
			objectstest.RefuseS3(w, http.StatusForbidden, "AccessDenied")
		}
	})
	wantError(t, store.Delete(t.Context(), "a", "b"), "AccessDenied")

	must(t, put(t, server.Objects, "a", nil))
	requests = failFirst(server, 1, func(w http.ResponseWriter, _ *http.Request) {
		objectstest.RefuseS3(w, http.StatusBadRequest, "NotImplemented")
	})
	must(t, store.Delete(t.Context(), "a", "b"))
	must(t, store.Delete(t.Context(), "a", "b"))
	if requests.Load() != 5 || len(server.Objects.Keys()) != 0 {
		t.Errorf("without DeleteObjects, %d requests left %q", requests.Load(), server.Objects.Keys())
	}
}

func TestS3ListsOfOtherServers(t *testing.T) {
	server, store := startS3(t)
	for body, want := range map[string]string{
		"<Contents><Key>p/a+b%20</Key></Contents><Contents><Key>p/dir/</Key></Contents>":  "[p/a+b%20]",
		"<Contents><Key>p/a+b%2B</Key></Contents><EncodingType>url</EncodingType>":        "[p/a b+]",
		"<IsTruncated>true</IsTruncated>":                                                 "must support ListObjectsV2",
		"<IsTruncated>true</IsTruncated><NextContinuationToken>x</NextContinuationToken>": "where its list continues",
		"<Contents><Key>other</Key></Contents>":                                           "does not have this prefix",
		"<Contents>":                                                                      "malformed",
	} {
		failFirst(server, 100, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, "<ListBucketResult>", body, "</ListBucketResult>")
		})
		if keys, err := list(t, store, "p/"); !strings.HasPrefix(want, "[") {
			wantError(t, err, want)
		} else if keys != want || err != nil {
			t.Errorf("%s: List = %s, %v", body, keys, err)
		}
	}
}

func TestS3UploadsWithoutATimeCountFromWhenTheyWereFirstListed(t *testing.T) {
	const page = "<ListMultipartUploadsResult><Upload><Key>p/a</Key><UploadId>1</UploadId></Upload>%s</ListMultipartUploadsResult>"
	store := open(t, options(t, "s3://b?endpoint="+script(t, nil,
		exchange{"GET /b?prefix=p%2F&uploads=", 200, "", fmt.Sprintf(page, "")},
		exchange{"GET /b?prefix=p%2F&uploads=", 200, "", fmt.Sprintf(page, "<Upload><Key>p/new</Key><UploadId>2</UploadId></Upload>")},
		exchange{"DELETE /b/p/a?uploadId=1", 204, "", ""},
	), strings.Fields(s3Keys)...))
	for want := range 2 {
		time.Sleep(time.Millisecond) // lets a coarse clock advance
		if n, err := store.AbortUploads(t.Context(), "p/", time.Now()); n != want || err != nil {
			t.Errorf("AbortUploads = %d, %v, want %d", n, err, want)
		}
	}
}

func TestS3UploadThatChangesOnItsWayFails(t *testing.T) {
	data := make([]byte, 200<<10)
	for _, partBytes := range []int64{100 << 10, 1 << 20} {
		server, store := startS3(t)
		cloud.SetParts(store, partBytes, 10)
		for want, ignoresChecksums := range map[string]bool{"BadDigest": false, "another checksum": true} {
			server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
				body, err := io.ReadAll(r.Body)
				if err == nil && r.Method == http.MethodPut {
					if body[0]++; ignoresChecksums {
						w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
						return
					}
				}
				r.Body = io.NopCloser(bytes.NewReader(body))
				next.ServeHTTP(w, r)
			})
			wantError(t, put(t, store, "key", data), want)
		}
	}
}

func TestS3RepeatedComplete(t *testing.T) {
	server, store := startS3(t)
	cloud.SetParts(store, 10, 100)
	// The second upload is aborted, and must not take the object of the first for its own.
	for _, method := range []string{http.MethodPost, http.MethodDelete} {
		var lost atomic.Bool
		server.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") && !lost.Swap(true) {
				r.Method = method
				next.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			next.ServeHTTP(w, r)
		})
		if err := put(t, store, "key", make([]byte, 25)); method == http.MethodPost {
			must(t, err)
		} else {
			wantError(t, err, "NoSuchUpload")
		}
	}
}

func TestS3FindsUploadsThatAreNotListedByPrefix(t *testing.T) {
	const upload = "<Upload><Key>%s</Key><UploadId>1</UploadId><Initiated>2020-01-02T03:04:05Z</Initiated></Upload>"
	none := exchange{"GET /b?prefix=p%2F&uploads=", 200, "", "<ListMultipartUploadsResult/>"}
	store := open(t, options(t, "s3://b?endpoint="+script(t, nil,
		none, exchange{"GET /b?uploads=", 403, "", ""},
		none, exchange{"GET /b?uploads=", 200, "", fmt.Sprintf("<ListMultipartUploadsResult>"+upload+upload+"</ListMultipartUploadsResult>", "other/a", "p/a")},
		exchange{"DELETE /b/p/a?uploadId=1", 204, "", ""},
	), strings.Fields(s3Keys)...))
	for want := range 2 {
		if n, err := store.AbortUploads(t.Context(), "p/", time.Now()); n != want || err != nil {
			t.Errorf("AbortUploads = %d, %v, want %d", n, err, want)
		}
	}
}

// The SDK adds most of these headers only with TLS.
func TestS3SendsNothingThatCompatibleServersRefuse(t *testing.T) {
	plain, _ := startS3(t)
	plain.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		for name := range r.Header {
			if strings.Contains(name, "Checksum") || strings.HasSuffix(name, "-Encoding") || name == "X-Amz-Trailer" {
				t.Errorf("%s %s has the header %s", r.Method, r.URL, name)
			}
		}
		next.ServeHTTP(w, r)
	})
	server := httptest.NewUnstartedServer(plain)
	server.Config.ErrorLog = quiet
	server.StartTLS()
	defer server.Close()
	o := plain.Options()
	o.URL = "s3://tiered?endpoint=" + server.URL
	store := open(t, o, server.Certificate())
	cloud.SetParts(store, 100_000, 100)
	must(t, objectstest.Contract{Store: store, LargeBytes: 300_000, ManyKeys: 3}.Check(t.Context()))
}
