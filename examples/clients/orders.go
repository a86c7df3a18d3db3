// Command orders writes a record with franz-go, and reads it in a group.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	// The defaults are safe: the producer is idempotent, and a new group starts at the first record.
	client, err := kgo.NewClient(append(connectionOptions(),
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	check(err)
	defer client.Close()
	check(client.Ping(ctx)) // reports a wrong address, certificate or password at once

	order := &kgo.Record{Topic: "orders", Key: []byte("ann"), Value: []byte("apples")}
	check(client.ProduceSync(ctx, order).FirstErr())

	fetches := client.PollFetches(ctx)
	check(fetches.Err())
	for _, record := range fetches.Records() {
		fmt.Printf("%s ordered %s\n", record.Key, record.Value)
	}
	check(client.CommitUncommittedOffsets(ctx))
}

func connectionOptions() []kgo.Opt {
	text, err := os.ReadFile("librdkafka.properties")
	check(err)
	file := map[string]string{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		file[key] = value
	}
	brokers := kgo.SeedBrokers(strings.Split(file["bootstrap.servers"], ",")...)
	if file["security.protocol"] != "SASL_SSL" {
		return []kgo.Opt{brokers}
	}
	authority, err := os.ReadFile(file["ssl.ca.location"])
	check(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	login := scram.Auth{User: file["sasl.username"], Pass: file["sasl.password"]}
	return []kgo.Opt{brokers, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(login.AsSha512Mechanism())}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
