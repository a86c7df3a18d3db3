package gregor_test

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor"
)

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// A program embeds one node.
func ExampleStart() {
	ctx := context.Background()
	n, err := gregor.Start(ctx, gregor.Options{Properties: map[string]string{"num.partitions": "3"}})
	check(err)
	defer n.Close()

	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()))
	check(err)
	defer client.Close()
	fmt.Println(client.Ping(ctx))
	// Output: <nil>
}
