// Package clients installs widely used client libraries and runs the same round trip through each of
// them. It also contains the scenarios that tests/integration and tests/interop share. Apache Kafka's
// responses to these scenarios are recorded in testdata.
//
// The round trip runs once per codec:
//
//   - A producer writes count records with acks=all to the topic clients-NAME-CODEC,
//     which the caller has created with three partitions.
//   - A first consumer of group-NAME-CODEC reads at least two fifths of the records,
//     commits and leaves.
//   - A second consumer resumes from the commit, reads to the end and commits.
//
// Record i has the key "k"+(i mod 1000), the value "i:" twelve times, and one header seq="i". The
// checksum is the sum of the CRC-32 of key, value and header over all records that the consumers have
// read. The order of the records does not change the checksum, but every lost, repeated or changed
// record does. Each program prints one line per codec, which Parse reads.
//
// Everything is installed below the cache folder with pinned versions. If a tool is not on the
// machine, installers return a Missing error, and callers count a skip.
package clients

import (
	"bufio"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// Codecs are the compression types that every client must support.
var Codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// Missing is the error for a tool that is not on this machine. `Why` says what is skipped without this
// tool.
type Missing struct{ Tool, Why string }

func (m Missing) Error() string { return m.Tool + " is missing: " + m.Why }

// Result is what a client reports for one codec.
type Result struct {
	Codec                       string
	Produced, Consumed, Resumed int64
	Sum                         uint64
}

// Check returns an error if the result is not the expected result for count records.
func (r Result) Check(count int) error {
	first := int64(count * 2 / 5)
	switch {
	case r.Produced != int64(count) || r.Consumed+r.Resumed != int64(count):
		return fmt.Errorf("%d produced, %d consumed, %d after resuming; want %d in all", r.Produced, r.Consumed, r.Resumed, count)
	case r.Consumed < first:
		return fmt.Errorf("the first consumer got %d, fewer than the %d it waits for", r.Consumed, first)
	case r.Sum != Sum(count):
		return fmt.Errorf("checksum %d, want %d: a record was lost, repeated or changed", r.Sum, Sum(count))
	}
	return nil
}

// Record returns the key, the value and the header of record i.
func Record(i int) (key, value, seq []byte) {
	n := strconv.Itoa(i)
	return []byte("k" + strconv.Itoa(i%1000)), []byte(strings.Repeat(n+":", 12)), []byte(n)
}

// RecordSum returns the contribution of one record to the checksum.
func RecordSum(key, value, seq []byte) uint64 {
	c := crc32.ChecksumIEEE(key)
	c = crc32.Update(c, crc32.IEEETable, value)
	return uint64(crc32.Update(c, crc32.IEEETable, seq))
}

// Sum returns the checksum of the records 0 to count-1.
func Sum(count int) (sum uint64) {
	for i := range count {
		sum += RecordSum(Record(i))
	}
	return sum
}

// Parse returns the results in the output of a client, by codec.
func Parse(out string) (map[string]Result, error) {
	res := map[string]Result{}
	for sc := bufio.NewScanner(strings.NewReader(out)); sc.Scan(); {
		if !strings.HasPrefix(sc.Text(), "codec=") {
			continue
		}
		var r Result
		if _, err := fmt.Sscanf(sc.Text(), "codec=%s produced=%d consumed=%d resumed=%d sum=%d", &r.Codec, &r.Produced, &r.Consumed, &r.Resumed, &r.Sum); err != nil {
			return nil, fmt.Errorf("line %q: %w", sc.Text(), err)
		}
		res[r.Codec] = r
	}
	return res, nil
}
