package cloud_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/gregorbroker/gregor/storage/objects"
)

// exchange is an expected request and its response. The request is its method, its URL, the headers that a test shows,
// and its body, if that is short.
type exchange struct {
	request      string
	status       int
	header, body string
}

// script starts a server that expects exactly these requests, and returns its address.
func script(t *testing.T, shown []string, exchanges ...exchange) string {
	var mu sync.Mutex
	t.Cleanup(func() {
		mu.Lock()
		defer mu.Unlock()
		if len(exchanges) > 0 {
			t.Errorf("no request %s", exchanges[0].request)
		}
	})
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		query := r.URL.Query()
		for _, name := range []string{"prettyPrint", "projection", "fields", "versions", "includeFoldersAsPrefixes", "includeTrailingDelimiter", "delimiter", "startOffset", "endOffset", "matchGlob", "maxResults"} {
			query.Del(name) // Google's SDK also sends its defaults
		}
		if len(body) > 100 {
			body = nil
		}
		got := strings.TrimSuffix(r.Method+" "+r.URL.EscapedPath()+"?"+query.Encode(), "?")
		for _, name := range shown {
			got += " " + r.Header.Get(name)
		}
		got = strings.Join(strings.Fields(got+" "+string(body)), " ")
		mu.Lock()
		defer mu.Unlock()
		if len(exchanges) == 0 || got != exchanges[0].request {
			t.Errorf("unexpected request %s", got)
			w.WriteHeader(http.StatusTeapot)
			return
		}
		e := exchanges[0]
		exchanges = exchanges[1:]
		for line := range strings.Lines(e.header) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			w.Header().Set(name, value)
		}
		w.WriteHeader(e.status)
		fmt.Fprint(w, e.body)
	})
}

func TestGCSListsAndErrors(t *testing.T) {
	const page = "GET /storage/v1/b/b/o?alt=json&"
	const object = "/storage/v1/b/b/o/p%2Fa%20%2B"
	store := open(t, options(t, "gs://b?endpoint="+script(t, nil,
		exchange{page + "pageToken=&prefix=p%2F", 200, "", `{"kind":"storage#objects","nextPageToken":"a+="}`},
		exchange{page + "pageToken=a%2B%3D&prefix=p%2F", 429, "", `{"error":{"message":"Slow down"}}`},
		exchange{page + "pageToken=a%2B%3D&prefix=p%2F", 200, "", `{"kind":"storage#objects","items":[{"name":"p/a +","size":"3","updated":"2026-01-02T03:04:05.678Z"}]}`},
		exchange{"GET " + object + "?alt=media", 404, "", "No such object: b/p/a +"},
		exchange{"GET " + object + "?alt=media", 404, "", "The specified bucket does not exist."},
		exchange{"DELETE " + object + "?alt=json", 404, "", `{"error":{"code":404,"message":"No such object: b/p/a +"}}`},
		exchange{"DELETE " + object + "?alt=json", 404, "", `{"error":{"code":404,"message":"The specified bucket does not exist."}}`},
	)))
	if keys, err := list(t, store, "p/"); keys != "[p/a +]" || err != nil {
		t.Errorf("List = %s, %v", keys, err)
	}
	if _, err := store.Size(t.Context(), "p/a +"); !errors.Is(err, objects.ErrNotFound) {
		t.Errorf("Size = %v", err)
	}
	_, err := store.Size(t.Context(), "p/a +")
	wantError(t, err, "create the bucket")
	must(t, store.Delete(t.Context(), "p/a +"))
	wantError(t, store.Delete(t.Context(), "p/a +"), "create the bucket")
}

func TestGCSUploads(t *testing.T) {
	data := append(make([]byte, 256<<10), "end"...)
	crc := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))))
	const uploads = "POST /base/upload/storage/v1/b/b/o?"
	const session, incomplete = uploads + "upload_id=hush-id", "X-Http-Status-Code-Override: 308\nRange: bytes=0-"
	const first, whole = session + " bytes 0-262143/*", uploads + "alt=json&name=key&uploadType=multipart"
	begin := exchange{uploads + `alt=json&name=key&uploadType=resumable {"bucket":"b","contentType":"application/octet-stream","name":"key"}`,
		200, "Location: " + script(t, nil) + "/elsewhere?upload_id=hush-id", ""}
	store := open(t, options(t, "gs://b?endpoint="+script(t, []string{"Content-Range", "X-Goog-Hash"},
		exchange{whole, 200, "", `{"name":"key","size":"9","crc32c":"AAAAAQ=="}`},
		exchange{whole, 200, "", `{"name":"key","size":"9","crc32c":"4waSgw=="}`}, // the check value of CRC-32C is e3069283
		begin,
		exchange{first, 503, "", ""},
		exchange{first, 200, incomplete + "2", ""},
		exchange{first, 200, incomplete + "262143", ""},
		exchange{session + " bytes 262144-262146/262147 crc32c=" + crc + " end", 200, "", `{"name":"key","size":"262147","crc32c":"` + crc + `"}`},
		begin,
		exchange{first, 404, "", "No upload hush-id"},
	)+"/base", "gcs.resumable.upload.chunk.size=262144"))
	must(t, put(t, store, "key", []byte("123456789")))
	_, err := store.PutStream(t.Context(), "key", bytes.NewReader(data))
	must(t, err)
	wantError(t, put(t, store, "key", data), "404", "No upload")
}

func TestGCSChunksAreSmallerAmongManyUploads(t *testing.T) {
	arrived, ended := make(chan string, 100), make(chan bool)
	store := open(t, options(t, "gs://b?endpoint="+serve(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if r.URL.Query().Get("uploadType") == "resumable" {
			w.Header().Set("Location", "http://"+r.Host+"/?upload_id=1")
			return
		}
		arrived <- r.Header.Get("Content-Range")
		<-ended
		w.WriteHeader(http.StatusForbidden)
	})))
	var uploads sync.WaitGroup
	defer uploads.Wait()
	defer close(ended)
	for range 29 {
		uploads.Go(func() { put(t, store, "small", nil) })
		<-arrived
	}
	uploads.Go(func() { put(t, store, "large", make([]byte, 3<<20)) })
	if got, want := <-arrived, fmt.Sprintf("bytes 0-%d/*", 9*256<<10-1); got != want {
		t.Errorf("the first chunk is %q, want %q", got, want)
	}
}
