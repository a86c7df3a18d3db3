package objects

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	s3CRCHeader = "X-Amz-Checksum-Crc32c"
	md5Header   = "Content-Md5"
)

var errOtherChecksum = errors.New("the stored object has another checksum than the bytes that were sent")

// withData returns a PUT of an object or of a part, with a checksum. Servers that know no CRC verify an MD5.
func (s *s3) withData(key string, query url.Values, body *io.SectionReader) (request, error) {
	r, err := s.withBody(http.MethodPut, key, query, body)
	if err != nil {
		return r, err
	}
	name, h := md5Header, md5.New()
	if s.sendCRC {
		name, h = s3CRCHeader, newCRC32C()
	}
	sum, err := digestInBase64(h, body)
	r.header.Set(name, sum)
	return r, err
}

// s3Confirm compares the checksum that was sent with the one in the response, because a server may ignore the first. An ETag
// is the MD5 only if it looks like one, and the server does not encrypt the object.
func s3Confirm(sent, got http.Header) error {
	if differs(sent, got, s3CRCHeader) {
		return errOtherChecksum
	}
	etag, err := hex.DecodeString(strings.Trim(got.Get("Etag"), `"`))
	if err != nil || len(etag) != md5.Size || sent.Get(md5Header) == "" || got.Get("X-Amz-Server-Side-Encryption") != "" ||
		sent.Get(md5Header) == base64.StdEncoding.EncodeToString(etag) {
		return nil
	}
	return fmt.Errorf("%w: if the server's ETags are no MD5 sums, set rsm.config.storage.aws.checksum.check.enabled=true", errOtherChecksum)
}

// differs reports whether a request and its response both have a header, with different values.
func differs(sent, got http.Header, name string) bool {
	return sent.Get(name) != "" && got.Get(name) != "" && sent.Get(name) != got.Get(name)
}

func (s *s3) describeObject(header http.Header) {
	header.Set("Content-Type", "application/octet-stream")
	if s.storageClass != "" {
		header.Set("X-Amz-Storage-Class", s.storageClass)
	}
}

// put sends an object or a part, and returns its ETag. A response without one is not from an S3 server, and must not
// count as a stored copy.
func (s *s3) put(ctx context.Context, r request) (etag string, err error) {
	err = s.client.do(ctx, r, func(response *http.Response) error {
		if etag = response.Header.Get("Etag"); etag == "" {
			return errors.New("the response has no ETag: check the endpoint")
		}
		return s3Confirm(r.header, response.Header)
	})
	return etag, err
}

func (s *s3) putWhole(ctx context.Context, key string, body *io.SectionReader) error {
	r, err := s.withData(key, nil, body)
	if err == nil {
		s.describeObject(r.header)
		_, err = s.put(ctx, r)
	}
	return err
}

func (s *s3) beginUpload(ctx context.Context, key string) (upload, error) {
	r := request{method: http.MethodPost, key: key, query: url.Values{"uploads": {""}}, header: http.Header{}}
	s.describeObject(r.header)
	if s.sendCRC {
		r.header.Set("X-Amz-Checksum-Algorithm", "CRC32C")
	}
	// Servers differ in the name of the root element.
	result, err := s3Call[struct {
		ID string `xml:"UploadId"`
	}](ctx, s, r)
	if err == nil && result.ID == "" {
		err = errors.New("the response has no upload id: check the endpoint")
	}
	return &s3Upload{s3: s, key: key, id: result.ID}, err
}

type s3Upload struct {
	s3      *s3
	key, id string

	mu    sync.Mutex
	parts []s3Part
}

type s3Part struct {
	ChecksumCRC32C string `xml:",omitempty"`
	ETag           string
	PartNumber     int
}

func (u *s3Upload) putPart(ctx context.Context, p part) error {
	r, err := u.s3.withData(u.key, url.Values{"uploadId": {u.id}, "partNumber": {strconv.Itoa(p.number)}}, p.body)
	if err != nil {
		return err
	}
	etag, err := u.s3.put(ctx, r)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.parts = append(u.parts, s3Part{r.header.Get(s3CRCHeader), etag, p.number})
	return err
}

func (u *s3Upload) finish(ctx context.Context, _ int) error {
	slices.SortFunc(u.parts, func(a, b s3Part) int { return a.PartNumber - b.PartNumber })
	r, err := u.s3.withDocument(u.key, url.Values{"uploadId": {u.id}}, struct {
		XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ CompleteMultipartUpload"`
		Part    []s3Part
	}{Part: u.parts})
	if err != nil {
		return err
	}
	r.slow = true
	result, err := s3Call[struct{ ETag string }](ctx, u.s3, r)
	if err == nil && result.ETag == "" {
		err = errors.New("the store did not confirm the upload")
	}
	return err
}

func (u *s3Upload) abort(ctx context.Context) error {
	err := u.s3.client.do(ctx, request{method: http.MethodDelete, key: u.key, query: url.Values{"uploadId": {u.id}}}, nil)
	if refused, is := errors.AsType[*refusal](err); is && refused.code == "NoSuchUpload" {
		return nil
	}
	return err
}
