// Package keyhash finds the partition of a key. Clients hash keys differently, and brokers compact each partition by itself. So
// a new value, or a tombstone, replaces the old one only if it follows the topic's other producers.
package keyhash

import (
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Partitioner is the default of a family of clients.
type Partitioner string

// The partitioners.
const (
	Murmur2 Partitioner = "murmur2"
	CRC32   Partitioner = "crc32"
	FNV1a   Partitioner = "fnv1a"
)

// Help lists the partitioners.
const Help = "murmur2 (Java, franz-go), crc32 (librdkafka) or fnv1a (Sarama)"

// Parse returns the partitioner with a name.
func Parse(text string) (Partitioner, error) {
	if p := Partitioner(text); p == Murmur2 || p == CRC32 || p == FNV1a {
		return p, nil
	}
	return "", fmt.Errorf("%q is no partitioner: write %s", text, Help)
}

var (
	// java keeps no state for records with a key, so all goroutines may use it.
	java   = kgo.StickyKeyPartitioner(nil).ForTopic("")
	sarama = kgo.SaramaCompatHasher(func(key []byte) uint32 {
		h := fnv.New32a()
		h.Write(key)
		return h.Sum32()
	})
	records = sync.Pool{New: func() any { return new(kgo.Record) }}
)

// Partition returns the partition of a key, which must not be nil. The zero value is Murmur2.
func (p Partitioner) Partition(key []byte, partitions int32) int32 {
	switch p {
	case CRC32:
		return int32(crc32.ChecksumIEEE(key) % uint32(partitions))
	case FNV1a:
		return int32(sarama(key, int(partitions)))
	}
	r := records.Get().(*kgo.Record) // kgo exports its hash only for records
	r.Key = key
	partition := java.Partition(r, int(partitions))
	r.Key = nil
	records.Put(r)
	return int32(partition)
}
