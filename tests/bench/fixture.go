package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// fixture measures how long a test in Python waits for its first acknowledged record.
func fixture(b *bench, sw node.Software) (_ figures, err error) {
	f := figures{}
	if f["one_ms"], err = b.firstRecordMs(sw, 1); err == nil {
		f["three_ms"], err = b.firstRecordMs(sw, 3)
	}
	return f, err
}

// firstRecordMs leaves out the formatting of Kafka's folders, which a test could prepare once.
func (b *bench) firstRecordMs(sw node.Software, count int) (float64, error) {
	python, err := clients.PythonInterpreter(filepath.Join(b.root, ".cache"))
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, python, filepath.Join(b.root, "tests", "bench", "fixture.py"), strconv.Itoa(count))
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), "GREGOR_BINARY="+b.gregor, "PYTHONPATH="+filepath.Join(b.root, "testkits/python/src"))
	var startTime time.Duration
	if sw.Name == kafka {
		var nodes node.Cluster
		defer func() { nodes.Close() }()
		sw.Ready = clusterLimit
		if _, err := nodes.Format(node.Combined(count), nil, sw); err != nil {
			return 0, err
		}
		began := time.Now()
		if err := nodes.Start(); err != nil {
			return 0, err
		}
		startTime = time.Since(began)
		cmd.Args = append(cmd.Args, strings.Join(nodes.Addrs(), ","))
	}
	out, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("fixture.py: %w", err)
	}
	ms, err := strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
	return startTime.Seconds()*1e3 + ms, err
}
