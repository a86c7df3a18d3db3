package dial

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyAddressesThatSeemDownAreAvoided(t *testing.T) {
	brokers := []kmsg.MetadataResponseBroker{{Host: "b2", Port: 1}, {Host: "b3", Port: 1}}
	for _, c := range []struct {
		greeted         string
		bootstrap, want []string
	}{
		{"b2:1", []string{"b1:1", "b2:1", "b3:1", "b4:1"}, []string{"b1:1", "b4:1"}},
		{"b3:1", []string{"b2:1", "b3:1"}, nil},
		{"alias1:1", []string{"alias1:1", "alias2:1", "alias3:1"}, nil},
		{"alias2:1", []string{"alias1:1", "alias2:1", "alias3:1"}, []string{"alias1:1"}},
	} {
		g := &greeting{address: c.greeted, brokers: brokers}
		if got := g.unlisted(c.bootstrap); !slices.Equal(got, c.want) {
			t.Errorf("%s of %v has answered: %v are avoided, want %v", c.greeted, c.bootstrap, got, c.want)
		}
	}
}
