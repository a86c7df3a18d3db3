package filter

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
)

func TestQueriesAsPeopleWriteThem(t *testing.T) {
	record := &batch.Record{Key: []byte("A-17"), Value: []byte(`{"id":"A-17","cents":"9007199254740993","n":7,"zip":"007","pad":"7 ","note":"paid $.50, a AND b"}`)}
	for _, c := range []struct {
		query, as string
		want      bool
	}{
		{" A-17\t\n", "", true}, {"\ufeffA-17\u00a0\u200b", "", true}, {"paid  AND  A-17", "", true}, {"A-17 ", "text", false}, {"A-17 ", "regex", false},
		{` $.id == "A-17" `, "", true}, {`$.id == "B"`, "", false}, {`$.id == "A-17"`, "text", false}, {"$.50", "", true},
		{"paid AND $.n > 6", "", true}, {"$.id AND n > 6", "", true}, {"$.id AND n > 7", "", false}, {"n > 6", "", false},
		{`$.note == "paid $.50, a AND b"`, "", true},
		{"$.cents > 100", "", true}, {"$.cents == 9007199254740993", "", true}, {"$.cents <= 9007199254740992", "", false},
		{`$.n == "7"`, "", true}, {"$.zip == 7", "", false}, {"$.pad == 7", "", false}, {"$.id > 1", "", false},
	} {
		f, err := Parse(c.query, c.as, "")
		if err != nil || f.Matches(t.Context(), record) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if _, err := Parse(`$.id == "A`, "", ""); err == nil {
		t.Error("a broken path is searched as text")
	}
}
