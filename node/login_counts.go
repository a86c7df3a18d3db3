package node

import (
	"sync"

	"github.com/gregorbroker/gregor/node/monitor"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// loginCounts counts the logins on all listeners.
type loginCounts struct {
	mu     sync.Mutex
	counts map[monitor.Logins]int64 // number of logins; the field Count of the keys is not used
}

func (l *loginCounts) add(r conn.LoginResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts == nil {
		l.counts = map[monitor.Logins]int64{}
	}
	l.counts[monitor.Logins{Listener: r.Listener, Mechanism: r.Mechanism, Failed: r.Err != nil, Repeated: r.Repeated}]++
}

func (l *loginCounts) each(f func(monitor.Logins)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k, n := range l.counts {
		k.Count = n
		f(k)
	}
}

// loginDone adds a login to the login counts and to the audit log.
func (n *Node) loginDone(l conn.LoginResult) {
	n.loginCounts.add(l)
	if n.audit != nil {
		n.audit.Login(l)
	}
}
