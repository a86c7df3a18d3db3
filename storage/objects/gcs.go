package objects

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// gcsChunkUnit divides the size of all chunks of an upload but the last.
const gcsChunkUnit = 256 << 10

// gcs is the JSON API of Google Cloud Storage.
type gcs struct {
	client   *client
	token    *renewal[string] // nil for anonymous access
	bucket   string
	endpoint *url.URL
}

func openGCS(s *settings) *bucket {
	const endpointKey, chunkKey = "gcs.endpoint.url", "gcs.resumable.upload.chunk.size"
	g := &gcs{bucket: s.bucket(), endpoint: s.endpoint(s.name(endpointKey), s.text(endpointKey))}
	g.client = newClient(s, g)
	name := "gs://" + g.bucket
	if g.endpoint == nil {
		g.endpoint = &url.URL{Scheme: "https", Host: "storage.googleapis.com"}
	} else {
		g.endpoint.Path = strings.TrimSuffix(g.endpoint.Path, "/storage/v1")
		name += " at " + g.endpoint.String()
	}
	g.token = googleCredentials(s, g.client, g.endpoint)
	// The chunks of a resumable upload must be sent in order, and there may be any number of them.
	parts := partLimits{bytes: s.number(chunkKey, gcsChunkUnit, math.MaxInt32), most: math.MaxInt64, parallel: 1}
	if parts.bytes%gcsChunkUnit != 0 {
		s.fail("%s is invalid: write a multiple of %d", s.name(chunkKey), gcsChunkUnit)
	}
	return &bucket{name: name, service: g, client: g.client, parts: parts}
}

func (g *gcs) prepare(ctx context.Context, r request, out *http.Request) error {
	u := *g.endpoint
	if r.upload {
		u.Path += "/upload"
	}
	u.Path += "/storage/v1/b/" + g.bucket + "/o"
	if r.key != "" { // the key is one segment of the path
		u.RawPath = u.EscapedPath() + "/" + strings.ReplaceAll(s3utils.EncodePath(r.key), "/", "%2F")
		u.Path += "/" + r.key
	}
	u.RawQuery = encodeQuery(r.query)
	out.URL = &u
	if g.token == nil {
		return nil
	}
	token, err := g.token.get(ctx)
	out.Header.Set("Authorization", "Bearer "+token)
	return err
}

func (g *gcs) explain(r *refusal, response *http.Response, body []byte) *refusal {
	query := response.Request.URL.Query()
	if r.status == http.StatusPermanentRedirect && query.Has("upload_id") {
		return nil // the upload waits for its next chunk
	}
	var e struct{ Error struct{ Message string } }
	if json.Unmarshal(body, &e) != nil && !strings.HasPrefix(string(body), "<") {
		e.Error.Message = string(body) // downloads report errors as plain text
	}
	r.message = e.Error.Message
	if id := query.Get("upload_id"); id != "" { // the id alone permits writing
		r.message = strings.ReplaceAll(r.message, id, "[hidden]")
	}
	switch {
	case r.status == http.StatusNotFound && strings.Contains(r.message, "bucket does not exist"):
		r.cure = "create the bucket, or correct its name"
	case r.status == http.StatusNotFound && r.message != "" && !strings.HasSuffix(response.Request.URL.EscapedPath(), "/b/"+g.bucket+"/o"):
		r.is = ErrNotFound
	case r.status == http.StatusUnauthorized && g.token != nil:
		g.token.forget()
		r.renewed, r.cure = true, "check the credentials from "+g.token.source
	}
	return r
}

func (g *gcs) download(key string) request {
	return request{method: http.MethodGet, key: key, query: url.Values{"alt": {"media"}}}
}

func (g *gcs) delete(ctx context.Context, keys []string) error {
	return deleteEach(ctx, g.client, keys)
}

func (g *gcs) abortUploads(ctx context.Context, _ string, _ time.Time) (int, error) {
	return 0, ctx.Err()
}

func readJSON[T any](response *http.Response) (document T, err error) {
	body, err := readDocument(response)
	if err != nil {
		return document, err
	}
	return decodeDocument[T](json.Unmarshal, body)
}

type gcsPage struct {
	Kind, NextPageToken string
	Items               []struct {
		Name    string
		Size    int64 `json:",string"`
		Updated timestamp
	}
}

func (g *gcs) listPage(ctx context.Context, prefix, token string) (list []Object, next string, err error) {
	query := url.Values{"prefix": {prefix}, "fields": {"kind,nextPageToken,items(name,size,updated)"}, "prettyPrint": {"false"}}
	if token != "" {
		query.Set("pageToken", token)
	}
	var page gcsPage
	err = g.client.do(ctx, request{method: http.MethodGet, query: query}, func(response *http.Response) (err error) {
		if page, err = readJSON[gcsPage](response); err == nil && page.Kind != "storage#objects" {
			err = errors.New("the response is not a list of objects: check the endpoint")
		}
		return err
	})
	for _, o := range page.Items {
		list = append(list, Object{Key: o.Name, Size: o.Size, Modified: o.Updated.time})
	}
	return list, page.NextPageToken, err
}

// gcsConfirm checks the description of a new object against the checksum of the bytes that were sent.
func gcsConfirm(response *http.Response, crc string) error {
	object, err := readJSON[struct{ Name, CRC32C string }](response)
	switch {
	case err != nil:
		return err
	case object.Name == "":
		return errors.New("the store did not confirm the upload")
	case object.CRC32C != "" && object.CRC32C != crc:
		return errOtherChecksum
	}
	return nil
}

func (g *gcs) putWhole(ctx context.Context, key string, body *io.SectionReader) error {
	crc, err := digestInBase64(newCRC32C(), body)
	if err != nil {
		return err
	}
	r := request{method: http.MethodPost, upload: true, query: url.Values{"uploadType": {"media"}, "name": {key}}, body: body,
		header: http.Header{"Content-Type": {"application/octet-stream"}, "X-Goog-Hash": {"crc32c=" + crc}}}
	return g.client.do(ctx, r, func(response *http.Response) error { return gcsConfirm(response, crc) })
}

func (g *gcs) beginUpload(ctx context.Context, key string) (upload, error) {
	u := &gcsUpload{client: g.client, crc: newCRC32C()}
	r := request{method: http.MethodPost, upload: true, query: url.Values{"uploadType": {"resumable"}, "name": {key}},
		header: http.Header{"Content-Type": {"application/json"}, "X-Upload-Content-Type": {"application/octet-stream"}}, body: bodyOf([]byte("{}"))}
	return u, g.client.do(ctx, r, func(response *http.Response) error {
		// Only the parameters are taken from the session's address, so that no token is sent to another host.
		session, err := response.Location()
		if err != nil || !session.Query().Has("upload_id") {
			return errors.New("the response has no upload id: check the endpoint")
		}
		u.session = session.Query()
		return nil
	})
}

// gcsUpload is a resumable upload.
type gcsUpload struct {
	client  *client
	session url.Values
	crc     hash.Hash // of the chunks so far
}

// putPart repeats a whole chunk after a failure. The service ignores the bytes that it has stored already.
func (u *gcsUpload) putPart(ctx context.Context, p part) error {
	crc, err := digestInBase64(u.crc, p.body)
	if err != nil {
		return err
	}
	end, total := p.offset+p.body.Size(), "*"
	r := request{method: http.MethodPut, upload: true, query: u.session, body: p.body, header: http.Header{}}
	if p.last {
		total = strconv.FormatInt(end, 10)
		r.header.Set("X-Goog-Hash", "crc32c="+crc)
	}
	r.header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%s", p.offset, end-1, total))
	return u.client.do(ctx, r, func(response *http.Response) error {
		switch stored, incomplete := response.Header.Get("Range"), response.StatusCode == http.StatusPermanentRedirect; {
		case p.last && !incomplete:
			return gcsConfirm(response, crc)
		case p.last || !incomplete || stored != fmt.Sprintf("bytes=0-%d", end-1):
			return fmt.Errorf("the store answered %d with the range %q after %d bytes were sent", response.StatusCode, stored, end)
		}
		return nil
	})
}

// finish has nothing to do, because the last chunk completes the object.
func (u *gcsUpload) finish(context.Context, int) error { return nil }

func (u *gcsUpload) abort(ctx context.Context) error {
	err := u.client.do(ctx, request{method: http.MethodDelete, upload: true, query: u.session}, nil)
	if refused, is := errors.AsType[*refusal](err); is && refused.status == 499 { // the documented answer
		return nil
	}
	return err
}
