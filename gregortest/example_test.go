package gregortest_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/gregortest"
)

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// A producer goes on after the leader of its partition has crashed.
func ExampleStartCluster() {
	ctx := context.Background()
	c, err := gregortest.StartCluster(ctx, gregortest.ClusterOptions{Nodes: 3, Topics: []gregortest.Topic{{Name: "orders"}}})
	check(err)
	defer c.Close()

	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(50*time.Millisecond))
	check(err)
	defer client.Close()
	check(client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr())

	leader, err := c.Leader("orders", 0)
	check(err)
	check(c.Kill(leader))
	r, err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).First()
	check(err)
	fmt.Println("offset", r.Offset)

	check(c.Restart(leader))
	check(c.WaitInSync(ctx))
	// Output: offset 1
}

// A user logs in over TLS, and may write only to one topic.
func ExampleStartCluster_security() {
	ctx := context.Background()
	c, err := gregortest.StartCluster(ctx, gregortest.ClusterOptions{
		TLS:    true,
		Topics: []gregortest.Topic{{Name: "orders"}, {Name: "salaries"}},
		Users:  []gregortest.User{{Name: "shop", Password: "secret"}},
		ACLs:   []gregortest.ACL{{User: "shop", Operation: "Write", Resource: "Topic", Name: "orders"}},
	})
	check(err)
	defer c.Close()

	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.DialTLSConfig(c.TLSConfig()),
		kgo.SASL(scram.Auth{User: "shop", Pass: "secret"}.AsSha512Mechanism()), kgo.MetadataMinAge(50*time.Millisecond))
	check(err)
	defer client.Close()
	for _, topic := range []string{"orders", "salaries"} {
		fmt.Println(topic, client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr() == nil)
	}
	// Output:
	// orders true
	// salaries false
}

// A node ends when the disk of its metadata log fails, and starts again after the repair.
func ExampleCluster_FailDisk() {
	c, err := gregortest.StartCluster(context.Background(), gregortest.ClusterOptions{Nodes: 3, InMemory: true})
	check(err)
	defer c.Close()

	disk := gregortest.Disk{Node: 2, LogDir: gregortest.MetadataDir}
	check(c.FailDisk(disk))
	<-c.Done(2)
	fmt.Println("ended:", c.Err(2) != nil)

	check(c.RepairDisk(disk))
	check(c.Restart(2))
	fmt.Println("ended:", c.Err(2) != nil)
	// Output:
	// ended: true
	// ended: false
}
