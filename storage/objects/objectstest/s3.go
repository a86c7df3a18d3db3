package objectstest

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"hash"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/storage/objects"
)

// The bucket and the keys of an S3.
const (
	Bucket          = "tiered"
	AccessKeyID     = "test-access-key"
	SecretAccessKey = "test-secret-key"
)

// pageLength is short, so that most lists need several pages.
const pageLength = 5

// markHeader is the only metadata that the server keeps.
const markHeader = "X-Amz-Meta-Gregor-Upload"

// S3 is a server on loopback with one bucket. It verifies checksums, but no signatures.
type S3 struct {
	// Objects is the content of the bucket.
	Objects *Memory
	server  *httptest.Server

	mu        sync.Mutex
	intercept Interceptor
	uploads   map[string]*s3Upload
	lastID    int
	marks     map[string]string // by key: the markHeader of its latest upload in parts
}

// An Interceptor gets each request first. It answers the request itself or passes it to next.
type Interceptor func(w http.ResponseWriter, r *http.Request, next http.Handler)

type s3Upload struct {
	key, mark string
	began     time.Time
	withCRC   bool
	parts     map[int][]byte
}

// StartS3 starts a server, which must be closed.
func StartS3() *S3 {
	s := &S3{Objects: NewMemory(), uploads: map[string]*s3Upload{}, marks: map[string]string{}}
	s.server = httptest.NewServer(s)
	return s
}

// Close ends the server and its connections.
func (s *S3) Close() {
	s.server.CloseClientConnections()
	s.server.Close()
}

// CloseConnections closes the open connections. The server accepts new ones.
func (s *S3) CloseConnections() { s.server.CloseClientConnections() }

// Endpoint returns the server's address, as http://host:port.
func (s *S3) Endpoint() string { return s.server.URL }

// URL returns the value of gregor.remote.storage.url for a prefix.
func (s *S3) URL(prefix string) string {
	return "s3://" + Bucket + "/" + prefix + "?endpoint=" + s.Endpoint()
}

// Options returns the options that open the bucket. Their Plugin has the keys.
func (s *S3) Options() objects.Options {
	return objects.Options{URL: s.URL(""), Plugin: map[string]string{"storage.aws.access.key.id": AccessKeyID, "storage.aws.secret.access.key": SecretAccessKey}}
}

// Settings returns the settings of a broker that uses the bucket.
func (s *S3) Settings(prefix string) map[string]string {
	settings := map[string]string{"gregor.remote.storage.url": s.URL(prefix)}
	for key, value := range s.Options().Plugin {
		settings["rsm.config."+key] = value
	}
	return settings
}

// Intercept replaces the server's Interceptor; nil removes it.
func (s *S3) Intercept(i Interceptor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.intercept = i
}

// Uploads returns the number of unfinished uploads.
func (s *S3) Uploads() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.uploads)
}

// RefuseS3 answers with an error of S3.
func RefuseS3(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	writeXML(w, "Error", struct{ Code string }{code})
}

func writeXML(w io.Writer, root string, document any) {
	_ = xml.NewEncoder(w).EncodeElement(document, xml.StartElement{Name: xml.Name{Local: root}})
}

func (s *S3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	intercept := s.intercept
	s.mu.Unlock()
	if intercept == nil {
		s.serve(w, r)
	} else {
		intercept(w, r, http.HandlerFunc(s.serve))
	}
}

func (s *S3) serve(w http.ResponseWriter, r *http.Request) {
	bucket, key, _ := strings.Cut(r.URL.Path[1:], "/")
	query := r.URL.Query()
	body := make([]byte, max(r.ContentLength, 0))
	_, err := io.ReadFull(r.Body, body)
	switch {
	case err != nil || r.ContentLength < 0:
		RefuseS3(w, http.StatusBadRequest, "IncompleteBody")
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+AccessKeyID+"/"):
		RefuseS3(w, http.StatusForbidden, "InvalidAccessKeyId")
	case bucket != Bucket:
		RefuseS3(w, http.StatusNotFound, "NoSuchBucket")
	case !checksumsMatch(r.Header, body):
		RefuseS3(w, http.StatusBadRequest, "BadDigest")
	case query.Has("uploads") || query.Has("uploadId"):
		s.serveUploads(w, r, key, body)
	case query.Has("delete"):
		s.deleteObjects(w, r, body)
	case key == "":
		s.listObjects(w, query)
	case r.Method == http.MethodPut:
		s.Objects.set(key, body)
		w.Header().Set("ETag", `"whole"`)
	case r.Method == http.MethodDelete:
		_ = s.Objects.Delete(r.Context(), key)
		w.WriteHeader(http.StatusNoContent)
	default:
		if o, err := s.Objects.find(r.Context(), key); err != nil {
			RefuseS3(w, http.StatusNotFound, "NoSuchKey")
		} else {
			w.Header().Set("Content-Type", "application/octet-stream")
			s.mu.Lock()
			w.Header().Set(markHeader, s.marks[key])
			s.mu.Unlock()
			http.ServeContent(w, r, "", o.modified, bytes.NewReader(o.data))
		}
	}
}

func checksumsMatch(header http.Header, body []byte) bool {
	matches := func(name string, h hash.Hash, encode func([]byte) string) bool {
		if sent := header.Get(name); sent == "" || sent == "UNSIGNED-PAYLOAD" {
			return true
		}
		h.Write(body)
		return header.Get(name) == encode(h.Sum(nil))
	}
	return header.Get("X-Amz-Content-Sha256") != "" && matches("X-Amz-Content-Sha256", sha256.New(), hex.EncodeToString) &&
		matches("Content-Md5", md5.New(), base64.StdEncoding.EncodeToString) &&
		matches("X-Amz-Checksum-Crc32c", crc32.New(crc32.MakeTable(crc32.Castagnoli)), base64.StdEncoding.EncodeToString)
}

func (s *S3) deleteObjects(w http.ResponseWriter, r *http.Request, body []byte) {
	var request struct {
		Keys []string `xml:"Object>Key"`
	}
	if xml.Unmarshal(body, &request) != nil || len(request.Keys) > 1000 || r.Header.Get("Content-Md5") == "" {
		RefuseS3(w, http.StatusBadRequest, "MalformedXML")
		return
	}
	_ = s.Objects.Delete(r.Context(), request.Keys...)
	writeXML(w, "DeleteResult", struct{}{})
}

func (s *S3) listObjects(w http.ResponseWriter, query url.Values) {
	type entry struct {
		Key          string
		Size         int64
		LastModified time.Time
	}
	page := struct {
		EncodingType, NextContinuationToken string
		IsTruncated                         bool
		Contents                            []entry
	}{EncodingType: "url"}
	after, _ := base64.StdEncoding.DecodeString(query.Get("continuation-token"))
	for _, o := range s.Objects.withPrefix(query.Get("prefix")) {
		if o.Key <= string(after) {
			continue
		}
		if page.IsTruncated = len(page.Contents) == pageLength; page.IsTruncated {
			break
		}
		page.Contents = append(page.Contents, entry{url.QueryEscape(o.Key), o.Size, o.Modified})
		page.NextContinuationToken = base64.StdEncoding.EncodeToString([]byte(o.Key))
	}
	writeXML(w, "ListBucketResult", page)
}

func (s *S3) serveUploads(w http.ResponseWriter, r *http.Request, key string, body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	query := r.URL.Query()
	id := query.Get("uploadId")
	switch u := s.uploads[id]; {
	case query.Has("uploads") && r.Method == http.MethodGet:
		s.listUploads(w, query)
	case query.Has("uploads"):
		s.lastID++
		id = strconv.Itoa(1_000_000+s.lastID) + "+/="
		s.uploads[id] = &s3Upload{key, r.Header.Get(markHeader), s.Objects.Now(), r.Header.Get("X-Amz-Checksum-Algorithm") == "CRC32C", map[int][]byte{}}
		writeXML(w, "InitiateMultipartUploadResult", struct {
			ID string `xml:"UploadId"`
		}{id})
	case u == nil || u.key != key:
		RefuseS3(w, http.StatusNotFound, "NoSuchUpload")
	case r.Method == http.MethodPut:
		number, _ := strconv.Atoi(query.Get("partNumber"))
		u.parts[number] = body
		w.Header().Set("ETag", partTag(number))
	case r.Method == http.MethodDelete:
		delete(s.uploads, id)
		w.WriteHeader(http.StatusNoContent)
	default:
		data, ok := u.join(body)
		if !ok {
			RefuseS3(w, http.StatusBadRequest, "InvalidPart")
			return
		}
		s.Objects.set(key, data)
		s.marks[key] = u.mark
		delete(s.uploads, id)
		writeXML(w, "CompleteMultipartUploadResult", struct{ ETag string }{`"joined"`})
	}
}

func partTag(number int) string { return `"part` + strconv.Itoa(number) + `"` }

func (u *s3Upload) join(document []byte) (data []byte, ok bool) {
	var request struct {
		Part []struct {
			PartNumber           int
			ETag, ChecksumCRC32C string
		}
	}
	ok = xml.Unmarshal(document, &request) == nil && len(request.Part) > 0
	var parts [][]byte
	for i, p := range request.Part {
		ok = ok && p.PartNumber == i+1 && p.ETag == partTag(i+1) && u.parts[i+1] != nil && u.withCRC == (p.ChecksumCRC32C != "")
		parts = append(parts, u.parts[i+1])
	}
	return bytes.Join(parts, nil), ok
}

// listUploads lists in the order of ids, not of keys.
func (s *S3) listUploads(w http.ResponseWriter, query url.Values) {
	type entry struct {
		Key       string
		ID        string `xml:"UploadId"`
		Initiated time.Time
	}
	page := struct {
		NextKeyMarker string
		NextID        string `xml:"NextUploadIdMarker"`
		IsTruncated   bool
		Upload        []entry
	}{}
	for _, id := range slices.Sorted(maps.Keys(s.uploads)) {
		u := s.uploads[id]
		if id <= query.Get("upload-id-marker") || !strings.HasPrefix(u.key, query.Get("prefix")) {
			continue
		}
		if page.IsTruncated = len(page.Upload) == pageLength; page.IsTruncated {
			break
		}
		page.NextKeyMarker, page.NextID = u.key, id
		page.Upload = append(page.Upload, entry{page.NextKeyMarker, id, u.began})
	}
	writeXML(w, "ListMultipartUploadsResult", page)
}
