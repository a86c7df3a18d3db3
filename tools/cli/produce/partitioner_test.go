package produce

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// kcat has chosen these of 7 partitions, with librdkafka's partitioners consistent_random, fnv1a_random and murmur2_random.
func TestKeysGoWhereLibrdkafkaPutsThem(t *testing.T) {
	for name, want := range map[string][]int{"crc32": {3, 5, 2}, "fnv1a": {2, 5, 1}, "murmur2": {6, 0, 5}} {
		p := keepingPartitioner{hasher: hashers[name]}.ForTopic("t").(keepingPartitioner)
		for i, key := range []string{"Müller", "ann", "bob"} {
			if got := p.PartitionByBackup(&kgo.Record{Key: []byte(key), Partition: -1}, 7, nil); got != want[i] {
				t.Errorf("%s puts %s into partition %d, want %d", name, key, got, want[i])
			}
		}
	}
}
