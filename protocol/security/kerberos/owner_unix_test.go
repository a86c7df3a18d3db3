//go:build unix

package kerberos

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheDefaultTicketCacheMustBeOwn(t *testing.T) {
	own, foreign := filepath.Join(t.TempDir(), "own"), "/etc/passwd" // which belongs to root
	if err := os.WriteFile(own, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 {
		foreign = own + ".foreign"
		if err := errors.Join(os.WriteFile(foreign, nil, 0o644), os.Chown(foreign, 1, 1)); err != nil {
			t.Fatal(err)
		}
	}
	for who, isRejected := range map[Credentials]bool{
		{TicketCache: own, CacheMustBeOwn: true}:     false,
		{TicketCache: foreign}:                       false,
		{TicketCache: foreign, CacheMustBeOwn: true}: true,
	} {
		_, err := (&kdcClient{who: who}).fromCache()
		if err == nil || strings.Contains(err.Error(), "another user") != isRejected {
			t.Errorf("%+v: %v", who, err)
		}
	}
}
