package doctor

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// Examine visits the bootstrap addresses, then the addresses that the brokers advertise, and checks
// the cluster. After each address, it calls visited() with the number of addresses known so far.
func Examine(ctx context.Context, d *conn.Dialer, bootstrap []string, visited func(known int)) *Report {
	r := &Report{}
	var first *visit
	for _, address := range bootstrap {
		if _, _, err := net.SplitHostPort(address); err != nil {
			r.add(address, "this is no address of a broker", "Write host:port")
			continue
		}
		v, err := connect(ctx, d, address)
		visited(len(bootstrap))
		switch {
		case err != nil:
			problem, cure := explain(ctx, d, address, err)
			r.add(address, problem, cure)
		case first == nil:
			first = v
			defer v.nc.Close()
		default:
			v.nc.Close()
		}
	}
	if first == nil {
		return r
	}
	if first.metadata.ClusterID != nil {
		r.Cluster = *first.metadata.ClusterID
	}
	r.brokers(ctx, d, first, func() { visited(len(bootstrap) + len(first.metadata.Brokers)) })
	r.quorum(ctx, first)
	r.fenced(ctx, first)
	r.partitions(ctx, first)
	return r
}

// brokers visits the advertised addresses, and asks the brokers that answer about dead letters.
func (r *Report) brokers(ctx context.Context, d *conn.Dialer, first *visit, visited func()) {
	var answering []*visit
	for _, b := range first.metadata.Brokers {
		address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		where := fmt.Sprintf("broker %d advertises %s", b.NodeID, address)
		v, err := connect(ctx, d, address)
		visited()
		if err != nil {
			problem, cure := explain(ctx, d, address, err)
			if local(b.Host) && !local(host(first.nc)) {
				problem, cure = "clients look for this address on their own machine", "Set advertised.listeners of the broker to a name that clients can resolve"
			} else {
				cure += ". If the address is wrong, set advertised.listeners of the broker"
			}
			r.add(where, problem, cure)
			continue
		}
		r.Brokers++
		if id := v.metadata.ClusterID; id != nil && *id != r.Cluster {
			r.add(where, fmt.Sprintf("a broker of another cluster answers there (%s instead of %s)", *id, r.Cluster), "Correct advertised.listeners of the broker")
		}
		r.tooOld(where, v.versions)
		r.disks(ctx, v, b.NodeID)
		answering = append(answering, v)
		defer v.nc.Close()
	}
	r.deadLetters(ctx, answering)
}

// oldestFetch is a version of Fetch that only Kafka 2.1 and later releases support. Clients of Kafka 4
// do not accept brokers before Kafka 2.1 (KIP-896).
const oldestFetch = 10

func (r *Report) tooOld(where string, versions *kmsg.ApiVersionsResponse) {
	for _, k := range versions.ApiKeys {
		if k.ApiKey == 1 && k.MaxVersion < oldestFetch {
			release := kversion.FromApiVersionsResponse(versions).VersionGuess()
			r.add(where, fmt.Sprintf("its release (%s) is older than Kafka 2.1, which clients of Kafka 4 require", release), "Upgrade the broker, or use older clients")
		}
	}
}

func host(nc net.Conn) string {
	h, _, _ := net.SplitHostPort(nc.RemoteAddr().String())
	return h
}

// local returns true if the host always means the machine on which the program runs, as localhost
// does.
func local(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && (ip.IsLoopback() || ip.IsUnspecified())
}
