package remote

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/throttle"
)

// aivenLayout is the layout of Aiven's plugin: the log in chunks, all indexes in one object, and a manifest.
//
// A key is <prefix><topic>-<topic id>/<partition>/<start offset, 20 digits>-<segment id><suffix>. The prefix is the
// path of gregor.remote.storage.url, followed by rsm.config.key.prefix. Each attempt to copy a segment has its own id.
// The suffixes are:
//   - .rsm-manifest: JSON of version "1". The manifest, not the configuration, says how the other objects are read.
//   - .log: the log file in chunks of rsm.config.chunk.size, which are cut regardless of batches.
//   - .indexes: the offset index, the time index, the producer snapshot, the leader epochs, and the transaction index
//     if there is one. Each is encrypted like one chunk, and never compressed. An empty one takes 0 bytes.
//
// The manifest is uploaded last and deleted first, so an interrupted copy or deletion never looks complete.
//
// A chunk is first compressed and then encrypted; both steps are optional. Compression makes one zstd frame, which must
// state its content size. AES-256-GCM makes a nonce of 12 bytes, the ciphertext and a tag of 16 bytes. Each segment has
// a random key and 32 random bytes of additional data.
//
// The fields of the manifest are:
//   - chunkIndex: originalChunkSize, originalFileSize, and the stored sizes. The type "fixed" has transformedChunkSize
//     and finalTransformedChunkSize. The type "variable" has transformedChunks, the base64 of encodeChunkTable.
//   - segmentIndexes: position and size of offset, timestamp, producerSnapshot, leaderEpoch and transaction. The last
//     may be null.
//   - compression: true or false.
//   - encryption, if it is used: aad, and dataKey as <key pair id>:<base64>, wrapped with RSA-OAEP and SHA3-512.
//   - remoteLogSegmentMetadata: the segment's ids, offsets, largest timestamp and leader epochs, from which lost
//     metadata can be rebuilt. gregor adds gregorIndexChecksums, the CRC-32C of the five indexes before encryption. It
//     adds gregorEpochsMatchBatches if each batch had the leader epoch of its offset; reads then verify that.
//
// With rsm.config.custom.metadata.fields.include, the record that finishes a copy has tagged fields: 0 is the size of
// the three objects (varlong), 1 the prefix, and 2 the key without prefix and suffix (compact strings).
type aivenLayout struct {
	store        objects.Store
	prefix       string
	chunkSize    int64
	compress     bool
	heuristic    bool     // do not compress a segment whose first batch is compressed
	keys         *keyRing // nil without encryption
	customFields [customTagCount]bool
	limiter      throttle.Throttle
}

const (
	manifestSuffix = ".rsm-manifest"
	indexesSuffix  = ".indexes"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (l *aivenLayout) root() string { return l.prefix }

func (l *aivenLayout) marks() string { return l.prefix }

func (l *aivenLayout) folder(p catalog.Partition) string {
	return fmt.Sprintf("%s%s-%s/%d/", l.prefix, p.Topic, p.TopicID, p.Partition)
}

func (l *aivenLayout) parseFolder(name string) (p catalog.Partition, ok bool) {
	name, number, _ := strings.Cut(name, "/")
	if p.Topic, p.TopicID, ok = cutTopicID(name); ok {
		p.Partition, ok = parsePartitionNumber(number)
	}
	return p, ok
}

// keyWithoutPrefix returns the stem that the settings give to a segment, without the prefix.
func (l *aivenLayout) keyWithoutPrefix(seg *catalog.Segment) string {
	return l.folder(seg.Partition)[len(l.prefix):] + segmentName(seg)
}

// stem prefers the custom metadata to the settings, so that segments remain readable after key.prefix has changed.
func (l *aivenLayout) stem(seg *catalog.Segment) (string, error) {
	c := customMetadata{prefix: l.prefix, key: l.keyWithoutPrefix(seg)}
	if !c.decode(seg.Custom) {
		return "", corrupt(l.prefix+l.keyWithoutPrefix(seg), "the segment's custom metadata is invalid")
	}
	return c.prefix + c.key, nil
}

func (l *aivenLayout) suffixes() ([]string, int) {
	return []string{manifestSuffix, logSuffix, indexesSuffix}, 3
}

func (l *aivenLayout) upload(ctx context.Context, seg *catalog.Segment, f Files, log *checkedLog) ([]byte, error) {
	key := l.keyWithoutPrefix(seg)
	m := &manifest{stem: l.prefix + key, size: seg.Size, chunkSize: l.chunkSize}
	m.compressed = l.compress && seg.Size > 0 && !(l.heuristic && log.startsCompressed())
	var err error
	if l.keys != nil {
		if m.cipher, m.encryption, err = l.keys.newDataKey(); err != nil {
			return nil, err
		}
	}
	log.limiter = &l.limiter
	if err := l.uploadLog(ctx, m, log); err != nil {
		return nil, err
	}
	if log.matchesEpochs() {
		m.batchEpochs = seg.Epochs
	}
	indexes := m.packIndexes(f)
	if err := l.store.Put(ctx, m.stem+indexesSuffix, bytes.NewReader(indexes), int64(len(indexes))); err != nil {
		return nil, err
	}
	text, err := m.encode(seg)
	if err != nil {
		return nil, err
	}
	if err := l.store.Put(ctx, m.stem+manifestSuffix, bytes.NewReader(text), int64(len(text))); err != nil {
		return nil, err
	}
	c := customMetadata{m.storedSize() + int64(len(indexes)+len(text)), l.prefix, key}
	return c.encode(l.customFields), nil
}

func (l *aivenLayout) uploadLog(ctx context.Context, m *manifest, log *checkedLog) error {
	if !m.transformed() && log.verified {
		return l.store.Put(ctx, m.stem+logSuffix, log.file, m.size)
	}
	if !m.transformed() {
		return l.store.Put(ctx, m.stem+logSuffix, log, m.size)
	}
	if m.compressed && m.chunks() > maxChunks {
		return fmt.Errorf("a segment of %d bytes would have more than %d chunks: raise rsm.config.chunk.size", m.size, maxChunks)
	}
	chunks := newChunkEncoder(m, log)
	defer chunks.close()
	_, err := l.store.PutStream(ctx, m.stem+logSuffix, chunks)
	return err
}

// packIndexes returns the content of the object with the indexes, and records their places.
func (m *manifest) packIndexes(f Files) (packed []byte) {
	for k := range indexKinds {
		b, at := f.index(k), len(packed)
		if m.cipher != nil && len(b) > 0 {
			packed = m.cipher.seal(packed, b)
		} else {
			packed = append(packed, b...)
		}
		m.indexes[k] = indexRange{int64(at), int64(len(packed) - at)}
		m.checksums = append(m.checksums, crc32.Checksum(b, castagnoli))
	}
	m.hasTxnIndex = f.TxnIndex != nil
	return packed
}

func (l *aivenLayout) readManifest(ctx context.Context, seg *catalog.Segment) (*manifest, error) {
	stem, err := l.stem(seg)
	if err != nil {
		return nil, err
	}
	text, err := l.store.GetAll(ctx, stem+manifestSuffix, maxManifestBytes)
	if err != nil {
		return nil, err
	}
	m, err := parseManifest(text)
	if err != nil {
		return nil, corrupt(stem+manifestSuffix, "%v", err)
	}
	m.stem = stem
	if d := m.described; d != nil && (d.ID != seg.ID || d.Start != seg.Start) {
		return nil, corrupt(stem+manifestSuffix, "it describes the segment %s", segmentName(d))
	}
	return m, nil
}

func (l *aivenLayout) manifest(ctx context.Context, seg *catalog.Segment) (*manifest, error) {
	m, err := l.readManifest(ctx, seg)
	if err != nil {
		return nil, err
	}
	if m.size != seg.Size {
		return nil, corrupt(m.stem+manifestSuffix, "it describes %d bytes, but the segment has %d", m.size, seg.Size)
	}
	if m.encryption != nil {
		m.cipher, err = l.keys.openDataKey(m.stem+manifestSuffix, m.encryption)
	}
	return m, err
}

func (l *aivenLayout) index(ctx context.Context, m *manifest, k kind) ([]byte, error) {
	key, at := m.stem+indexesSuffix, m.indexes[k]
	var b []byte
	if at.size > 0 {
		b = make([]byte, at.size)
		err := l.store.Get(ctx, key, at.position, b)
		if err != nil {
			return nil, err
		}
		if m.cipher != nil {
			if b, err = m.cipher.open(b); err != nil {
				return nil, corrupt(key, "the %s: %v", k, err)
			}
		}
	}
	if m.checksums != nil && crc32.Checksum(b, castagnoli) != m.checksums[k] {
		return nil, corrupt(key, "the checksum of the %s does not match", k)
	}
	return b, nil
}

func (l *aivenLayout) describe(ctx context.Context, seg *catalog.Segment) (bool, error) {
	m, err := l.readManifest(ctx, seg)
	if err != nil {
		return false, err
	}
	if m.described == nil {
		seg.Size = m.size
		return false, nil
	}
	m.described.Partition = seg.Partition
	*seg = *m.described
	return true, nil
}
