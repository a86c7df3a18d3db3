package cloud

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

const (
	binaryType = "application/octet-stream"
	// s3UploadMark names the metadata by which an upload in parts recognizes its object.
	s3UploadMark = "gregor-upload"
)

// s3Checksum has one of the two sums, in Base64. Servers that know no CRC verify an MD5.
type s3Checksum struct{ md5, crc *string }

func (s *amazon) checksum(body *io.SectionReader) (s3Checksum, error) {
	if s.sendCRC {
		sum, err := digest(newCRC32C(), body)
		return s3Checksum{crc: new(base64.StdEncoding.EncodeToString(sum))}, err
	}
	sum, err := digest(md5.New(), body)
	return s3Checksum{md5: new(base64.StdEncoding.EncodeToString(sum))}, err
}

// namedAlgorithm returns the header x-amz-sdk-checksum-algorithm, which Object Lock requires of an upload without an MD5.
func (s *amazon) namedAlgorithm() types.ChecksumAlgorithm {
	if s.sendCRC && s.client.writeOnce {
		return types.ChecksumAlgorithmCrc32c
	}
	return ""
}

// confirm compares the checksum with the response, because a server may ignore it. A response without an ETag is not from
// an S3 server. An ETag is the MD5 only if it looks like one, and the server does not encrypt the object.
func (c s3Checksum) confirm(etag, crc *string, encryption types.ServerSideEncryption) error {
	if valueOf(etag) == "" {
		return repeatable{errUnconfirmed}
	}
	if c.crc != nil && valueOf(crc) != "" && *c.crc != *crc {
		return repeatable{errOtherChecksum}
	}
	sum, err := hex.DecodeString(strings.Trim(*etag, `"`))
	if err != nil || len(sum) != md5.Size || c.md5 == nil || encryption != "" || *c.md5 == base64.StdEncoding.EncodeToString(sum) {
		return nil
	}
	return repeatable{fmt.Errorf("%w: if the server's ETags are not MD5 sums, set rsm.config.storage.aws.checksum.check.enabled=true", errOtherChecksum)}
}

// withData is an option of the calls that send data. Without TLS the SDK would hash them with SHA-256, also on loopback.
func (s *amazon) withData(o *s3.Options) {
	if !s.signBodies {
		o.APIOptions = append(o.APIOptions, v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)
	}
}

func (s *amazon) putWhole(ctx context.Context, key string, body *io.SectionReader) error {
	sum, err := s.checksum(body)
	if err != nil {
		return err
	}
	return s.createObject(ctx, plainCall, func(ctx context.Context, ifNoneMatch *string) error {
		out, err := s.sdk.PutObject(ctx, &s3.PutObjectInput{Bucket: &s.bucket, Key: &key, Body: fromStart(body), ContentType: new(binaryType),
			StorageClass: s.storageClass, ContentMD5: sum.md5, ChecksumCRC32C: sum.crc, ChecksumAlgorithm: s.namedAlgorithm(),
			IfNoneMatch: ifNoneMatch}, s.inRegion, s.withData)
		if err != nil {
			return err
		}
		return sum.confirm(out.ETag, out.ChecksumCRC32C, out.ServerSideEncryption)
	})
}

func (s *amazon) beginUpload(ctx context.Context, key string) (upload, error) {
	u := &s3Upload{store: s, key: key, mark: rand.Text()}
	in := &s3.CreateMultipartUploadInput{Bucket: &s.bucket, Key: &key, ContentType: new(binaryType), StorageClass: s.storageClass,
		Metadata: map[string]string{s3UploadMark: u.mark}}
	if s.sendCRC {
		in.ChecksumAlgorithm = types.ChecksumAlgorithmCrc32c
	}
	out, err := s3Call(ctx, s, s.sdk.CreateMultipartUpload, in)
	if u.id = valueOf(valueOf(out).UploadId); err == nil && u.id == "" {
		err = errors.New("the response has no upload id: check the endpoint")
	}
	return u, err
}

type s3Upload struct {
	store         *amazon
	key, id, mark string

	mu    sync.Mutex
	parts []types.CompletedPart
}

func (u *s3Upload) putPart(ctx context.Context, p part) error {
	s, number := u.store, int32(p.number)
	sum, err := s.checksum(p.body)
	if err != nil {
		return err
	}
	return s.client.do(ctx, plainCall, func(ctx context.Context) error {
		out, err := s.sdk.UploadPart(ctx, &s3.UploadPartInput{Bucket: &s.bucket, Key: &u.key, UploadId: &u.id, PartNumber: &number,
			Body: fromStart(p.body), ContentMD5: sum.md5, ChecksumCRC32C: sum.crc, ChecksumAlgorithm: s.namedAlgorithm()}, s.inRegion, s.withData)
		if err == nil {
			err = sum.confirm(out.ETag, out.ChecksumCRC32C, out.ServerSideEncryption)
		}
		if err != nil {
			return err
		}
		u.mu.Lock()
		defer u.mu.Unlock()
		u.parts = append(u.parts, types.CompletedPart{PartNumber: &number, ETag: out.ETag, ChecksumCRC32C: sum.crc})
		return nil
	})
}

func (u *s3Upload) finish(ctx context.Context, _ int) error {
	s := u.store
	slices.SortFunc(u.parts, func(a, b types.CompletedPart) int { return cmp.Compare(*a.PartNumber, *b.PartNumber) })
	err := s.createObject(ctx, slowCall, func(ctx context.Context, ifNoneMatch *string) error {
		out, err := s.sdk.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{Bucket: &s.bucket, Key: &u.key, UploadId: &u.id,
			MultipartUpload: &types.CompletedMultipartUpload{Parts: u.parts}, IfNoneMatch: ifNoneMatch}, s.inRegion)
		if err == nil && valueOf(out.ETag) == "" {
			return repeatable{errUnconfirmed}
		}
		return err
	})
	// Either an attempt whose response was lost has completed the upload, or somebody has aborted it.
	if refusalOf(err).code == "NoSuchUpload" {
		if out, err := s3Call(ctx, s, s.sdk.HeadObject, &s3.HeadObjectInput{Bucket: &s.bucket, Key: &u.key}); err == nil && out.Metadata[s3UploadMark] == u.mark {
			return nil
		}
	}
	return err
}

func (u *s3Upload) abort(ctx context.Context) error {
	s := u.store
	_, err := s3Call(ctx, s, s.sdk.AbortMultipartUpload, &s3.AbortMultipartUploadInput{Bucket: &s.bucket, Key: &u.key, UploadId: &u.id})
	if refusalOf(err).code == "NoSuchUpload" {
		return nil
	}
	return err
}
