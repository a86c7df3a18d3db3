package human

import "testing"

func TestParseBytes(t *testing.T) {
	for text, want := range map[string]int64{"800": 800, "1B": 1, "500kB": 500_000, "50mb": 50e6, "1.5 GiB": 3 << 29, "2Ti": 2 << 40,
		"4.1MB": 4_100_000, "1,5GB": -1, "": -1, "-1": -1, "50Mb": -1, "1e3": -1, "MB": -1, "1iB": -1, "99999999TB": -1} {
		if got, err := ParseBytes(text); (err != nil) != (want < 0) || err == nil && got != want {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
}
