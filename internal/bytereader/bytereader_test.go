package bytereader

import "testing"

func TestFields(t *testing.T) {
	r := New([]byte("\x01\x02\x03abcOK!"))
	number, text := r.Number(2), r.Take(r.NumberAtMost(1, 3))
	r.Expect("OK")
	if number != 0x0102 || string(text) != "abc" || string(r.Rest()) != "!" || r.Failed() {
		t.Errorf("number %#x, text %q, rest %q, failed %t", number, text, r.Rest(), r.Failed())
	}
}

func TestNothingIsReadAfterAFailure(t *testing.T) {
	for name, fail := range map[string]func(*Reader){
		"too few bytes":      func(r *Reader) { r.Take(4) },
		"the largest length": func(r *Reader) { r.Take(1<<64 - 1) },
		"above the limit":    func(r *Reader) { r.NumberAtMost(1, 'a'-1) },
		"other bytes":        func(r *Reader) { r.Expect("b") },
	} {
		r := New([]byte("abc"))
		if fail(r); !r.Failed() || r.Number(1) != 0 {
			t.Errorf("%s: the reader goes on", name)
		}
	}
}
