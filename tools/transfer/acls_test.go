package transfer

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/acl"
)

func TestACLsOfVendorsAreLeftToTheOperator(t *testing.T) {
	usual := acl.Binding{Resource: onTopic, Name: "t", Pattern: literal, Principal: "User:app", Host: "*",
		Operation: int8(kmsg.ACLOperationRead), Permission: allow}
	for want, change := range map[string]func(*acl.Binding){
		"no such resource": func(a *acl.Binding) { a.Resource = 8 },
		"pattern":          func(a *acl.Binding) { a.Pattern = 127 },
		"operation":        func(a *acl.Binding) { a.Operation = 16 },
		"begin with User:": func(a *acl.Binding) { a.Principal = "RedpandaRole:readers" },
		"no groups":        func(a *acl.Binding) { a.Principal = "Group:readers" },
	} {
		a := usual
		change(&a)
		if got := new(accessCopy).whyNotCopied(a, false); !strings.Contains(got, want) {
			t.Errorf("%v: %q lacks %q", a, got, want)
		}
	}
}

func TestVendorsAreKnownByTheirBrokers(t *testing.T) {
	for host, isHosted := range map[string]bool{
		"b-1.shop.abc123.c2.kafka.eu-west-1.amazonaws.com": true, "b0-pkc-1.eu-west-1.aws.confluent.cloud": true,
		"ec2-1-2-3-4.eu-west-1.compute.amazonaws.com": false, "kafka-0.example.com": false,
	} {
		if got := vendorOfHost(host); (got != nil) != isHosted {
			t.Errorf("%s: %v", host, got)
		}
	}
}
