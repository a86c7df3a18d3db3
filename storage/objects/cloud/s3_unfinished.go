package cloud

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

type unfinishedUpload struct {
	key, id string
	began   time.Time
}

func (s *amazon) abortUploads(ctx context.Context, prefix string, before time.Time) (aborted int, err error) {
	uploads, err := s.listUploads(ctx, prefix, prefix)
	// MinIO lists the uploads of one whole key or of the whole bucket, but none for a prefix.
	if err == nil && len(uploads) == 0 && prefix != "" && s.endpoint != nil {
		if uploads, err = s.listUploads(ctx, "", prefix); refusalOf(err).status/100 == 4 {
			return 0, nil // the permissions may cover only the prefix
		}
	}
	if err != nil {
		return 0, err
	}
	s.undated.date(prefix, uploads, time.Now())
	for _, u := range uploads {
		if u.began.Before(before) {
			if err := (&s3Upload{store: s, key: u.key, id: u.id}).abort(ctx); err != nil {
				return aborted, err
			}
			aborted++
		}
	}
	return aborted, nil
}

// listUploads asks for the uploads below `asked`, and returns those below prefix. It does not ask for encoded keys, because
// SeaweedFS then says that it has encoded them and has not.
func (s *amazon) listUploads(ctx context.Context, asked, prefix string) (uploads []unfinishedUpload, err error) {
	in := &s3.ListMultipartUploadsInput{Bucket: &s.bucket, Prefix: optional(asked)}
	for {
		page, err := s3Call(ctx, s, s.sdk.ListMultipartUploads, in)
		if err != nil {
			return nil, err
		}
		for _, listed := range page.Uploads {
			u := unfinishedUpload{valueOf(listed.Key), valueOf(listed.UploadId), valueOf(listed.Initiated)}
			if u.id != "" && strings.HasPrefix(u.key, prefix) { // without an id the abort would delete the object
				uploads = append(uploads, u)
			}
		}
		if !valueOf(page.IsTruncated) {
			return uploads, nil
		}
		if valueOf(page.NextKeyMarker) == valueOf(in.KeyMarker) && valueOf(page.NextUploadIdMarker) == valueOf(in.UploadIdMarker) {
			return nil, errEndlessList
		}
		in.KeyMarker, in.UploadIdMarker = page.NextKeyMarker, page.NextUploadIdMarker
	}
}

// undatedUploads is for servers such as SeaweedFS that do not say when an upload began. The time at which it was first
// listed counts instead.
type undatedUploads struct {
	mu        sync.Mutex
	firstSeen map[unfinishedUpload]time.Time
}

// date adds the missing times to all uploads of a prefix, and forgets the uploads that have ended.
func (d *undatedUploads) date(prefix string, uploads []unfinishedUpload, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	listed := map[unfinishedUpload]time.Time{}
	for i, u := range uploads {
		if u.began.IsZero() {
			seen, known := d.firstSeen[u]
			if !known {
				seen = now
			}
			listed[u], uploads[i].began = seen, seen
		}
	}
	maps.DeleteFunc(d.firstSeen, func(u unfinishedUpload, _ time.Time) bool { return strings.HasPrefix(u.key, prefix) })
	if d.firstSeen == nil {
		d.firstSeen = listed
	} else {
		maps.Copy(d.firstSeen, listed)
	}
}
