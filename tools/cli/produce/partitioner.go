package produce

import (
	"hash/crc32"
	"hash/fnv"

	"github.com/twmb/franz-go/pkg/kgo"
)

const partitionerHelp = "murmur2 (Java, franz-go), crc32 (librdkafka) or fnv1a (Sarama)"

// hashers has the default partitioners of the common clients. nil is that of kgo.
var hashers = map[string]kgo.PartitionerHasher{
	"murmur2": nil,
	"crc32":   func(key []byte, n int) int { return int(crc32.ChecksumIEEE(key) % uint32(n)) },
	"fnv1a": kgo.SaramaCompatHasher(func(key []byte) uint32 {
		h := fnv.New32a()
		h.Write(key)
		return h.Sum32()
	}),
}

// keepingPartitioner is kgo's default partitioner, except that a record with a partition keeps it. A record that is
// sent again thus cannot follow later lines in another partition.
type keepingPartitioner struct {
	kgo.TopicBackupPartitioner
	hasher kgo.PartitionerHasher
}

// ForTopic implements kgo.Partitioner.
func (p keepingPartitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return keepingPartitioner{TopicBackupPartitioner: kgo.UniformBytesPartitioner(64<<10, true, true, p.hasher).ForTopic(topic).(kgo.TopicBackupPartitioner)}
}

// RequiresConsistency implements kgo.TopicPartitioner.
func (p keepingPartitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || p.TopicBackupPartitioner.RequiresConsistency(r)
}

// PartitionByBackup implements kgo.TopicBackupPartitioner.
func (p keepingPartitioner) PartitionByBackup(r *kgo.Record, n int, backup kgo.TopicBackupIter) int {
	if r.Partition >= 0 {
		return int(r.Partition)
	}
	return p.TopicBackupPartitioner.PartitionByBackup(r, n, backup)
}
