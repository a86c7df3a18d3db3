// Package follower copies partitions from their leaders. It owns the connections, the fetch sessions and the retries.
// It changes a log only through replica.Following, which holds the partition's lock and checks the leader epoch.
//
//	manager.go          chooses the fetcher of each partition
//	count.go, load.go   how many fetchers a leader gets, and how busy they are
//	loop.go             sends the requests of a fetcher to one leader; outage.go reports that they fail
//	stream.go, link.go  let the leader send ahead if the link is long
//	fetcher.go          builds Fetch requests and handles their responses
//	backoff.go          delays a partition after an error
//	catch_up.go         moves replicas that are behind to fetchers of their own
//	shared_link.go      limits what those fetchers together put on the link to a leader
//	cold.go             opens and creates the files of many partitions beside these requests
//	flush.go, starts.go make records, truncations and log starts durable before a request reports them
//	quota.go            keeps throttled partitions out of these requests
//	remote.go           skips the records that the leader has only in remote storage
//
// The invariants of package replica apply. Manager.mu is locked before the mutex of a fetcher.
package follower
