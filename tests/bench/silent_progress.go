package main

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// flow is the writing or the reading of one partition by one application.
type flow struct{ figure, partition string }

// progress finds the pauses in the output of pause.py and Pause.java. It is safe for concurrent use.
type progress struct {
	mu      sync.Mutex
	last    map[flow]time.Time
	longest figures
	message string // the last line that reported no record
}

func (p *progress) add(application, line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	event, partition, _ := strings.Cut(line, " ")
	if event != "written" && event != "read" {
		p.message = line
		return
	}
	if p.last == nil {
		p.last = map[flow]time.Time{}
	}
	f := flow{application + "_" + event + "_s", partition}
	if p.longest != nil {
		p.longest[f.figure] = max(p.longest[f.figure], time.Since(p.last[f]).Seconds())
	}
	p.last[f] = time.Now()
}

// checkSince fails unless this number of flows had a record after a time.
func (p *progress) checkSince(since time.Time, flows int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, at := range p.last {
		if at.After(since) {
			flows--
		}
	}
	if flows > 0 {
		return fmt.Errorf("%d partitions are not written or not read; the last message is %q", flows, p.message)
	}
	return nil
}

// reset returns the longest pauses since its previous call.
func (p *progress) reset() figures {
	p.mu.Lock()
	defer p.mu.Unlock()
	longest := p.longest
	p.longest = figures{}
	return longest
}
