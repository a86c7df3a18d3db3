package node

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

func TestOwnRowsNeverIncludeOtherUsers(t *testing.T) {
	keys := []usage.Key{{User: "ann", Address: "127.0.0.2"}, {User: "*"}, {User: ""}, {User: "CN=*.example"},
		{User: "ANONYMOUS", Address: "127.0.0.1"}, {User: "ANONYMOUS", Address: "127.0.0.2"}}
	for user, want := range map[string][]usage.Key{"ann": keys[:1], "*": nil, "": nil, "CN=*.example": keys[3:4], "ANONYMOUS": keys[4:5]} {
		var all extensions.UsagePeriod
		for _, key := range keys {
			all.Rows = append(all.Rows, usage.Row{UsageKey: key})
		}
		client := authz.Client{Principal: principal.Principal{Type: principal.User, Name: user}, Host: netip.MustParseAddr("127.0.0.1")}
		got := ownRows(&client, []extensions.UsagePeriod{all})[0].Rows
		if !slices.EqualFunc(got, want, func(row usage.Row, key usage.Key) bool { return row.UsageKey == key }) {
			t.Errorf("%q gets %v, want %v", user, got, want)
		}
	}
}
