package history

import "testing"

func TestRoundRobin(t *testing.T) {
	for _, c := range []struct {
		partition         int
		value             Value
		want              string
		read, firstUnread int
	}{
		{1, Value{0, 1}, "", 2, 2},
		{0, Value{0, 3}, "", 2, 1},
		{0, Value{1, 0}, "", 1, 1},
		{0, Value{0, 0}, "duplicate", 1, 1},
		{0, Value{0, 6}, "poll-skip", 1, 1},
		{0, Value{0, 1}, "phantom", 1, 1},
		{0, Value{2, 0}, "phantom", 1, 1},
		{3, Value{0, 3}, "phantom", 1, 1},
		{-1, Value{0, -1}, "phantom", 1, 1},
	} {
		r := NewRoundRobin("consumer", 2, 3)
		expect(t, r.Read(0, Value{0, 0}), "")
		expect(t, r.Read(c.partition, c.value), c.want)
		if read, firstUnread := r.Progress(0); read != c.read || firstUnread != c.firstUnread {
			t.Errorf("%+v: %d records are read, and %d is the first unread one", c, read, firstUnread)
		}
	}
}
