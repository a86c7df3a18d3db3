package objects

import (
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"
)

const (
	s3MaxDeletes = 1000
	// Bodies up to this size are always signed, because that costs less than the request.
	s3SmallBodyBytes = 64 << 10
	s3PayloadHeader  = "X-Amz-Content-Sha256"
)

// s3 is Amazon S3 or a compatible server.
type s3 struct {
	client       *client
	credentials  *renewal[credentials.Value]
	bucket       string
	endpoint     *url.URL // nil for Amazon's
	pathStyle    bool
	storageClass string // empty for the bucket's default
	// region may change once the store has named the bucket's, unless the user has fixed it.
	region      atomic.Pointer[string]
	regionFixed bool
	// signBodies is set where no TLS protects the bodies on a network.
	signBodies bool
	sendCRC    bool
	// noBatchDelete is set once the server has refused DeleteObjects, as Google's does.
	noBatchDelete atomic.Bool
	undated       undatedUploads
}

func (s *s3) address(key string) *url.URL {
	u := url.URL{Scheme: "https", Host: amazonHost("s3", *s.region.Load())}
	if s.endpoint != nil {
		u = *s.endpoint
	}
	if s.pathStyle {
		u.Path += "/" + s.bucket
	} else {
		u.Host = s.bucket + "." + u.Host
	}
	if key != "" || !s.pathStyle {
		u.Path += "/" + key
	}
	u.RawPath = s3utils.EncodePath(u.Path)
	return &u
}

func amazonHost(service, region string) string {
	domain := "amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		domain = "amazonaws.com.cn"
	} else if strings.HasPrefix(region, "eusc-") {
		domain = "amazonaws.eu"
	}
	return service + "." + region + "." + domain
}

func (s *s3) prepare(ctx context.Context, r request, out *http.Request) error {
	keys, err := s.credentials.get(ctx)
	if err != nil {
		return err
	}
	out.URL = s.address(r.key)
	out.URL.RawQuery = encodeQuery(r.query)
	if r.body == nil {
		empty := sha256.Sum256(nil)
		out.Header.Set(s3PayloadHeader, hex.EncodeToString(empty[:]))
	}
	*out = *signer.SignV4(*out, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, *s.region.Load())
	return nil
}

// withBody returns a request with the hash of its body, or with the statement that the body is not signed.
func (s *s3) withBody(method, key string, query url.Values, body *io.SectionReader) (request, error) {
	r := request{method: method, key: key, query: query, body: body, header: http.Header{s3PayloadHeader: {"UNSIGNED-PAYLOAD"}}}
	if !s.signBodies && body.Size() > s3SmallBodyBytes {
		return r, nil
	}
	sum, err := digest(sha256.New(), body)
	r.header.Set(s3PayloadHeader, hex.EncodeToString(sum))
	return r, err
}

// withDocument returns a POST of a document.
func (s *s3) withDocument(key string, query url.Values, document any) (request, error) {
	data, err := xml.Marshal(document)
	if err != nil {
		return request{}, err
	}
	r, err := s.withBody(http.MethodPost, key, query, bodyOf(data))
	r.header.Set("Content-Type", "application/xml")
	return r, err
}

type s3Error struct {
	XMLName                    xml.Name `xml:"Error"`
	Key, Code, Message, Region string
}

func (s *s3) explain(r *refusal, response *http.Response, body []byte) *refusal {
	var e s3Error
	_ = xml.Unmarshal(body, &e) // a proxy may answer with any text
	s.classify(r, e)
	region := response.Header.Get("X-Amz-Bucket-Region")
	if region == "" {
		region = e.Region
	}
	// Concurrent requests may have corrected the region already, so the region of this request's signature counts.
	if isWord(region) && r.status <= http.StatusBadRequest && !strings.Contains(response.Request.Header.Get("Authorization"), "/"+region+"/s3/") {
		r.cure = "the bucket is in the region " + region + ", so name that one"
		if !s.regionFixed {
			s.region.Store(&region)
			r.retriable = true
		}
	}
	return r
}

func (s *s3) classify(r *refusal, e s3Error) *refusal {
	r.code, r.message = e.Code, e.Message
	switch e.Code {
	case "NoSuchKey":
		r.is = ErrNotFound
	case "NoSuchBucket":
		r.cure = "create the bucket, or correct its name"
	case "InternalError", "ServiceUnavailable", "SlowDown", "RequestTimeout", "OperationAborted", "ConditionalRequestConflict",
		"Throttling", "ThrottlingException", "KMS.ThrottlingException", "IncompleteBody", "BadDigest", "XAmzContentSHA256Mismatch":
		r.retriable = true
	case "ExpiredToken", "InvalidToken", "TokenRefreshRequired", "InvalidAccessKeyId", "SignatureDoesNotMatch":
		s.credentials.forget()
		r.renewed, r.cure = true, "check the credentials from "+s.credentials.source
	case "RequestTimeTooSkewed":
		r.cure = "correct the clock of this machine"
	case "InvalidObjectState":
		r.cure = "restore the object from the archive, and exclude the prefix from rules that archive objects"
	}
	return r
}

// s3Call sends a request and decodes its response. S3 may report an error in the body after it has sent the status 200.
func s3Call[T any](ctx context.Context, s *s3, r request) (result T, err error) {
	err = s.client.do(ctx, r, func(response *http.Response) error {
		body, err := readDocument(response)
		if err != nil {
			return err
		}
		var e s3Error
		if xml.Unmarshal(body, &e) == nil {
			return s.classify(newRefusal(response), e)
		}
		result, err = decodeDocument[T](xml.Unmarshal, body)
		return err
	})
	return result, err
}

func (s *s3) download(key string) request { return request{method: http.MethodGet, key: key} }

func (s *s3) delete(ctx context.Context, keys []string) error {
	for batch := range slices.Chunk(keys, s3MaxDeletes) {
		if len(batch) > 1 && !s.noBatchDelete.Load() {
			left, err := s.deleteBatch(ctx, batch)
			if err != nil {
				return err
			}
			batch = left
		}
		if err := deleteEach(ctx, s.client, batch); err != nil {
			return err
		}
	}
	return nil
}

// deleteBatch returns the keys that the server has not deleted. Single requests then retry them or get their errors.
func (s *s3) deleteBatch(ctx context.Context, keys []string) (left []string, err error) {
	type object struct{ Key string }
	document := struct {
		XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ Delete"`
		Quiet   bool
		Object  []object
	}{Quiet: true}
	for _, key := range keys {
		document.Object = append(document.Object, object{key})
	}
	r, err := s.withDocument("", url.Values{"delete": {""}}, document)
	if err != nil {
		return nil, err
	}
	sum, _ := digestInBase64(md5.New(), r.body) // the body is in memory
	r.header.Set(md5Header, sum)
	result, err := s3Call[struct {
		XMLName xml.Name `xml:"DeleteResult"`
		Error   []s3Error
	}](ctx, s, r)
	if refused, is := errors.AsType[*refusal](err); is && (refused.code == "NotImplemented" ||
		refused.status == http.StatusNotImplemented || refused.status == http.StatusMethodNotAllowed) {
		s.noBatchDelete.Store(true)
		return keys, nil
	}
	for _, e := range result.Error {
		if !slices.Contains(keys, e.Key) {
			return keys, nil
		}
		left = append(left, e.Key)
	}
	return left, err
}

func (s *s3) listPage(ctx context.Context, prefix, token string) ([]Object, string, error) {
	// XML cannot represent every key, so the server is asked to encode them.
	query := url.Values{"list-type": {"2"}, "prefix": {prefix}, "encoding-type": {"url"}}
	if token != "" {
		query.Set("continuation-token", token)
	}
	page, err := s3Call[struct {
		XMLName                             xml.Name `xml:"ListBucketResult"`
		EncodingType, NextContinuationToken string
		IsTruncated                         bool
		Contents                            []struct {
			Key          string
			Size         int64
			LastModified timestamp
		}
	}](ctx, s, request{method: http.MethodGet, query: query})
	if err != nil {
		return nil, "", err
	}
	list := make([]Object, len(page.Contents))
	for i, o := range page.Contents {
		list[i] = Object{Key: s3DecodeKey(page.EncodingType, o.Key), Size: o.Size, Modified: o.LastModified.time}
	}
	if !page.IsTruncated {
		return list, "", nil
	}
	if page.NextContinuationToken == "" {
		return nil, "", fmt.Errorf("%w: it must support ListObjectsV2", errEndlessList)
	}
	return list, page.NextContinuationToken, nil
}

// s3DecodeKey decodes a key only if the server says that it has encoded it. Some servers ignore that parameter.
func s3DecodeKey(encoding, key string) string {
	if decoded, err := url.QueryUnescape(key); err == nil && encoding == "url" {
		return decoded
	}
	return key
}
