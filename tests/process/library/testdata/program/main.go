// This program starts three nodes, kills one, and goes on producing.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	c, err := gregortest.StartCluster(ctx, gregortest.ClusterOptions{Nodes: 3})
	check(err)
	defer c.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(50*time.Millisecond))
	check(err)
	defer cl.Close()
	write := func() {
		r, err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).First()
		check(err)
		fmt.Println("wrote offset", r.Offset)
	}
	write()
	leader, err := c.Leader("orders", 0)
	check(err)
	check(c.Kill(leader))
	fmt.Println("killed the leader")
	write()
	check(c.Restart(leader))
	check(c.WaitInSync(ctx))
	fmt.Println("all replicas are in sync")
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}
