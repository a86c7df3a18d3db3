package remote

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// layout maps segments to objects. The key of an object is the segment's stem and a suffix.
type layout interface {
	// folder returns the start of the keys of a partition. It ends with a slash.
	folder(p catalog.Partition) string
	// root returns the start of all keys. A topic's name follows it.
	root() string
	// marks returns the start of the keys of owners.go.
	marks() string
	// parseFolder is the inverse of folder, for a name without the root and the last slash.
	parseFolder(name string) (catalog.Partition, bool)
	stem(seg *catalog.Segment) (string, error)
	// suffixes returns the suffixes of a segment's objects, and how many of the first ones every segment has. The
	// first object is uploaded last and deleted first.
	suffixes() (all []string, required int)

	upload(ctx context.Context, seg *catalog.Segment, f Files, log *checkedLog) (custom []byte, err error)
	manifest(ctx context.Context, seg *catalog.Segment) (*manifest, error)
	// index downloads one of the files beside the log. It returns nil for a transaction index that does not exist.
	index(ctx context.Context, m *manifest, k kind) ([]byte, error)
	// describe completes a segment of which the partition, the id and the start are known. It reports false if the
	// layout stores no description.
	describe(ctx context.Context, seg *catalog.Segment) (bool, error)
}

const logSuffix = ".log"

// segmentName returns the last part of a segment's stem, which both layouts share.
func segmentName(seg *catalog.Segment) string { return fmt.Sprintf("%020d-%s", seg.Start, seg.ID) }

// idLength is the length of a UUID as text.
const idLength = 22

// parseObjectName parses the part of a key after the last slash.
func parseObjectName(name string) (start ids.Offset, id ids.UUID, suffix string, ok bool) {
	const digits = 20
	if len(name) <= digits+1+idLength || name[digits] != '-' {
		return 0, id, "", false
	}
	n, err := strconv.ParseUint(name[:digits], 10, 63)
	id, ok = parseID(name[digits+1:][:idLength])
	return ids.Offset(n), id, name[digits+1+idLength:], ok && err == nil
}

func parseID(text string) (ids.UUID, bool) {
	id, err := ids.ParseUUID(text)
	return id, err == nil && id.String() == text
}

// cutTopicID splits "<rest>-<topic id>". Both parts may contain dashes.
func cutTopicID(name string) (rest string, id ids.TopicID, ok bool) {
	at := len(name) - idLength - 1
	if at < 1 || name[at] != '-' || strings.Contains(name, "/") {
		return "", id, false
	}
	u, ok := parseID(name[at+1:])
	return name[:at], ids.TopicID(u), ok
}

func parsePartitionNumber(text string) (int32, bool) {
	n, err := strconv.Atoi(text)
	return int32(n), err == nil && n >= 0 && n <= math.MaxInt32 && strconv.Itoa(n) == text
}

// index returns the content of the file of the given kind.
func (f *Files) index(k kind) []byte {
	return [indexKinds][]byte{f.OffsetIndex, f.TimeIndex, f.Producers, f.Epochs, f.TxnIndex}[k]
}
