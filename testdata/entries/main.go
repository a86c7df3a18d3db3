// This program makes the whole Go API reachable for deadcode in `make check`. It is never run.
package main

import (
	"context"
	"fmt"

	"github.com/gregorbroker/gregor"
	"github.com/gregorbroker/gregor/gregortest"
)

func main() {
	fmt.Println(gregor.Start(context.Background(), gregor.Options{})) // a value in an interface keeps its exported methods
	fmt.Println(gregor.StartCluster(context.Background(), gregor.ClusterOptions{}))
	fmt.Println(gregortest.Start(nil, gregortest.ClusterOptions{}))
}
