package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tests/node"
)

// measurement is one kind of measurement. The function `run` measures a server and returns figures by
// name. Earlier measurements may have used the same server.
type measurement struct {
	name string
	// once: the measurement is made in the first round only. Either it takes minutes with Apache Kafka, or
	// it leaves so many topics that a second round would exceed Kafka's limit of open files.
	once bool
	run  func(b *bench, s *node.Server) (figures, error)
}

type figures map[string]float64

// stepLimit is the time that one step of a measurement may take.
const stepLimit = 20 * time.Minute

// measurements returns all measurements in the order in which they are made.
func measurements() []measurement {
	size := fmt.Sprint(*mib << 20)
	return append([]measurement{
		{"produce", false, func(b *bench, s *node.Server) (figures, error) {
			return b.onTopic(s, "produce", "-bytes", size)
		}},
		{"consume", false, func(b *bench, s *node.Server) (figures, error) {
			// This measurement writes to a topic of its own, so that it can run without the measurement "produce".
			topic, err := b.newTopic(s)
			if err != nil {
				return nil, err
			}
			if _, err := b.kb(s, "produce", "-t", topic, "-bytes", size); err != nil {
				return nil, err
			}
			if err := exec.Command("sync").Run(); err != nil {
				return nil, err
			}
			return b.kb(s, "fetch", "-t", topic, "-n", "3")
		}},
		{"consume-min-bytes", false, func(b *bench, s *node.Server) (figures, error) {
			topic, err := b.newTopic(s, "-partitions", "1")
			if err != nil {
				return nil, err
			}
			if _, err := b.kb(s, "produce", "-t", topic, "-bytes", size); err != nil {
				return nil, err
			}
			return b.kb(s, "consume", "-t", topic, "-bytes", size, "-fetch-min-bytes", "1048576", "-partition-bytes", "1048576")
		}},
		{"produce-lz4", false, func(b *bench, s *node.Server) (figures, error) {
			return b.onTopic(s, "produce", "-bytes", size, "-compression", "lz4")
		}},
		{"produce-100b", false, func(b *bench, s *node.Server) (figures, error) {
			return b.onTopic(s, "produce", "-bytes", fmt.Sprint(*mib<<20/4), "-size", "100")
		}},
		{"e2e", false, func(b *bench, s *node.Server) (figures, error) {
			return b.onTopic(s, "e2e", "-rate", "2000", "-d", "10s")
		}},
		{"topics", true, func(b *bench, s *node.Server) (figures, error) {
			b.run++
			return b.kb(s, "topics", "-t", fmt.Sprint("bench-", b.run), "-n", "500", "-partitions", "10")
		}},
		{"idle", true, func(b *bench, s *node.Server) (figures, error) {
			return b.kb(s, "idle", "-n", "10000", "-d", "3s")
		}},
	}, slices.Concat(realLoadMeasurements(), groupMeasurements(), logMeasurements(), quorumMeasurements(), partitionMeasurements(), replicatedMeasurements(), transactionMeasurements(), shareMeasurements(), streamsMeasurements(), tieredMeasurements())...)
}

// formatAll formats both servers. A server starts when it is first used (see start) and runs until the
// end, also while the other server is measured. Many measurements start their own servers instead.
func (b *bench) formatAll() (servers []*node.Server, err error) {
	b.unused = map[*node.Server]bool{}
	for _, sw := range b.software {
		s, err := node.New(sw, map[string]string{
			"group.share.max.size":        "1000", // for share-1000
			"log.segment.delete.delay.ms": "1000", // for txn-produce, which deletes its topics
		})
		if err != nil {
			return servers, err
		}
		servers, b.unused[s] = append(servers, s), true
	}
	return servers, nil
}

// start starts a server that formatAll has returned, unless it was used before. The server first
// writes and reads the payload of one run that is not measured, because a JVM is slow until it has
// compiled its code.
func (b *bench) start(s *node.Server) error {
	if !b.unused[s] {
		return nil
	}
	delete(b.unused, s)
	if err := s.Start(); err != nil {
		return err
	}
	if s.Name() == "gregor" {
		return nil
	}
	topic, err := b.newTopic(s)
	if err != nil {
		return err
	}
	for _, mode := range []string{"produce", "consume"} {
		if _, err := b.kb(s, mode, "-t", topic, "-bytes", fmt.Sprint(*mib<<20)); err != nil {
			return err
		}
	}
	return nil
}

// round makes every measurement once. It records errors and continues.
func (b *bench) round(n int, servers []*node.Server, results map[string]*result) {
	if wanted("start") {
		for _, sw := range b.software {
			f, err := measureStart(sw)
			b.note(results, "start", sw.Name, f, err)
		}
	}
	if wanted("produce") || wanted("consume") {
		touchMemoryForPayload(1)
		f, err := b.exec("floor", "-bytes", fmt.Sprint(*mib<<20))
		fmt.Printf("%-8s %v\n", "floor", f)
		b.note(results, "floor", "floor", f, err)
	}
	if wanted("busy") && n == 0 {
		f, err := busyFloor(b)
		b.note(results, "floor", "floor", f, err)
	}
	if wanted("replicated-move") {
		f, err := moveFloor(b)
		b.note(results, "floor", "floor", f, err)
	}
	for _, w := range measurements() {
		if !wanted(w.name) || w.once && n > 0 {
			continue
		}
		for _, s := range servers {
			f, err := b.measure(w, s)
			b.note(results, w.name, s.Name(), f, err)
		}
	}
}

// measure makes one measurement. It first restarts the server if an earlier measurement has ended it.
func (b *bench) measure(m measurement, s *node.Server) (figures, error) {
	if !b.unused[s] && !s.Alive() {
		if err := s.Start(); err != nil {
			return nil, fmt.Errorf("start again: %w", err)
		}
	}
	b.current = m.name
	return m.run(b, s)
}

// note adds the figures of a measurement, or its error, to the results.
func (b *bench) note(results map[string]*result, work, software string, f figures, err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "bench: %s on %s failed: %v\n", work, software, err)
		fail(results, work, software, err)
		return
	}
	add(results, work, software, f)
}

// measureStart is a measurement of a new node: the time that it takes to start, and the memory that it uses
// some seconds later.
func measureStart(sw node.Software) (figures, error) {
	s, f, err := startTimed(sw)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	time.Sleep(5 * time.Second)
	f["idle_mib"] = rss(s.PID())
	fmt.Printf("%-8s start %v\n", sw.Name, f)
	return f, nil
}

// startTimed formats and starts a server. It returns the time to format and the time from exec to the first answer, in ms.
func startTimed(sw node.Software) (*node.Server, figures, error) {
	begin := time.Now()
	s, err := node.New(sw, nil)
	if err != nil {
		return nil, nil, err
	}
	formatted := time.Now()
	if err := s.Start(); err != nil {
		s.Close()
		return nil, nil, err
	}
	return s, figures{"format_ms": formatted.Sub(begin).Seconds() * 1e3, "ready_ms": time.Since(formatted).Seconds() * 1e3}, nil
}

func (b *bench) newTopic(s *node.Server, args ...string) (string, error) {
	b.run++
	topic := fmt.Sprint("bench-", b.run)
	_, err := b.kb(s, "create", append([]string{"-t", topic}, args...)...)
	return topic, err
}

// onTopic runs a mode of kbench with a new topic.
func (b *bench) onTopic(s *node.Server, mode string, args ...string) (figures, error) {
	topic, err := b.newTopic(s)
	if err != nil {
		return nil, err
	}
	return b.kb(s, mode, append([]string{"-t", topic}, args...)...)
}

func (b *bench) kb(s *node.Server, mode string, args ...string) (figures, error) {
	if err := b.start(s); err != nil {
		return nil, err
	}
	if mode == "produce" || mode == "flood" {
		touchMemoryForPayload(1)
	}
	f, err := b.exec(mode, append([]string{"-b", s.Addr(), "-pid", fmt.Sprint(s.PID())}, append(b.profileFlags(mode, s), args...)...)...)
	fmt.Printf("%-8s %s %v %v\n", s.Name(), mode, args, f)
	return f, err
}

// exec runs kbench and returns the figures that it prints.
func (b *bench) exec(mode string, args ...string) (figures, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, b.kbench, append([]string{mode}, args...)...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("kbench %s: %w: %s", mode, err, stderr.String())
	}
	return parseFigures(stdout.String()), nil
}

// background starts a mode of kbench and returns a function. This function interrupts kbench and
// returns the figures that kbench has printed.
func (b *bench) background(mode string, args ...string) (stop func() (figures, error)) {
	var stdout, stderr bytes.Buffer
	cmd := exec.Command(b.kbench, append([]string{mode}, args...)...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Start()
	return func() (figures, error) {
		if err == nil {
			err = errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait())
		}
		if err != nil {
			return nil, fmt.Errorf("kbench %s: %w: %s", mode, err, stderr.String())
		}
		return parseFigures(stdout.String()), nil
	}
}

// parseFigures reads a line of key=value figures.
func parseFigures(line string) figures {
	f := figures{}
	for _, field := range strings.Fields(line) {
		k, v, _ := strings.Cut(field, "=")
		if n, err := strconv.ParseFloat(v, 64); err == nil {
			f[k] = n
		}
	}
	return f
}
