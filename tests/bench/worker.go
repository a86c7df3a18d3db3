package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// workerTime is how long the guide's worker is measured, unless it runs out of jobs before.
const workerTime = 5 * time.Second

func workerOnNode(b *bench, s *node.Server) (figures, error) {
	return b.workerRates(s.Addr(), func() (string, error) { return b.newTopic(s) })
}

func workerOnCluster(c *cluster) (figures, error) {
	return c.workerRates(c.addresses(), func() (string, error) { return c.topic() })
}

// workerRates measures the Python worker of docs/guide/queues.md, with an order and with a retry delay.
func (b *bench) workerRates(brokers string, newTopic func() (string, error)) (figures, error) {
	f := figures{}
	for _, x := range []struct{ figure, flag string }{{"order_rate", "--order=key"}, {"retry_rate", "--retry-delay=10s"}} {
		topic, err := newTopic()
		if err != nil {
			return nil, err
		}
		if out, err := exec.Command(b.gregor, "share", "create", topic, topic, "--retry-delay=0", x.flag, "-b", brokers).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("share create: %w: %s", err, out)
		}
		if err := sendJobs(brokers, topic); err != nil {
			return nil, err
		}
		if f[x.figure], err = b.workerRate(brokers, topic); err != nil {
			return nil, err
		}
	}
	return f, nil
}

const workerJobs = 200_000

// sendJobs gives all jobs one key, so that the other partitions stay empty. The batches are small, as those of jobs are.
func sendJobs(brokers, topic string) error {
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(brokers, ",")...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchMaxBytes(16<<10), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	jobs, value := make([]*kgo.Record, workerJobs), []byte(strings.Repeat("j", 256))
	for i := range jobs {
		jobs[i] = kgo.KeySliceRecord([]byte("key"), value)
	}
	return cl.ProduceSync(ctx, jobs...).FirstErr()
}

// workerRate returns the jobs per second from the first one on. The worker prints a line for each.
func (b *bench) workerRate(brokers, topic string) (float64, error) {
	python, err := clients.PythonInterpreter(filepath.Join(b.root, ".cache"))
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	var stderr strings.Builder
	worker := exec.CommandContext(ctx, python, filepath.Join(b.root, "examples", "queues", "worker.py"), brokers, topic, topic)
	worker.Stderr = &stderr
	out, err := worker.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := worker.Start(); err != nil {
		return 0, err
	}
	lines := bufio.NewScanner(out)
	lines.Scan()
	began, jobs := time.Now(), 1
	for jobs < workerJobs && time.Since(began) < workerTime && lines.Scan() {
		jobs++
	}
	took := time.Since(began)
	cancel()
	ended := worker.Wait()
	if jobs < workerJobs && took < workerTime {
		return 0, errors.Join(fmt.Errorf("the worker has ended early: %s", stderr.String()), ended)
	}
	return float64(jobs-1) / took.Seconds(), nil
}
