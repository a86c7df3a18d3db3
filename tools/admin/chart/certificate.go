package chart

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
	"github.com/gregorbroker/gregor/tools/human"
)

// CheckCertificate returns an error unless the first certificate of a PEM chain is valid for all hosts.
func CheckCertificate(chain string, hosts []string) error {
	leaf, err := tlsconfig.FirstCertificate(chain)
	if err != nil {
		return err
	}
	isValid := func(host string) bool { return leaf.VerifyHostname(host) == nil }
	if missing := slices.DeleteFunc(slices.Clone(hosts), isValid); len(missing) > 0 {
		return fmt.Errorf("the certificate is not valid for %s", human.Text(human.Some(missing)))
	}
	return nil
}
