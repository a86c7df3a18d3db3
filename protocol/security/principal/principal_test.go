package principal

import (
	"encoding/hex"
	"testing"
)

func TestParseReadsWhatBytesWrites(t *testing.T) {
	want := Principal{Type: User, Name: "CN=alice,O=gregor", TokenAuthenticated: true}
	if got, err := Parse(want.Bytes()); got != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for _, bad := range [][]byte{nil, {0, 1, 1, 1, 0, 0}, want.Bytes()[:9], {0, 0, 1, 1, 0, 0xff, 0xff, 0xff, 0xff, 0x0f}} {
		if p, err := Parse(bad); err == nil {
			t.Errorf("%x: parsed as %+v, want an error", bad, p)
		}
	}
}

func TestBytesEqualKafkas(t *testing.T) {
	// Kafka's DefaultKafkaPrincipalBuilder has encoded these bytes.
	for text, p := range map[string]Principal{
		"000005557365720a414e4f4e594d4f55530000": Anonymous,
		"0000055573657207c3a46c6963650100":       {Type: "User", Name: "älice", TokenAuthenticated: true},
	} {
		if got := hex.EncodeToString(p.Bytes()); got != text {
			t.Errorf("%v: %s, want %s", p, got, text)
		}
	}
}

// A forwarded request contains an encoded principal. Parse must not panic, whatever these bytes are.
func FuzzParse(f *testing.F) {
	f.Add(Anonymous.Bytes())
	f.Add(Principal{Type: User, Name: "CN=alice,O=gregor", TokenAuthenticated: true}.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := Parse(b)
		if err != nil {
			return
		}
		if again, err := Parse(p.Bytes()); err != nil || again != p {
			t.Errorf("%+v became %+v, %v", p, again, err)
		}
	})
}
