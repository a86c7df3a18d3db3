package conn

import "time"

const (
	// regionVerifiedFor is the time for which a region is sent without another verification. While a reply waits for a
	// slow client, its pages may leave the page cache, and the disk may return other bytes.
	regionVerifiedFor = time.Second
	// lateVerifyBytes is the length that one such verification covers at least.
	lateVerifyBytes = 1 << 20
)

// verifiedPart is the part of a region that may be sent. The handler has verified the whole region before its reply.
type verifiedPart struct {
	region   Region
	from, to int64 // positions in the file, at which batches begin or end
	at       time.Time
}

func wholeRegion(r Region, replied time.Time) verifiedPart {
	return verifiedPart{region: r, from: r.Off, to: r.Off + int64(r.Len), at: replied}
}

// sendable returns how many of the n bytes at a position may be sent now, at least one. Positions must not decrease.
func (v *verifiedPart) sendable(pos int64, n int) (_ int, err error) {
	r := &v.region
	if r.Owner == nil {
		return n, nil
	}
	if pos >= v.to || time.Since(v.at) >= regionVerifiedFor {
		v.from, v.to, err = r.Owner.VerifyPart(r.File, v.from, r.Off+int64(r.Len), pos, lateVerifyBytes)
		if err != nil {
			return 0, r.failedAt(pos, err)
		}
		v.at = time.Now()
	}
	return int(min(int64(n), v.to-pos)), nil
}
