//go:build unix

// Command backuprate compares gregor backup with a plain consumer of the same records, in alternating rounds. It also writes and
// syncs as many bytes to one file, which shows the rate of the disk. It needs room for three times the records.
//
//	go run ./tests/bench/backuprate -gregor ./gregor -gb 10
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const topic, recordBytes = "t", 1000

var (
	program    = flag.String("gregor", "gregor", "the program")
	gb         = flag.Float64("gb", 10, "size of the records")
	rounds     = flag.Int("rounds", 3, "number of rounds")
	partitions = flag.Int("partitions", 6, "number of partitions")
	to         = flag.String("to", "", "folder in which the backups are made (default: the temporary one, which also has the node's data)")
	address    = flag.String("listen", "127.0.0.1:22092", "address of the node")
	consumer   = flag.Bool("consume", false, "be the consumer's process")
)

func main() {
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	run := compare
	if *consumer {
		run = consume
	}
	err := run(ctx, int(*gb*1e9/recordBytes))
	if cancel(); err != nil {
		log.Fatal(err)
	}
}

func compare(ctx context.Context, records int) error {
	data, err := os.MkdirTemp("", "backuprate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(data)
	folder := filepath.Join(cmp.Or(*to, os.TempDir()), filepath.Base(data)+"-backup")
	defer os.RemoveAll(folder)
	node := exec.Command(*program, "--data", data, "--listen", *address, "--override", fmt.Sprint("num.partitions=", *partitions))
	if err := node.Start(); err != nil {
		return err
	}
	defer node.Wait()
	defer node.Process.Kill()
	if err := fill(ctx, records); err != nil {
		return err
	}
	measure := func(name, program string, args ...string) float64 {
		syscall.Sync()
		cmd, begin := exec.CommandContext(ctx, program, args...), time.Now()
		if out, failed := cmd.CombinedOutput(); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w: %s", name, failed, out))
			return 0
		}
		rate, s := *gb*1000/time.Since(begin).Seconds(), cmd.ProcessState
		peak := int64(s.SysUsage().(*syscall.Rusage).Maxrss)
		if runtime.GOOS != "darwin" {
			peak *= 1024
		}
		fmt.Printf("%-8s %5.0f MB/s  CPU %5.2f s user, %5.2f s system  peak memory %3d MB\n", name, rate, s.UserTime().Seconds(), s.SystemTime().Seconds(), peak/1e6)
		return rate
	}
	for round := 1; round <= *rounds && err == nil; round++ {
		read := measure("consumer", os.Args[0], append(os.Args[1:], "-consume")...)
		os.RemoveAll(folder)
		disk := measure("disk", "dd", "if=/dev/zero", "of="+folder, "bs=1048576", fmt.Sprint("count=", records*recordBytes>>20), "conv=fsync")
		os.RemoveAll(folder)
		saved := measure("backup", *program, "backup", "--to", folder, "-b", *address, "--execute")
		fmt.Printf("round %d: the backup has %.2f of the consumer's rate, and %.2f of the disk's\n", round, saved/read, saved/disk)
	}
	measure("restore", *program, "restore", topic, "--as", "restored", "--from", folder, "-b", *address, "--execute")
	return err
}

func fill(ctx context.Context, records int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(*address), kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(128<<10), kgo.RecordDeliveryTimeout(time.Minute))
	if err != nil {
		return err
	}
	defer cl.Close()
	value, first := make([]byte, recordBytes), kgo.AbortingFirstErrPromise(cl)
	rand.Read(value)
	for range records {
		cl.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, first.Promise())
	}
	return first.Err()
}

// consume has franz-go's defaults, and does nothing with the records.
func consume(ctx context.Context, records int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(*address), kgo.ConsumeTopics(topic))
	for records > 0 && err == nil {
		fetches := cl.PollFetches(ctx)
		records, err = records-fetches.NumRecords(), fetches.Err()
	}
	return err
}
