package remote

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

func cpuTime(who int) time.Duration {
	var u unix.Rusage
	must(0, unix.Getrusage(who, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// benchServer is an S3 server on loopback that does as little as it can. It keeps only the sizes of uploads, and serves
// the files of a folder after the latency.
type benchServer struct {
	dir   string
	cpu   atomic.Int64 // ns
	sizes sync.Map     // of *atomic.Int64, by path
}

func (s *benchServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("uploads") || r.Method == http.MethodPut && !r.URL.Query().Has("uploadId") {
		s.sizes.Store(r.URL.Path, new(atomic.Int64))
	}
	switch size, uploaded := s.sizes.Load(r.URL.Path); {
	case r.Method == http.MethodGet && uploaded: // Upload checks the size by reading the first byte
		w.Header().Set("Content-Range", fmt.Sprint("bytes 0-0/", size.(*atomic.Int64).Load()))
		w.WriteHeader(http.StatusPartialContent)
		fmt.Fprint(w, "0")
	case r.Method == http.MethodGet:
		time.Sleep(latency)
		http.ServeFile(w, r, filepath.Join(s.dir, strings.TrimPrefix(r.URL.Path, "/bucket/")))
	case r.Method == http.MethodPut:
		size.(*atomic.Int64).Add(r.ContentLength)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		start, buf := cpuTime(unix.RUSAGE_THREAD), getBuffer(1<<20)
		for err := error(nil); err == nil; {
			_, err = r.Body.Read(buf)
		}
		putBuffer(buf)
		s.cpu.Add(int64(cpuTime(unix.RUSAGE_THREAD) - start))
		w.Header().Set("ETag", `"1"`)
	case r.URL.Query().Has("uploads"):
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	default:
		fmt.Fprint(w, `<CompleteMultipartUploadResult><ETag>"1"</ETag></CompleteMultipartUploadResult>`)
	}
}

func startBenchServer(b *testing.B) (*benchServer, objects.Store) {
	s := &benchServer{dir: b.TempDir()}
	server := httptest.NewServer(s)
	store, err := objects.Open(objects.Options{URL: "s3://bucket?endpoint=" + server.URL,
		Plugin: map[string]string{"storage.aws.access.key.id": "test", "storage.aws.secret.access.key": "test"}})
	b.Cleanup(server.Close)
	if err != nil {
		b.Skipf("this benchmark needs -overlay storage/remote/testdata/s3.json: %v", err)
	}
	b.Cleanup(store.Close)
	return s, store
}

// BenchmarkUpload compares the CPU time of Upload with that of a Put of the same file, without the server's time.
func BenchmarkUpload(b *testing.B) {
	for _, batchBytes := range []int{1 << 10, 16 << 10} {
		b.Run(fmt.Sprint("batch=", batchBytes), func(b *testing.B) {
			server, store := startBenchServer(b)
			s, l := must(Open(Options{Class: AivenClass, Store: store})), newTestLog(1)
			defer s.Close()
			l.fill(128<<20/batchBytes, batchBytes)
			seg, f := l.seal(0)
			file := must(os.Create(filepath.Join(server.dir, "log")))
			defer file.Close()
			must(io.Copy(file, f.Log.(io.Reader)))
			f.Log = file
			measure := func(f func()) time.Duration {
				start := cpuTime(unix.RUSAGE_SELF) - time.Duration(server.cpu.Load())
				f()
				return cpuTime(unix.RUSAGE_SELF) - time.Duration(server.cpu.Load()) - start
			}
			runtime.GC()
			var plain, checked time.Duration
			for b.Loop() {
				plain += measure(func() { check(b, store.Put(background, "plain", file, seg.Size)) })
				checked += measure(func() { must(s.Upload(background, seg, f, nil)) })
			}
			b.ReportMetric(checked.Seconds()/float64(b.N)/float64(seg.Size)*1e12, "cpu-ms/GB")
			b.ReportMetric(float64(checked)/float64(plain), "times-plain")
		})
	}
}

// BenchmarkColdRead compares one reader that takes 1 MiB per Read with a download of the same 2 GiB in 16 parallel
// requests of 4 MiB.
func BenchmarkColdRead(b *testing.B) {
	server, store := startBenchServer(b)
	folder, l := must(Open(Options{URL: "file://" + server.dir})), newTestLog(1)
	defer folder.Close()
	for range 16 {
		l.batches = nil
		l.segments(b, folder, 1, 8<<10, 16<<10)
	}
	l.batches = nil
	var parallel, consumer time.Duration
	for b.Loop() {
		start := time.Now()
		downloadInParallel(store, folder.layout, l.pieces)
		parallel += time.Since(start)

		s := must(Open(Options{Class: AivenClass, Store: store}))
		start = time.Now()
		for from := ids.Offset(0); from < l.next; {
			batches := must(read(s, l.pieces, l.options(from, 1<<20)))
			release(batches)
			from = batches.End
		}
		consumer += time.Since(start)
		s.Close()
	}
	b.ReportMetric(float64(l.size())*float64(b.N)/consumer.Seconds()/1e6, "MB/s")
	b.ReportMetric(100*float64(parallel)/float64(consumer), "%-of-parallel")
}

func downloadInParallel(store objects.Store, l layout, pieces []catalog.Piece) {
	const requestBytes = 4 << 20
	requests := make(chan func([]byte))
	var workers sync.WaitGroup
	for range 16 {
		workers.Go(func() {
			buf := getBuffer(requestBytes)
			defer putBuffer(buf)
			for request := range requests {
				request(buf)
			}
		})
	}
	for _, p := range pieces {
		for pos := int64(0); pos < p.Size; pos += requestBytes {
			requests <- func(buf []byte) {
				must(0, store.Get(background, must(l.stem(p.Segment))+logSuffix, pos, buf[:min(requestBytes, p.Size-pos)]))
			}
		}
	}
	close(requests)
	workers.Wait()
}
