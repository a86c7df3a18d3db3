package scripts

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/recorded"
)

func TestPromisedScripts(t *testing.T) {
	var offered []string
	for _, s := range all {
		for _, word := range s.subcommands() {
			offered = append(offered, s.name+" "+word)
		}
		for _, o := range slices.Concat(s.options, standard) {
			entry := s.name + " --" + o.name
			if o.arg == "" || o.optional {
				offered = append(offered, entry)
			}
			if o.arg == "" {
				continue
			}
			if entry += map[bool]string{true: " number", false: " string"}[o.number]; o.repeated {
				offered = append(offered, entry+" repeated")
			}
			offered = append(offered, entry)
		}
	}
	recorded.List(t, "scripts.txt", offered)
}
