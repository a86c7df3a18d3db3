package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"
)

// usage is the wall time and the servers' CPU seconds of the measured part of a mode.
type usage struct {
	took time.Duration
	cpu  float64
}

// measure runs the measured part of a mode. With -profile it saves the profiles of this part from the nodes in -http.
func (o options) measure(part func() error) (u usage, err error) {
	var profiles []*profile
	for i, addr := range strings.FieldsFunc(o.http, func(r rune) bool { return r == ',' }) {
		profiles = append(profiles, &profile{addr: addr, prefix: fmt.Sprintf("%s-%d-", o.profile, i+1)})
	}
	each := func(step func(*profile) error) {
		for _, p := range profiles {
			if err == nil {
				err = step(p)
			}
		}
	}
	each(func(p *profile) error { return p.saveCounters(".before") })
	each((*profile).startWaits)
	each((*profile).startCPU)
	if err != nil {
		return u, err
	}
	used, start := cpu(o.pid), time.Now()
	err = part()
	u = usage{time.Since(start), cpu(o.pid) - used}
	// The node ends a CPU profile early when the request's side of the connection is closed, and still sends it.
	each(func(p *profile) error { return p.cpu.CloseWrite() })
	each((*profile).stopWaits)
	each((*profile).saveCPU)
	each(func(p *profile) error { return p.saveCounters(".after") })
	each((*profile).subtractCounters)
	return u, err
}

// profile collects the profiles of one node. The names of its files begin with the prefix.
type profile struct {
	addr, prefix string
	cpu          *net.TCPConn
	waits        []net.Conn
}

// counters are the profiles that count from the start of the process.
var counters = []string{"allocs", "mutex", "block"}

// record requests a profile for longer than any measurement, and does not wait for the response.
func (p *profile) record(name string) (*net.TCPConn, error) {
	c, err := net.Dial("tcp", p.addr)
	if err != nil {
		return nil, err
	}
	_, err = fmt.Fprintf(c, "GET /debug/pprof/%s?seconds=3600 HTTP/1.1\r\nHost: %s\r\n\r\n", name, p.addr)
	return c.(*net.TCPConn), err
}

func (p *profile) startCPU() (err error) {
	p.cpu, err = p.record("profile")
	return err
}

// startWaits makes the node count waits for locks and channels, which it does only while such a request is open.
func (p *profile) startWaits() error {
	for _, name := range []string{"mutex", "block"} {
		c, err := p.record(name)
		if err != nil {
			return err
		}
		p.waits = append(p.waits, c)
	}
	return nil
}

func (p *profile) stopWaits() (err error) {
	for _, c := range p.waits {
		err = errors.Join(err, c.Close())
	}
	return err
}

func (p *profile) saveCPU() error {
	defer p.cpu.Close()
	resp, err := http.ReadResponse(bufio.NewReader(p.cpu), nil)
	if err != nil {
		return err
	}
	return saveBody(resp, p.prefix+"cpu.pprof")
}

func (p *profile) saveCounters(suffix string) error {
	for _, name := range counters {
		path := name
		if name == "allocs" {
			path = "heap?gc=1" // allocations enter the profile only with a garbage collection
		}
		resp, err := http.Get("http://" + p.addr + "/debug/pprof/" + path)
		if err != nil {
			return err
		}
		if err := saveBody(resp, p.prefix+name+suffix); err != nil {
			return err
		}
	}
	return nil
}

func (p *profile) subtractCounters() error {
	for _, name := range counters {
		file := p.prefix + name
		out, err := exec.Command("go", "tool", "pprof", "-proto", "-output", file+".pprof", "-base", file+".before", file+".after").CombinedOutput()
		if err != nil {
			return fmt.Errorf("go tool pprof: %w: %s", err, out)
		}
		if err := errors.Join(os.Remove(file+".before"), os.Remove(file+".after")); err != nil {
			return err
		}
	}
	return nil
}

func saveBody(resp *http.Response, file string) error {
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", file, resp.Status, body)
	}
	return os.WriteFile(file, body, 0o644)
}
