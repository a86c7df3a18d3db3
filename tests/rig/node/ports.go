package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The ports are below the usual ephemeral range, which begins at 32768. In the ephemeral range, an
// outgoing connection could take the port of a node that is restarted.
const firstPort, blockSize, blocks = 20000, 40, 300

// ownPorts contains the ports of this process. The process reserves ports in blocks: it listens on the
// first port of a block until it ends, so that other test processes do not use the block. Therefore a
// killed node finds its port free when it starts again.
var ownPorts struct {
	sync.Mutex
	held      []net.Listener // referenced, so that the garbage collector does not close them
	next, end int
}

// FreePorts returns n different ports of 127.0.0.1 on which no process listens. It never returns the
// same port twice.
func FreePorts(n int) ([]int, error) {
	ownPorts.Lock()
	defer ownPorts.Unlock()
	var ports []int
	for try := 0; len(ports) < n; try++ {
		if try > 10*blocks {
			return nil, errors.New("no free port on 127.0.0.1")
		}
		if ownPorts.next == ownPorts.end {
			first := firstPort + rand.IntN(blocks)*blockSize
			if l, err := listen(first); err == nil {
				ownPorts.held = append(ownPorts.held, l)
				ownPorts.next, ownPorts.end = first+1, first+blockSize
			}
			continue
		}
		p := ownPorts.next
		ownPorts.next++
		if l, err := listen(p); err == nil && l.Close() == nil {
			ports = append(ports, p)
		}
	}
	return ports, nil
}

// FreePortRange returns the first of n consecutive free ports.
func FreePortRange(n int) (int, error) {
	for {
		ports, err := FreePorts(n)
		if err != nil {
			return 0, err
		}
		if ports[n-1] == ports[0]+n-1 {
			return ports[0], nil
		}
	}
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
}
