package extensions

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// A partition in Produce that has one of these fields has no other records, so Apache Kafka refuses it.
var (
	// RestoredBatchesTag has batches of a backup, which keep their offsets.
	RestoredBatchesTag = Tag[[]byte]{1_000_025, encodeBytes[[]byte], decodeBytes[[]byte]}
	// SchemasBatchTag has a batch for _schemas-0, which the leader appends only at its own base offset and leader epoch.
	SchemasBatchTag = Tag[[]byte]{1_000_081, encodeBytes[[]byte], decodeBytes[[]byte]}
)

// MirrorTag has a value of gregor.mirror.source, the key that closes a topic. The request is obeyed only while the topic
// has exactly this value, and otherwise fails for that topic with POLICY_VIOLATION. So a mirror that wakes up after a
// promotion changes nothing. The empty value matches no topic.
//
// Its places are the partition of Produce (beside RestoredBatchesTag), the topic of DeleteRecords, OffsetCommit,
// AlterShareGroupOffsets and CreatePartitions, and the resource of IncrementalAlterConfigs. Nodes of Apache Kafka
// ignore it. In Produce, the first batch must begin at the log end, or the error is OFFSET_OUT_OF_RANGE.
var MirrorTag = Tag[string]{1_000_027, encodeBytes[string], decodeBytes[string]}

// FromBackup is the value of gregor.mirror.source while gregor restore fills a topic. RestoredBatchesTag then needs no MirrorTag.
const FromBackup = "backup"

// CredentialTag asks DescribeUserScramCredentials for the keys of each credential. An upsertion of
// AlterUserScramCredentials has the same bytes, and negated iterations, so Apache Kafka refuses it.
var CredentialTag = Tag[ScramKeys]{1_000_026, encodeBytes[ScramKeys], decodeBytes[ScramKeys]}

// ScramKeys has the stored key, the server key and the salt of a credential. Backups store these bytes.
type ScramKeys []byte

// JoinScramKeys is the inverse of ScramKeys.Split.
func JoinScramKeys(stored, server, salt []byte) ScramKeys { return slices.Concat(stored, server, salt) }

// Split returns copies of the parts. `size` is that of the mechanism's hash.
func (k ScramKeys) Split(size int) (stored, server, salt []byte, ok bool) {
	if len(k) < 2*size {
		return nil, nil, nil, false
	}
	k = slices.Clone(k)
	return k[:size], k[size : 2*size], k[2*size:], true
}

// CopiedStateTag of a partition in AlterShareGroupOffsets and InitializeShareGroupState has the progress of a share group
// after the start offset. Apache Kafka ignores it, and stores only the start offset.
var CopiedStateTag = Tag[CopiedState]{1_000_390, encodeCopiedState, decodeCopiedState}

// CopiedState is the state of a share partition, for a copy of its log with the same offsets.
//
//	int64 End | State
type CopiedState struct {
	End   ids.Offset // the state applies only to the records before this offset
	State []byte     // as DescribeShareGroupOffsets has returned it for the original
}

func encodeCopiedState(s CopiedState) []byte { return append(encodeInt64(int64(s.End)), s.State...) }

func decodeCopiedState(data []byte) (CopiedState, error) {
	if len(data) < 8 {
		return CopiedState{}, errLength
	}
	return CopiedState{ids.Offset(binary.BigEndian.Uint64(data)), data[8:]}, nil
}

// CopyTag of a topic in CreateTopics says that the topic will get copies of older records, which are not new to any group.
const CopyTag Flag = 1_000_340

// RestoreTag of a topic in CreateTopics lets it continue records in remote storage. Apache Kafka answers with another topic id.
var RestoreTag = Tag[Identity]{1_000_050, encodeIdentity, decodeIdentity}

// Identity is the id of a new topic, and the first leader epoch of its partitions.
// Setting it needs ALTER on the cluster. Apache Kafka would ignore it, so gregor restore first sends a request that
// only validates, and compares the id in the answer.
//
//	uuid topic | int32 leader epoch
type Identity struct {
	ID    ids.TopicID
	Epoch ids.LeaderEpoch
}

func encodeIdentity(i Identity) []byte { return kbin.AppendInt32(i.ID[:], int32(i.Epoch)) }

func decodeIdentity(data []byte) (Identity, error) {
	if len(data) != 16+4 {
		return Identity{}, fmt.Errorf("must have 20 bytes, not %d", len(data))
	}
	return Identity{ids.TopicID(data), ids.LeaderEpoch(binary.BigEndian.Uint32(data[16:]))}, nil
}
