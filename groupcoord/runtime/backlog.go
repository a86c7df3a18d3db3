package runtime

// turnMs is how long the shard performs tasks before it appends their records, sends replies and looks for new tasks.
const turnMs = 2

// backlog has the tasks for which a turn was too short. Their scopes take turns, so that the thousands of heartbeats of a
// large rebalance do not delay the commit of another group. The tasks of one scope keep their order.
type backlog[M Machine] struct {
	byScope map[string]*[]task[M]
	scopes  []string // the keys of byScope; the first one is next
}

func (b *backlog[M]) isEmpty() bool { return len(b.scopes) == 0 }

func (b *backlog[M]) has(scope string) bool { return !b.isEmpty() && b.byScope[scope] != nil }

func (b *backlog[M]) add(t task[M]) {
	queue := b.byScope[t.scope]
	if queue == nil {
		if b.byScope == nil {
			b.byScope = map[string]*[]task[M]{}
		}
		queue = new([]task[M])
		b.byScope[t.scope] = queue
		b.scopes = append(b.scopes, t.scope)
	}
	*queue = append(*queue, t)
}

// pop removes the next task. The backlog must not be empty.
func (b *backlog[M]) pop() task[M] {
	scope := b.scopes[0]
	b.scopes = b.scopes[1:]
	queue := b.byScope[scope]
	t := (*queue)[0]
	(*queue)[0] = task[M]{}
	*queue = (*queue)[1:]
	if len(*queue) > 0 {
		b.scopes = append(b.scopes, scope)
	} else {
		delete(b.byScope, scope)
	}
	if b.isEmpty() {
		*b = backlog[M]{}
	}
	return t
}

// performTurn performs new tasks, and then those of the backlog. Each of the two has turnMs. A task for the whole shard
// follows all earlier tasks.
func (s *shard[M]) performTurn(tasks []task[M], now int64) {
	turn := s.beginTurn()
	for i := range tasks {
		t := &tasks[i]
		switch {
		case t.scope == "":
			for !s.backlog.isEmpty() {
				s.performNext(now)
			}
			s.perform(t, now)
		case s.backlog.has(t.scope) || i > 0 && turn.isOver():
			s.backlog.add(*t)
		default:
			s.perform(t, now)
		}
	}
	if s.backlog.isEmpty() {
		return
	}
	for turn = s.beginTurn(); !s.backlog.isEmpty(); {
		s.performNext(now)
		if turn.isOver() {
			return
		}
	}
}

func (s *shard[M]) performNext(now int64) {
	t := s.backlog.pop()
	s.perform(&t, now)
}

// turn is a period of turnMs.
type turn struct {
	clock Clock
	ends  int64 // by the monotonic clock, in ms
}

func (s *shard[M]) beginTurn() turn {
	return turn{s.rt.opts.Clock, s.rt.opts.Clock.Monotonic() + turnMs}
}

func (t turn) isOver() bool { return t.clock.Monotonic() >= t.ends }
