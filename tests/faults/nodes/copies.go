package nodes

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// copies names one file or object for each record that exists.
type copies map[history.Value]string

func isLocal(name string) bool { return strings.HasPrefix(name, "node-") }

// findCopies reads the segments on all disks and in the store, without the code of the server's logs. All nodes must be down.
func (r *run) findCopies() (copies, error) {
	files, err := r.copyDisks(r.brokers()...)
	if err != nil {
		return nil, err
	}
	found := copies{}
	for name, data := range files {
		folder := filepath.Dir(name)
		if strings.HasPrefix(filepath.Base(folder), "copy-") { // another topic, into which a backup was restored
			continue
		}
		if strings.HasSuffix(folder, "-stray") || strings.HasSuffix(name, ".log") && !strings.HasSuffix(folder, "-delete") {
			found.add(name[strings.LastIndex(name, "node-"):], data)
		}
	}
	if !r.hasStore() {
		return found, nil
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	for _, key := range r.segmentKeys() {
		data, err := r.objects.GetAll(context.Background(), key, 1<<30)
		if err != nil {
			return nil, err
		}
		if plain, err := decoder.DecodeAll(data, nil); err == nil {
			data = plain
		}
		found.add(key, data)
	}
	return found, nil
}

// add notes the records of a segment. Other files have no valid batch.
func (c copies) add(name string, data []byte) {
	got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: data}, kgo.DefaultDecompressor(), nil)
	for _, record := range got.Records {
		c[load.Seen(record).Value] = name
	}
}

// eachKept calls f for each acknowledged record that has a copy, and whose deletion nobody has asked for. If f returns false,
// the rest of that partition is left out. The clients must have ended.
func (r *run) eachKept(c copies, f func(s *stream, partition int, sent history.Send) bool) {
	for _, s := range r.streams {
		for i, p := range s.parts {
			var start int64
			for _, d := range p.Deletions {
				start = max(start, d.Before)
			}
			for _, sent := range p.Sends {
				if !p.Compacted && sent.Outcome == history.OK && sent.Offset >= start && c[sent.Value] != "" && !f(s, i, sent) {
					break
				}
			}
		}
	}
}

// checkReachable checks that a new consumer gets every record that has a copy, unless doctor finds something.
func (r *run) checkReachable(c copies) {
	if lines := r.examine(); len(lines) > 0 {
		r.logs.note("doctor: " + strings.Join(lines, "\n"))
		return
	}
	var topics []string
	for _, s := range r.streams {
		topics = append(topics, s.topic)
	}
	cl := r.newClient(kgo.WithContext(context.Background()), kgo.ConsumeTopics(topics...))
	defer cl.Close()
	read := map[history.Value]bool{}
	for last := time.Now(); time.Since(last) < 2*r.session(); time.Sleep(tick) {
		ctx, cancel := context.WithTimeout(context.Background(), r.session())
		cl.PollFetches(ctx).EachRecord(func(record *kgo.Record) { read[load.Seen(record).Value], last = true, time.Now() })
		cancel()
	}
	r.eachKept(c, func(s *stream, partition int, sent history.Send) bool {
		if !read[sent.Value] && len(r.examine()) == 0 {
			r.violate("silent-doctor: it finds nothing, and no consumer gets offset %d of %s-%d, which was in %s", sent.Offset, s.topic, partition, c[sent.Value])
		}
		return read[sent.Value]
	})
}
