package main

import (
	"bytes"
	varint "encoding/binary" // binary is a flag
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"sync"
)

// cpuSample is 10 ms of CPU time. A CPU profile does not name the goroutine, but an execution trace repeats the samples
// of a profile that runs at the same time, and does.
type cpuSample struct {
	goroutine uint64   // 0 for the scheduler
	functions []string // the innermost first
}

// sampleCPU returns the samples of a node, without those of the sampling itself.
func sampleCPU(httpAddr string, seconds int) ([]cpuSample, error) {
	get := func(kind string) ([]byte, error) {
		resp, err := http.Get(fmt.Sprintf("http://%s/debug/pprof/%s?seconds=%d", httpAddr, kind, seconds))
		if err != nil {
			return nil, err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("%s of %s: %s", kind, httpAddr, resp.Status)
		}
		return io.ReadAll(resp.Body)
	}
	var profiling sync.WaitGroup
	var errProfile error
	profiling.Go(func() { _, errProfile = get("profile") })
	trace, err := get("trace")
	profiling.Wait()
	if err = errors.Join(err, errProfile); err != nil {
		return nil, err
	}
	samples, err := parseTrace(trace)
	return without(samples, `^runtime(\.trace|/trace|/pprof|\.ReadTrace)`), err
}

// without returns the samples whose stack has no function that matches a regular expression.
func without(samples []cpuSample, function string) []cpuSample {
	matches := regexp.MustCompile(function).MatchString
	isLeftOut := func(s cpuSample) bool { return slices.ContainsFunc(s.functions, matches) }
	return slices.DeleteFunc(slices.Clone(samples), isLeftOut)
}

// The format of a trace is described in internal/trace/tracev2 of Go, which a program cannot import.
const (
	traceHeader                                         = "go 1.26 trace\x00\x00\x00"
	eventBatch, stacksBatch, stringsBatch, samplesBatch = 1, 2, 4, 6
)

// traceReader reads the numbers of a trace. After the end they are 0.
type traceReader struct{ *bytes.Buffer }

func (r traceReader) number() uint64 {
	n, _ := varint.ReadUvarint(r)
	return n
}

// nth reads `count` numbers, and returns the one with an index.
func (r traceReader) nth(index, count int) (n uint64) {
	for i := range count {
		if v := r.number(); i == index {
			n = v
		}
	}
	return n
}

func parseTrace(trace []byte) ([]cpuSample, error) {
	trace, ok := bytes.CutPrefix(trace, []byte(traceHeader))
	if !ok {
		return nil, fmt.Errorf("parseTrace must learn the format %.16q", trace)
	}
	type id struct{ generation, n uint64 }
	stacks, names := map[id][]uint64{}, map[id]string{}
	var samples []cpuSample
	var stackOfSample []id
	for r := (traceReader{bytes.NewBuffer(trace)}); r.Len() > 0; {
		if r.number() != eventBatch { // the end of a generation
			continue
		}
		generation := r.nth(0, 3)
		b := traceReader{bytes.NewBuffer(r.Next(int(r.number())))}
		for kind := b.number(); b.number() == kind+1; { // each entry begins with its own type
			switch kind {
			case stacksBatch:
				stack := id{generation, b.number()}
				for range b.number() {
					stacks[stack] = append(stacks[stack], b.nth(1, 4))
				}
			case stringsBatch:
				name := id{generation, b.number()}
				names[name] = string(b.Next(int(b.number())))
			case samplesBatch:
				samples = append(samples, cpuSample{goroutine: b.nth(3, 4)})
				stackOfSample = append(stackOfSample, id{generation, b.number()})
			default:
				b.Reset()
			}
		}
	}
	for i, stack := range stackOfSample {
		for _, name := range stacks[stack] {
			samples[i].functions = append(samples[i].functions, names[id{stack.generation, name}])
		}
	}
	return samples, nil
}

// busiestGoroutine returns the samples of the goroutine that has most.
func busiestGoroutine(samples []cpuSample) (most []cpuSample) {
	byGoroutine := map[uint64][]cpuSample{}
	for _, s := range samples {
		own := append(byGoroutine[s.goroutine], s)
		byGoroutine[s.goroutine] = own
		if s.goroutine != 0 && len(own) > len(most) {
			most = own
		}
	}
	return most
}
