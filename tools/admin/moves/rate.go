package moves

import (
	"errors"
	"github.com/gregorbroker/gregor/tools/human"
	"strings"
)

// Rate is a flag's value in bytes per second. 0 means no limit.
type Rate int64

// Set parses a text such as 50MB, 1.5GiB/s, 800k or none.
func (r *Rate) Set(text string) error {
	if text == "none" {
		*r = 0
		return nil
	}
	n, err := human.ParseBytes(strings.TrimSuffix(text, "/s"))
	if err != nil {
		return err
	}
	if n < 1e3 {
		return errors.New("write at least 1KB, with a unit such as MB, or none")
	}
	*r = Rate(n)
	return nil
}

func (r *Rate) String() string {
	if *r == 0 {
		return "none"
	}
	return strings.Replace(human.Bytes(int64(*r)), " ", "", 1)
}

// Type implements pflag.Value.
func (*Rate) Type() string { return "rate" }
