package consumer

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/modern"
)

// onlyNames is an image of which only the names can be read.
type onlyNames struct {
	modern.Image
	names []string
}

func (i onlyNames) Names(f func(string) bool) {
	for _, name := range i.names {
		f(name)
	}
}

func TestOnlyAPatternForDeadLettersMatchesTheTopicOfAQueue(t *testing.T) {
	img := onlyNames{names: []string{"dlq.orders", "dlq.queue.orders", "orders"}}
	for expr, want := range map[string]string{
		`.*orders.*`:           "dlq.orders orders",
		`dlq\..*`:              "dlq.orders dlq.queue.orders",
		`^dlq\.queue\.orders$`: "dlq.queue.orders",
		`(?:dlq.*)`:            "dlq.orders dlq.queue.orders",
		`^dlq\..*s`:            "dlq.orders dlq.queue.orders",
	} {
		if got, _ := matches(expr, img, nil, func() bool { return false }); strings.Join(got, " ") != want {
			t.Errorf("%s matches %v", expr, got)
		}
	}
}
