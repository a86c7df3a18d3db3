package api

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// filterOfPrefix returns the filter for a client that may read the topics with the prefix "open".
func filterOfPrefix() *letterFilter {
	rules, _ := authz.New("", false)
	rules = rules.With(&authz.Entry{ResourceType: int8(topicType), ResourceName: "open", PatternType: int8(kmsg.ACLResourcePatternTypePrefixed),
		Principal: "User:*", Host: "*", Operation: int8(opRead), Permission: int8(kmsg.ACLPermissionTypeAllow)})
	return newLetterFilter(access{rules: rules}, image.Empty(), nil, nil)
}

func letterOf(topic string) []batch.Header {
	return []batch.Header{{Key: []byte(jobformat.TopicHeader), Value: []byte(topic)}}
}

// readFiltered reads all batches as a consumer does, and decodes the responses with franz-go.
func readFiltered(t *testing.T, log []batch.View) (offsets []int64) {
	end := log[len(log)-1].NextOffset()
	for next := ids.Offset(0); next < end; {
		var data []byte
		for _, v := range log {
			if v.NextOffset() > next {
				data = append(data, v...)
			}
		}
		res := replica.ReadResult{Slice: partlog.SliceOf(copiedBatches{bytes.NewReader(data)}, len(data), next, end, nil)}
		if err := filterOfPrefix().apply(&res); err != nil {
			t.Fatal(err)
		}
		sent := make([]byte, res.Slice.Len)
		res.Slice.ReadAt(sent, 0)
		got, after := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: int64(next)},
			&kmsg.FetchResponseTopicPartition{RecordBatches: sent}, kgo.DefaultDecompressor(), nil)
		if got.Err != nil || after <= int64(next) || after != int64(res.Slice.End) || res.More != (after < int64(end)) {
			t.Fatalf("a read at %d ends at %d, with %v and %+v", next, after, got.Err, res)
		}
		for _, r := range got.Records {
			if !bytes.HasPrefix(r.Value, fmt.Appendf(nil, "%d ", r.Offset)) || r.Timestamp.UnixMilli() != 1000+r.Offset {
				t.Fatalf("offset %d has the value %.10s and the time %v", r.Offset, r.Value, r.Timestamp)
			}
			offsets = append(offsets, r.Offset)
		}
		next = ids.Offset(after)
	}
	return offsets
}

func TestAConsumerGetsExactlyTheLettersOfItsTopics(t *testing.T) {
	earlier := func(topic string) []batch.Header {
		return append(letterOf("open"), jobformat.Origin{Topic: topic}.Header())
	}
	visible := [][]batch.Header{nil, letterOf("open"), letterOf("open.2"), earlier("open.2")}
	hidden := [][]batch.Header{letterOf("secret"), letterOf(""), earlier("secret"), append(letterOf("secret"), letterOf("open")...)}
	kinds := slices.Concat(visible, hidden)
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var log []batch.View
		var want []int64
		for offset := int64(0); offset < 30; {
			b := batch.NewBuilder(batch.Options{Codec: batch.Codec(random.IntN(5)), BaseOffset: ids.Offset(offset)})
			for range 1 + random.IntN(3) {
				kind := random.IntN(len(kinds))
				if kind < len(visible) {
					want = append(want, offset)
				}
				padding := strings.Repeat("x", int(seed%20/19)*300_000) // exceeds maxCopiedLetterBytes
				b.Append(1000+offset, nil, fmt.Appendf(nil, "%d %s", offset, padding), kinds[kind])
				offset++
			}
			v, _ := b.Bytes()
			log = append(log, v)
		}
		if got := readFiltered(t, log); !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}

// The scanner keeps only a part of the headers of a large record.
func TestALetterIsHiddenIfItsOriginIsCutOff(t *testing.T) {
	padding := slices.Repeat([]batch.Header{{Key: []byte("h")}}, batch.CutHeaders)
	for i, c := range []struct {
		headers []batch.Header
		want    error
	}{
		{letterOf("open"), nil},
		{letterOf("secret"), kerr.TopicAuthorizationFailed},
		{letterOf("open" + strings.Repeat("x", batch.CutFieldBytes)), kerr.TopicAuthorizationFailed},
		{append(padding, letterOf("secret")...), kerr.TopicAuthorizationFailed},
	} {
		b := batch.NewBuilder(batch.Options{Codec: batch.Lz4})
		b.Append(0, nil, make([]byte, 5<<20), c.headers)
		v, _ := b.Bytes()
		s := partlog.SliceOf(copiedBatches{bytes.NewReader(v)}, len(v), 0, 1, nil)
		if _, err := filterOfPrefix().check(s, s.Len); !errors.Is(err, c.want) {
			t.Errorf("case %d: error %v", i, err)
		}
	}
}
