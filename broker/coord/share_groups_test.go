package coord

import (
	"errors"
	"testing"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestGroupSkipsNoRecordThatArrivesDuringTheSearchForItsStart(t *testing.T) {
	const searched = 1000
	failure := errors.New("the remote storage is down")
	for name, c := range map[string]struct {
		ts    int64
		found bool
		err   error
		want  ids.Offset
	}{
		"latest":              {ts: replica.Latest, want: 10},
		"a record is found":   {ts: searched, found: true, want: 4},
		"all records are old": {ts: searched, want: 10},
		"the search fails":    {ts: searched, err: failure},
	} {
		end := ids.Offset(10)
		got, err := offsetOrEnd(c.ts, func(ts int64) (ids.Offset, bool, error) {
			if ts == replica.Latest {
				return end, true, nil
			}
			end++ // a record arrives
			return 4, c.found, c.err
		})
		if !errors.Is(err, c.err) || err == nil && got != c.want {
			t.Errorf("%s: offset %d and error %v, want %d and %v", name, got, err, c.want, c.err)
		}
	}
}
