package retired

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestNames(t *testing.T) {
	for name, want := range map[string]string{
		"my-topic-0": "", "a.b-12": "", "x-0.0123456789abcdef0123456789abcdef-delete": "-delete",
		"x-1.0123456789abcdef0123456789abcdef-stray": "-stray", "x-1.0123456789abcdef0123456789abcdef-future": "-future", "t-delete-3": "",
	} {
		if _, suffix, ok := ParseName(name); !ok || suffix != want {
			t.Errorf("%s: %q %v", name, suffix, ok)
		}
	}
	for _, name := range []string{"x", "-1", "x-", "x-01", "lost+found", "x-0-delete"} {
		if tp, _, ok := ParseName(name); ok {
			t.Errorf("%s is %v", name, tp)
		}
	}
	long := ids.TopicPartition{Topic: strings.Repeat("x", 249), Partition: 12345}
	if n := Name(long, Token([16]byte{}), DeleteSuffix); len(n) > 255 {
		t.Error(len(n))
	} else if tp, suffix, ok := ParseName(n); !ok || suffix != DeleteSuffix || tp.Partition != 12345 {
		t.Error(n)
	}
}
