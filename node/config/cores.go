package config

// fetcherMemory is the memory that a node needs for each fetcher, which keeps a response of up to 10 MiB. A container
// without a CPU limit may see 64 cores, and have little memory.
const fetcherMemory = 256 << 20

// FitCores chooses the number of fetchers for a node with these cores and bytes of memory. A fetcher and the leader's
// goroutine that answers it work in turn, and the fetchers alone need up to a third of a broker's CPU time.
func (n *Node) FitCores(cores float64, memory int64) {
	n.Fetchers = int(min(int64(cores/2), memory/fetcherMemory))
}
