package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/objects"
	_ "github.com/gregorbroker/gregor/storage/objects/cloud" // adds the stores of the clouds
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
)

// serveS3 serves a bucket in memory, and prints its URL.
func serveS3(ctx context.Context, o options) error {
	debug.SetGCPercent(25) // the bucket may have gigabytes
	s := objectstest.StartS3()
	defer s.Close()
	s.Intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		time.Sleep(o.duration)
		next.ServeHTTP(w, r)
	})
	fmt.Println(s.URL(""))
	<-ctx.Done()
	return nil
}

func (o options) store() (objects.Store, error) {
	return objects.Open(objects.Options{URL: o.addr, Plugin: map[string]string{
		"storage.aws.access.key.id": objectstest.AccessKeyID, "storage.aws.secret.access.key": objectstest.SecretAccessKey}})
}

// upload puts the sealed segments of a partition's folder into a bucket, one after another.
func upload(ctx context.Context, o options) error {
	store, err := o.store()
	if err != nil {
		return err
	}
	defer store.Close()
	names, _ := filepath.Glob(filepath.Join(o.dir, "*.log"))
	if len(names) < 2 {
		return fmt.Errorf("%s has no sealed segment", o.dir)
	}
	self := processes{os.Getpid()}
	used, start, bytes := cpu(self), time.Now(), int64(0)
	for _, name := range names[:len(names)-1] {
		size, err := uploadFile(ctx, store, "upload/"+filepath.Base(name), name)
		if err != nil {
			return err
		}
		bytes += size
	}
	reportTransfer("upload", bytes, time.Since(start), cpu(self)-used)
	return nil
}

func uploadFile(ctx context.Context, store objects.Store, key, name string) (int64, error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), store.Put(ctx, key, f, info.Size())
}

// download reads the remote segments of a topic in ranges, and discards them.
func download(ctx context.Context, o options) error {
	store, err := o.store()
	if err != nil {
		return err
	}
	defer store.Close()
	type span struct {
		key         string
		from, bytes int64
	}
	var spans []span
	bytes := int64(0)
	err = store.List(ctx, o.topic+"-", func(object objects.Object) error {
		if strings.HasSuffix(object.Key, ".log") {
			for from := int64(0); from < object.Size; from += int64(o.size) {
				spans = append(spans, span{object.Key, from, min(int64(o.size), object.Size-from)})
			}
			bytes += object.Size
		}
		return nil
	})
	if err != nil || bytes == 0 {
		return errors.Join(fmt.Errorf("found no segment of %s", o.topic), err)
	}
	queue, errs := make(chan span, len(spans)), make([]error, o.clients)
	for _, s := range spans {
		queue <- s
	}
	close(queue)
	self := processes{os.Getpid()}
	used, start := cpu(self), time.Now()
	var wg sync.WaitGroup
	for i := range o.clients {
		wg.Go(func() {
			buffer := make([]byte, o.size)
			for s := range queue {
				errs[i] = errors.Join(errs[i], store.Get(ctx, s.key, s.from, buffer[:s.bytes]))
			}
		})
	}
	wg.Wait()
	reportTransfer("download", bytes, time.Since(start), cpu(self)-used)
	return errors.Join(errs...)
}

// discard reads partition 0 once, without decoding its records. Each of the -clients consumers reads its own part.
func discard(ctx context.Context, o options) error {
	end, err := o.endOffset()
	if err != nil {
		return err
	}
	var bytes atomic.Int64
	used, err := o.measure(func() error {
		startOf := func(client int) int64 { return end * int64(client) / int64(o.clients) }
		return together(o.clients, func(i int) error { return o.discardRange(ctx, startOf(i), startOf(i+1), &bytes) })
	})
	if err != nil {
		return err
	}
	reportTransfer("discard", bytes.Load(), used.took, used.cpu)
	return nil
}

// discardRange reads the offsets [from, to), and adds the sizes of the batches that begin there to `bytes`.
func (o options) discardRange(ctx context.Context, from, to int64, bytes *atomic.Int64) error {
	w, err := dialWire(o.addr, "")
	if err != nil {
		return err
	}
	defer w.conn.Close()
	for offset := from; offset < to; {
		p, err := w.fetch(o.topic, offset, int32(o.partitionBytes))
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		for rest := p.RecordBatches; offset < to; {
			var v batch.View
			if v, rest, err = batch.Next(rest); err != nil {
				break // the last batch may be incomplete, and is fetched again
			}
			if int64(v.BaseOffset()) >= from {
				bytes.Add(int64(len(v)))
			}
			offset = int64(v.NextOffset())
		}
	}
	return nil
}

// endOffset returns the high watermark of partition 0.
func (o options) endOffset() (int64, error) {
	w, err := dialWire(o.addr, "")
	if err != nil {
		return 0, err
	}
	defer w.conn.Close()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = 1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: o.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}}}
	resp, err := w.do(req)
	if err != nil {
		return 0, err
	}
	p := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

func reportTransfer(mode string, bytes int64, took time.Duration, used float64) {
	gib := float64(bytes) / (1 << 30)
	fmt.Printf("mode=%s gib=%.4f MBps=%.1f cpu_s_per_gib=%.3f\n", mode, gib, float64(bytes)/1e6/took.Seconds(), used/gib)
}
