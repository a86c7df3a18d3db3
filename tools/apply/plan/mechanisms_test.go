package plan

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/apply/spec"
)

func TestNewUserNeedsAMechanismThatAListenerOffers(t *testing.T) {
	f := &spec.File{Users: []spec.User{{Name: "u", Password: "secret", Mechanisms: []string{sasl.ScramSHA256}}}}
	for offered, want := range map[string]string{"": "+ user u", sasl.ScramSHA256: "+ user u", sasl.ScramSHA512: "no listener offers SCRAM-SHA-256"} {
		if got := outcome(f, &State{OfferedMechanisms: strings.Fields(offered)}, Options{}); !strings.Contains(got, want) {
			t.Errorf("with %q: %s", offered, got)
		}
	}
}
