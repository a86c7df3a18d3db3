package api

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const fetcherPrefix, fetcherSuffix = "broker-", "-fetcher"

// FetcherClientID returns the client id with which a broker reads the replicas of others.
func FetcherClientID(id ids.NodeID) string {
	return fmt.Sprintf("%s%d%s", fetcherPrefix, id, fetcherSuffix)
}

// fetcherNode is the inverse of FetcherClientID. It returns NoNode for another id.
func fetcherNode(clientID string) ids.NodeID {
	id, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimPrefix(clientID, fetcherPrefix), fetcherSuffix), 10, 32)
	if err != nil {
		return ids.NoNode
	}
	return ids.NodeID(id)
}

// isForRepair reports whether a broker reads as a consumer, to repair a replica or to compare a stray folder. It needs no
// permission on the topic: with CLUSTER_ACTION it could fetch the same records as a follower.
func isForRepair(c *conn.Call, a *access) bool {
	id := c.Header.ClientID
	return strings.HasPrefix(id, fetcherPrefix) && strings.HasSuffix(id, fetcherSuffix) && a.quiet().cluster(opClusterAction)
}
