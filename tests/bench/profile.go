package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

var profileDir = flag.String("profile", "", "save the CPU, allocation, mutex and block profiles of gregor's nodes in this folder; recording them slows the nodes")

// httpPorts has the HTTP address of each node that is profiled, by the path of its configuration.
var httpPorts sync.Map

// withHTTP returns software whose nodes serve /debug/pprof.
func withHTTP(sw node.Software) node.Software {
	server := sw.Server
	sw.Server = func(config string, overrides ...string) *exec.Cmd {
		const key = "gregor.http.listener="
		text, _ := os.ReadFile(config) // the node reports a missing file
		ports, err := node.FreePorts(1)
		if err != nil {
			return &exec.Cmd{Err: err}
		}
		if !strings.Contains(string(text), key) {
			addr := fmt.Sprint("127.0.0.1:", ports[0])
			httpPorts.Store(config, addr)
			overrides = append(slices.Clone(overrides), key+addr, "gregor.http.allow.anonymous=true")
		}
		return server(config, overrides...)
	}
	return sw
}

// profileFlags returns the flags with which kbench saves profiles, as MEASUREMENT-NN-MODE-NODE-KIND.pprof. NN counts the
// runs of kbench, so a warm-up has a lower number than the measured run.
func (b *bench) profileFlags(mode string, nodes ...*node.Server) []string {
	var addrs []string
	for _, s := range nodes {
		if addr, ok := httpPorts.Load(s.Config()); ok {
			addrs = append(addrs, addr.(string))
		}
	}
	if len(addrs) == 0 {
		return nil
	}
	b.profiled++
	return []string{"-http", strings.Join(addrs, ","), "-profile", filepath.Join(*profileDir, fmt.Sprintf("%s-%02d-%s", b.current, b.profiled, mode))}
}
