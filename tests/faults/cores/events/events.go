// Package events is the event queue of the simulations. Events with the same time run in the order in
// which they were added, so that a run depends only on its seed.
package events

import "container/heap"

// Queue holds events by the time at which they run. The zero value is an empty queue.
type Queue struct {
	events eventHeap
	added  uint64
}

type event struct {
	at    int64
	order uint64
	do    func()
}

// Add schedules a function. The parameter `at` is the time at which the function runs, in ms.
func (q *Queue) Add(at int64, do func()) {
	q.added++
	heap.Push(&q.events, &event{at: at, order: q.added, do: do})
}

// Next removes and returns the first event. If the queue is empty or this event is later than the
// given time, Next removes nothing and returns false.
func (q *Queue) Next(until int64) (at int64, do func(), ok bool) {
	if len(q.events) == 0 || q.events[0].at > until {
		return 0, nil, false
	}
	e := heap.Pop(&q.events).(*event)
	return e.at, e.do, true
}

type eventHeap []*event

func (h eventHeap) Len() int { return len(h) }
func (h eventHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].order < h[j].order
}
func (h eventHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *eventHeap) Push(x any)   { *h = append(*h, x.(*event)) }
func (h *eventHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return x
}
