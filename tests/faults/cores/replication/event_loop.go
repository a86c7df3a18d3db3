package replication

// eventLoop stands for a goroutine with an inbox and a timer. It runs a little after it was woken. So the loops of a
// process run in any order after a pause, and one may act on a state that another is about to end.
type eventLoop struct {
	n *node
	// endTurn runs after each group of events. It returns the time of the next turn on the node's monotonic clock, in
	// ms.
	endTurn func() (due int64)
	inbox   []func()
	isWoken bool
	timerAt int64 // on the same clock; 0 if no timer is set
}

// longestWakeUp is the time in ms by which a turn may begin late.
const longestWakeUp = 3

// post adds an event. The caller makes sure that the loop belongs to the node's current process.
func (l *eventLoop) post(event func()) {
	l.n.run(func() {
		l.inbox = append(l.inbox, event)
		l.wake()
	})
}

func (l *eventLoop) wake() {
	if !l.isWoken {
		l.isWoken = true
		l.n.later(l.n.s.between(0, longestWakeUp), l.turn)
	}
}

func (l *eventLoop) turn() {
	events := l.inbox
	l.inbox, l.isWoken = nil, false
	for _, event := range events {
		event()
	}
	l.setTimer(l.endTurn())
}

// setTimer keeps an earlier timer, because a needless turn is cheaper than a timer for each turn.
func (l *eventLoop) setTimer(due int64) {
	const longest = 60_000
	now := l.n.monotonic()
	due = min(due, now+longest)
	if l.timerAt != 0 && l.timerAt <= due {
		return
	}
	l.timerAt = due
	l.n.later(due-now, func() {
		if l.timerAt == due {
			l.timerAt = 0
			l.wake()
		}
	})
}
