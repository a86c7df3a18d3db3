// Command queueorder reads a topic in the share group of the same name, like the first worker of docs/guide/queues.md.
//
//	queueorder BOOTSTRAP TOPIC
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	brokers, topic := strings.Split(os.Args[1], ","), os.Args[2]
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ShareGroup(topic), kgo.ConsumeTopics(topic))
	if err != nil {
		log.Fatal(err)
	}
	defer cl.Close() // sends the last answers
	stop, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	for stop.Err() == nil {
		for _, job := range cl.PollFetches(stop).Records() {
			if process(job) {
				job.Ack(kgo.AckAccept)
			} else {
				job.Ack(kgo.AckRelease)
			}
		}
	}
}

// process prints the job, and does what the end of its value says: see guideRun in queues_guide.go.
func process(job *kgo.Record) bool {
	value := string(job.Value)
	fmt.Println(string(job.Key), value, time.Now().UnixMilli())
	for strings.HasSuffix(value, "long") && !gateIsOpen() {
		time.Sleep(10 * time.Millisecond)
	}
	if strings.HasSuffix(value, "bad") {
		return gateIsOpen()
	}
	return !strings.HasSuffix(value, "once") || job.DeliveryCount() != 1
}

func gateIsOpen() bool {
	_, err := os.Stat("open")
	return err == nil
}
