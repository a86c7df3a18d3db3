package cloud

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithy "github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/storage/objects"
)

const (
	s3MaxDeletes = 1000
)

// amazon is Amazon S3 or a compatible server.
type amazon struct {
	uploader
	sdk          *s3.Client
	client       *client
	credentials  *awsKeys // nil for anonymous access
	bucket       string
	endpoint     *url.URL                   // nil for Amazon's
	variant      s3.EndpointResolverOptions // FIPS and dual stack
	pathStyle    bool
	storageClass types.StorageClass // empty for the bucket's default
	// region may change once the store has named the bucket's, unless the user has fixed it.
	region      atomic.Pointer[string]
	regionFixed bool
	// signBodies is set where no TLS protects the bodies on a network.
	signBodies bool
	sendCRC    bool
	// noBatchDelete is set once the server has refused DeleteObjects, as Google's does.
	noBatchDelete atomic.Bool
	// needsCondition is set once the bucket's policy has required If-None-Match.
	needsCondition atomic.Bool
	undated        undatedUploads
}

func (s *amazon) newSDK() *s3.Client {
	o := s3.Options{
		Region: *s.region.Load(), HTTPClient: s.client, UsePathStyle: s.pathStyle, Retryer: retry.NewStandard(s3Retries),
		EndpointOptions: s.variant,
		// By default the SDK sends a checksum after the body, in an encoding that many compatible servers refuse or store.
		RequestChecksumCalculation:   aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation:   aws.ResponseChecksumValidationWhenRequired,
		ContinueHeaderThresholdBytes: -1,
	}
	if s.credentials != nil {
		o.Credentials = s.credentials
	}
	if s.endpoint != nil {
		o.BaseEndpoint, o.APIOptions = new(s.endpoint.String()), append(o.APIOptions, forCompatibleServer)
	}
	return s3.New(o)
}

func s3Retries(o *retry.StandardOptions) {
	o.MaxAttempts = maxAttempts
	o.RateLimiter = ratelimit.None // after an outage, the default would allow no retries until many requests have succeeded
	o.Backoff = retry.BackoffDelayerFunc(func(attempt int, _ error) (time.Duration, error) {
		delay := backoff.Delay(firstRetryDelay, maxRetryDelay, attempt)
		return delay - rand.N(delay/2), nil
	})
	o.Retryables = slices.Insert(o.Retryables, 0, retry.IsErrorRetryable(retry.IsErrorRetryableFunc(noRetryWithRejectedKeys)))
	o.Retryables = append(o.Retryables,
		retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusRequestTimeout: {}, http.StatusTooManyRequests: {}}},
		retry.RetryableErrorCode{Codes: map[string]struct{}{"OperationAborted": {}, "ConditionalRequestConflict": {},
			"KMS.ThrottlingException": {}, "IncompleteBody": {}, "BadDigest": {}, "XAmzContentSHA256Mismatch": {}}})
}

// rejectsKeys reports whether the server has rejected the credentials with this error code.
func rejectsKeys(code string) bool {
	return slices.Contains([]string{"ExpiredToken", "InvalidToken", "TokenRefreshRequired", "InvalidAccessKeyId", "SignatureDoesNotMatch"}, code)
}

// noRetryWithRejectedKeys keeps the SDK from sending the same credentials again. The method explain renews them first.
func noRetryWithRejectedKeys(err error) aws.Ternary {
	if e, is := errors.AsType[smithy.APIError](err); is && rejectsKeys(e.ErrorCode()) {
		return aws.FalseTernary
	}
	return aws.UnknownTernary
}

// forCompatibleServer omits two additions of the SDK. Proxies and Google's server change Accept-Encoding, which breaks a
// signature that covers it. The parameter x-id is not in the documented API.
func forCompatibleServer(stack *middleware.Stack) error {
	_, _ = stack.Finalize.Remove("DisableAcceptEncodingGzip") // not every operation has it
	return stack.Build.Add(middleware.BuildMiddlewareFunc("OmitOperationID",
		func(ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler) (middleware.BuildOutput, middleware.Metadata, error) {
			u := in.Request.(*smithyhttp.Request).URL
			u.RawQuery = strings.Join(slices.DeleteFunc(strings.Split(u.RawQuery, "&"), func(p string) bool { return strings.HasPrefix(p, "x-id=") }), "&")
			return next.HandleBuild(ctx, in)
		}), middleware.After)
}

// inRegion is an option of each call.
func (s *amazon) inRegion(o *s3.Options) { o.Region = *s.region.Load() }

func (s *amazon) explain(err error) *refusal {
	failed, is := errors.AsType[*smithyhttp.ResponseError](err)
	if !is || failed.Response.Request == nil {
		return nil
	}
	r := newRefusal(failed.HTTPStatusCode())
	if e, is := errors.AsType[smithy.APIError](err); is {
		r.code, r.message = e.ErrorCode(), e.ErrorMessage()
	} else if r.status/100 == 2 {
		r.message, r.fix, r.repeatable = "the response is malformed", "check the endpoint", true
	}
	if r.message == r.code || r.message == "UnknownError" || r.message == http.StatusText(r.status) { // the SDK's substitutes
		r.message = ""
	}
	switch r.code {
	case "NoSuchKey":
		r.is = objects.ErrNotFound
	case "NoSuchBucket":
		r.fix = "create the bucket, or correct its name"
	case "RequestTimeTooSkewed":
		r.fix = "correct the clock of this machine"
	case "InvalidObjectState":
		r.fix = "restore the object from the archive, and exclude the prefix from rules that archive objects"
	}
	if rejectsKeys(r.code) && s.credentials != nil {
		s.credentials.cache.Invalidate()
		r.renewed, r.fix = true, "check the credentials from "+s.credentials.source
	}
	s.learnRegion(r, failed.Response.Response)
	return r
}

// learnRegion follows a refusal that names the bucket's region, which the SDK does not do.
func (s *amazon) learnRegion(r *refusal, response *http.Response) {
	var named struct{ Region string }
	_ = xml.Unmarshal(valueOf(callOf(response.Request.Context()).lastErrorBody.Load()), &named) // a proxy may answer with any text
	region := cmp.Or(response.Header.Get("X-Amz-Bucket-Region"), named.Region)
	// Concurrent requests may have corrected the region already, so the region of this request's signature counts.
	if objects.IsWord(region) && r.status <= http.StatusBadRequest && !strings.Contains(response.Request.Header.Get("Authorization"), "/"+region+"/s3/") {
		r.fix = "the bucket is in the region " + region + ", so name that one"
		if !s.regionFixed {
			s.region.Store(&region)
			r.repeatable = true
		}
	}
}

// s3Call makes a call whose input has no stream.
func s3Call[In, Out any](ctx context.Context, s *amazon, method func(context.Context, *In, ...func(*s3.Options)) (*Out, error), in *In, options ...func(*s3.Options)) (out *Out, err error) {
	err = s.client.do(ctx, plainCall, func(ctx context.Context) (err error) {
		out, err = method(ctx, in, append(options, s.inRegion)...)
		return err
	})
	return out, err
}

func (s *amazon) download(ctx context.Context, key string, from, length int64) (download, error) {
	in := &s3.GetObjectInput{Bucket: &s.bucket, Key: &key}
	if length > 0 {
		in.Range = new(fmt.Sprintf("bytes=%d-%d", from, from+length-1))
	}
	out, err := s.sdk.GetObject(ctx, in, s.inRegion)
	if err != nil {
		return download{}, err
	}
	return newDownload(out.Body, out.ContentRange, out.ContentLength)
}

func (s *amazon) delete(ctx context.Context, keys []string) error {
	for batch := range slices.Chunk(keys, s3MaxDeletes) {
		if len(batch) > 1 && !s.noBatchDelete.Load() {
			left, err := s.deleteBatch(ctx, batch)
			if err != nil {
				return err
			}
			batch = left
		}
		if err := deleteEach(ctx, s.client, batch, s.deleteOne); err != nil {
			return err
		}
	}
	return nil
}

func (s *amazon) deleteOne(ctx context.Context, key string) error {
	_, err := s.sdk.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: &key}, s.inRegion)
	return err
}

// withMD5 replaces the SDK's CRC by the checksum that all servers accept for DeleteObjects.
func withMD5(stack *middleware.Stack) error {
	if _, err := stack.Initialize.Remove("AWSChecksum:SetupInputContext"); err != nil {
		return err
	}
	return smithyhttp.AddContentChecksumMiddleware(stack)
}

// withDeleteResult keeps the page of a proxy from counting as a deletion without errors. Some servers send no document if
// a quiet deletion has no errors, which the SDK would take for a broken response.
func (s *amazon) withDeleteResult(o *s3.Options) {
	const noErrors = "<DeleteResult/>"
	o.HTTPClient = smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
		empty := false
		response, err := s.client.doChecked(r, func(document []byte) error {
			var root struct{ XMLName xml.Name }
			empty = emptyDocument.MatchString(string(document))
			isResult := xml.Unmarshal(document, &root) == nil && (root.XMLName.Local == "DeleteResult" || root.XMLName.Local == "Error")
			if !empty && !isResult {
				return errors.New("the store did not confirm the deletion: check the endpoint")
			}
			return nil
		})
		if empty {
			response.Body, response.ContentLength = io.NopCloser(strings.NewReader(noErrors)), int64(len(noErrors))
		}
		return response, err
	})
}

// emptyDocument matches white space and an XML declaration, which servers send to keep a connection alive.
var emptyDocument = lazyregexp.New(`^\s*(<\?xml[^>]*\?>\s*)?$`)

// deleteBatch returns the keys that the server has not deleted. Single requests then retry them or get their errors.
func (s *amazon) deleteBatch(ctx context.Context, keys []string) (left []string, err error) {
	batch := &types.Delete{Quiet: new(true)}
	for _, key := range keys {
		batch.Objects = append(batch.Objects, types.ObjectIdentifier{Key: &key})
	}
	out, err := s3Call(ctx, s, s.sdk.DeleteObjects, &s3.DeleteObjectsInput{Bucket: &s.bucket, Delete: batch}, s3.WithAPIOptions(withMD5), s.withDeleteResult)
	if r := refusalOf(err); r.code == "NotImplemented" || r.status == http.StatusNotImplemented || r.status == http.StatusMethodNotAllowed {
		s.noBatchDelete.Store(true)
		return keys, nil
	}
	for _, e := range valueOf(out).Errors {
		if !slices.Contains(keys, valueOf(e.Key)) {
			return keys, nil
		}
		left = append(left, *e.Key)
	}
	return left, err
}

func (s *amazon) listPage(ctx context.Context, prefix, token string) ([]objects.Object, string, error) {
	// XML cannot represent every key, so the server is asked to encode them.
	page, err := s.sdk.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: &prefix, ContinuationToken: optional(token),
		EncodingType: types.EncodingTypeUrl}, s.inRegion)
	if err != nil {
		return nil, "", err
	}
	if page.IsTruncated == nil && page.Name == nil && len(page.Contents) == 0 { // the SDK reads any document as an empty list
		return nil, "", errNoList
	}
	list := make([]objects.Object, len(page.Contents))
	for i, o := range page.Contents {
		list[i] = objects.Object{Key: s3DecodeKey(string(page.EncodingType), valueOf(o.Key)), Size: valueOf(o.Size), Modified: valueOf(o.LastModified)}
	}
	if !valueOf(page.IsTruncated) {
		return list, "", nil
	}
	if valueOf(page.NextContinuationToken) == "" {
		return nil, "", fmt.Errorf("%w: it must support ListObjectsV2", errEndlessList)
	}
	return list, *page.NextContinuationToken, nil
}

// s3DecodeKey decodes a key only if the server says that it has encoded it. Some servers ignore that parameter.
func s3DecodeKey(encoding, key string) string {
	if decoded, err := url.QueryUnescape(key); err == nil && encoding == "url" {
		return decoded
	}
	return key
}
