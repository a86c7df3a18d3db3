package remote

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

const (
	maxManifestBytes = 16 << 20
	maxIndexBytes    = 128 << 20
	unknownSize      = -1
)

// manifest says how a segment is stored. It is immutable after its upload or download.
type manifest struct {
	stem       string
	size       int64 // of the log file
	chunkSize  int64 // before compression and encryption
	compressed bool
	chunkEnds  []int64 // with compression: where each chunk ends in the object
	encryption *encryptionJSON
	cipher     *chunkCipher

	indexes     [indexKinds]indexRange
	hasTxnIndex bool
	checksums   []uint32         // CRC-32C of each index; nil if gregor did not write the segment
	described   *catalog.Segment // without its partition; nil if the manifest has no description
	// batchEpochs has the leader epoch of every batch. It is nil unless gregor's upload has seen that: the epochs of a
	// segment may differ from its batches before the log start, or after the loss of the checkpoint file.
	batchEpochs []epochs.Entry
}

type indexRange struct{ position, size int64 }

type manifestJSON struct {
	Version     string               `json:"version"`
	ChunkIndex  chunkIndexJSON       `json:"chunkIndex"`
	Indexes     indexesJSON          `json:"segmentIndexes"`
	Compression bool                 `json:"compression"`
	Encryption  *encryptionJSON      `json:"encryption,omitempty"`
	Segment     *segmentMetadataJSON `json:"remoteLogSegmentMetadata"`
}

type chunkIndexJSON struct {
	Type           string `json:"type"`
	ChunkSize      int64  `json:"originalChunkSize"`
	FileSize       int64  `json:"originalFileSize"`
	StoredSize     *int64 `json:"transformedChunkSize,omitempty"`
	LastStoredSize *int64 `json:"finalTransformedChunkSize,omitempty"`
	Table          []byte `json:"transformedChunks,omitempty"`
}

type indexesJSON struct {
	Offset    *indexJSON `json:"offset"`
	Timestamp *indexJSON `json:"timestamp"`
	Producers *indexJSON `json:"producerSnapshot"`
	Epochs    *indexJSON `json:"leaderEpoch"`
	// Txn is raw, because a missing field is an error and null is not.
	Txn json.RawMessage `json:"transaction"`
}

type indexJSON struct {
	Position int32 `json:"position"`
	Size     int32 `json:"size"`
}

type encryptionJSON struct {
	DataKey    string `json:"dataKey"`
	Additional []byte `json:"aad"`
}

type segmentMetadataJSON struct {
	ID struct {
		Partition struct {
			TopicID string `json:"topicId"`
			Name    struct {
				Topic     string `json:"topic"`
				Partition int32  `json:"partition"`
			} `json:"topicPartition"`
		} `json:"topicIdPartition"`
		ID string `json:"id"`
	} `json:"remoteLogSegmentId"`
	Start        ids.Offset                     `json:"startOffset"`
	Last         ids.Offset                     `json:"endOffset"`
	MaxTimestamp int64                          `json:"maxTimestampMs"`
	Broker       ids.NodeID                     `json:"brokerId"`
	EventTime    int64                          `json:"eventTimestampMs"`
	Epochs       map[ids.LeaderEpoch]ids.Offset `json:"segmentLeaderEpochs"`
	NoAborts     bool                           `json:"txnIdxEmpty"`
	// These are gregor's additions. The plugin refuses unknown fields everywhere except in this object.
	EpochsMatch bool     `json:"gregorEpochsMatchBatches,omitempty"`
	Checksums   []uint32 `json:"gregorIndexChecksums,omitempty"`
}

func (m *manifest) encode(seg *catalog.Segment) ([]byte, error) {
	place := func(k kind) *indexJSON { return &indexJSON{int32(m.indexes[k].position), int32(m.indexes[k].size)} }
	j := manifestJSON{
		Version:     "1",
		ChunkIndex:  chunkIndexJSON{Type: "fixed", ChunkSize: m.chunkSize, FileSize: m.size},
		Indexes:     indexesJSON{Offset: place(offsetIndex), Timestamp: place(timeIndex), Producers: place(producerSnapshot), Epochs: place(epochCheckpoint)},
		Compression: m.compressed,
		Encryption:  m.encryption,
		Segment: &segmentMetadataJSON{Start: seg.Start, Last: seg.Last, MaxTimestamp: seg.MaxTimestamp, Broker: seg.Broker,
			EventTime: seg.EventTime, Epochs: map[ids.LeaderEpoch]ids.Offset{}, NoAborts: seg.NoAborts,
			EpochsMatch: m.batchEpochs != nil, Checksums: m.checksums},
	}
	if m.compressed {
		j.ChunkIndex.Type, j.ChunkIndex.Table = "variable", encodeChunkTable(m.chunkEnds)
	} else {
		full, last := m.fixedChunkSizes()
		j.ChunkIndex.StoredSize, j.ChunkIndex.LastStoredSize = &full, &last
	}
	if m.hasTxnIndex {
		var err error
		if j.Indexes.Txn, err = json.Marshal(place(txnIndex)); err != nil {
			return nil, err
		}
	}
	id := &j.Segment.ID
	id.ID, id.Partition.TopicID = seg.ID.String(), seg.Partition.TopicID.String()
	id.Partition.Name.Topic, id.Partition.Name.Partition = seg.Partition.Topic, seg.Partition.Partition
	for _, e := range seg.Epochs {
		j.Segment.Epochs[e.Epoch] = e.Start
	}
	return json.Marshal(j)
}

func parseManifest(text []byte) (*manifest, error) {
	var j manifestJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return nil, err
	}
	if j.Version != "1" {
		return nil, fmt.Errorf("the version is %.16q, not \"1\"", j.Version)
	}
	m := &manifest{size: j.ChunkIndex.FileSize, chunkSize: j.ChunkIndex.ChunkSize, compressed: j.Compression, encryption: j.Encryption}
	if err := m.setChunks(j.ChunkIndex); err != nil {
		return nil, err
	}
	if err := m.setIndexes(j.Indexes); err != nil {
		return nil, err
	}
	if j.Segment == nil {
		// An unknown field may be the description with a damaged name. The checksums of the indexes would then be lost.
		strict := json.NewDecoder(bytes.NewReader(text))
		strict.DisallowUnknownFields()
		return m, strict.Decode(&j)
	}
	// The description may have unknown fields, so a damaged name would turn a verification off.
	if j.Segment.Checksums == nil && hasHalfOf(text, "gregorIndexChecksums") || !j.Segment.EpochsMatch && hasHalfOf(text, "gregorEpochsMatchBatches") {
		return nil, errors.New("the name of a field is damaged")
	}
	return m, m.setDescription(j.Segment)
}

// hasHalfOf reports whether a text has a field whose name begins or ends like the given one.
func hasHalfOf(text []byte, name string) bool {
	half := len(name) / 2
	return bytes.Contains(text, []byte(`,"`+name[:half])) || bytes.Contains(text, []byte(name[half:]+`":`))
}

func (m *manifest) setChunks(j chunkIndexJSON) (err error) {
	if m.size < 0 || m.size > math.MaxInt32 || m.chunkSize < 1 || m.chunkSize > math.MaxInt32 {
		return fmt.Errorf("a file of %d bytes in chunks of %d is impossible", m.size, m.chunkSize)
	}
	switch {
	case j.Type == "variable" && m.compressed:
		m.chunkEnds, err = parseChunkTable(j.Table, m.chunks(), maxStoredChunk(min(m.chunkSize, m.size)))
		return err
	case j.Type != "fixed" || m.compressed:
		return fmt.Errorf("the chunk index %.16q does not fit compression=%t", j.Type, m.compressed)
	case j.StoredSize == nil || j.LastStoredSize == nil:
		return errors.New("the sizes of the chunks are missing")
	}
	// The size of a full chunk means nothing if there is none.
	if full, last := m.fixedChunkSizes(); *j.LastStoredSize != last || m.chunks() > 1 && *j.StoredSize != full {
		return fmt.Errorf("chunks of %d and %d bytes do not fit the file", *j.StoredSize, *j.LastStoredSize)
	}
	return nil
}

func (m *manifest) setIndexes(j indexesJSON) error {
	var txn *indexJSON
	if err := json.Unmarshal(j.Txn, &txn); err != nil {
		return fmt.Errorf("the place of the %s: %w", txnIndex, err)
	}
	m.hasTxnIndex = txn != nil
	for k, at := range []*indexJSON{j.Offset, j.Timestamp, j.Producers, j.Epochs, cmp.Or(txn, &indexJSON{})} {
		if at == nil || at.Position < 0 || at.Size < 0 || at.Size > maxIndexBytes {
			return fmt.Errorf("the place of the %s is missing or impossible", kind(k))
		}
		m.indexes[k] = indexRange{int64(at.Position), int64(at.Size)}
	}
	return nil
}

func (m *manifest) setDescription(j *segmentMetadataJSON) error {
	id, ok := parseID(j.ID.ID)
	if !ok || j.Start < 0 || j.Last < j.Start || j.Last == math.MaxInt64 || j.Checksums != nil && len(j.Checksums) != int(indexKinds) ||
		j.EpochsMatch && len(j.Epochs) == 0 {
		return errors.New("the description of the segment is invalid")
	}
	m.checksums = j.Checksums
	m.described = &catalog.Segment{ID: id, Start: j.Start, Last: j.Last, MaxTimestamp: j.MaxTimestamp, Broker: j.Broker,
		EventTime: j.EventTime, Size: m.size, NoAborts: m.indexes[txnIndex].size == 0}
	for epoch, start := range j.Epochs {
		m.described.Epochs = append(m.described.Epochs, epochs.Entry{Epoch: epoch, Start: start})
	}
	slices.SortFunc(m.described.Epochs, func(a, b epochs.Entry) int { return cmp.Compare(a.Epoch, b.Epoch) })
	if j.EpochsMatch {
		m.batchEpochs = m.described.Epochs
	}
	return nil
}

// memory estimates the bytes that the manifest takes in the cache.
func (m *manifest) memory() int64 {
	n := 1024 + 8*len(m.chunkEnds)
	if m.described != nil {
		n += 16 * len(m.described.Epochs)
	}
	if m.encryption != nil {
		n += 1024 + len(m.encryption.DataKey) + len(m.encryption.Additional)
	}
	return int64(n)
}
