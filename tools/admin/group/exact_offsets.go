package group

import (
	"fmt"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/human"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ExactOffsetsHelp describes the flag --offsets, which the resets of all types of groups have.
const ExactOffsetsHelp = "`list` with an offset for each partition, instead of topics and --to: orders:0=1500,orders:1=1720; may be given several times"

// ExactOffsets is the value of the flag --offsets.
type ExactOffsets map[ids.TopicPartition]int64

var exactOffset = lazyregexp.New(`^([^:]+):(\d+)=(\d+)$`)

// ParseExactOffsets returns at least one offset, or an error.
func ParseExactOffsets(lists ...string) (ExactOffsets, error) {
	out := ExactOffsets{}
	for item := range strings.SplitSeq(strings.Join(lists, ","), ",") {
		parts := append(exactOffset.FindStringSubmatch(strings.TrimSpace(item)), "", "", "", "")
		partition, badPartition := strconv.ParseInt(parts[2], 10, 32)
		offset, badOffset := strconv.ParseInt(parts[3], 10, 64)
		if badPartition != nil || badOffset != nil {
			return nil, human.Usage("--offsets %q: write TOPIC:PARTITION=OFFSET, such as orders:0=1500", item)
		}
		tp := ids.TopicPartition{Topic: parts[1], Partition: int32(partition)}
		if _, again := out[tp]; again {
			return nil, human.Usage("--offsets %q: name each partition once", item)
		}
		out[tp] = offset
	}
	return out, nil
}

// offsetsPerList keeps a list below the 128 KiB that Linux allows for one argument, also with the longest names of topics.
const offsetsPerList = 400

// Lists returns the texts that ParseExactOffsets accepts.
func (o ExactOffsets) Lists() (lists []string) {
	var items []string
	for _, tp := range slices.SortedFunc(maps.Keys(o), ids.TopicPartition.Compare) {
		items = append(items, fmt.Sprintf("%s:%d=%d", tp.Topic, tp.Partition, o[tp]))
	}
	for some := range slices.Chunk(items, offsetsPerList) {
		lists = append(lists, strings.Join(some, ","))
	}
	return lists
}
