// Package gregortest runs a real Kafka cluster inside a Go test, and strikes it with faults: crashes, power cuts, cut
// links, bad disks and bad certificates. The nodes run the same code as the gregor binary, on real TCP ports, so every
// Kafka client works with them.
//
//	func TestOrders(t *testing.T) {
//		c := gregortest.Start(t, gregortest.ClusterOptions{Nodes: 3})
//		client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...))
//		…
//	}
//
// With the option InMemoryNetwork, a cluster also runs in the virtual time of a testing/synctest bubble.
//
// The package imports no SDK of a cloud, so tiered storage works only with a folder. For S3, Google Cloud Storage or
// Azure, also import github.com/gregorbroker/gregor. That package has the same types under the same names.
//
// A program that follows this documentation keeps working, unless CHANGELOG.md gives the upgrade step.
// Write option structs with field names, because they will get more fields.
//
// # Limits
//
//   - InMemory needs about twice the size of the data for each replica, in Go's heap and without a limit. Certificates
//     and an audit log are real files.
//   - In a temporary folder, syncs are skipped, because nobody reads it after a crash of the machine. With Dir they are
//     real.
//   - A topic in Topics has fewer than 10,000 partitions, as in one request to Kafka.
//   - After all controllers were down, their election takes one to two seconds (controller.quorum.election.timeout.ms).
//   - The port of a node that is down stays reserved only on Linux.
//   - If a property contains a regular expression, such as ssl.principal.mapping.rules, one timer goroutine of the
//     library regexp2 ends a few seconds after Close.
package gregortest

import "context"

// TB is the part of testing.TB that [Start] uses.
type TB interface {
	Helper()
	Context() context.Context
	Cleanup(func())
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Start is [StartCluster] for a test. It fails the test if the cluster does not start, and closes the cluster when the
// test ends.
func Start(t TB, o ClusterOptions) *Cluster {
	t.Helper()
	c, err := StartCluster(t.Context(), o)
	if err != nil {
		t.Fatalf("gregortest: cannot start the cluster: %v", err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Errorf("gregortest: cannot close the cluster: %v", err)
		}
	})
	return c
}
