package transfer

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

func TestACLsThatMayLockOutTheCommandAreLast(t *testing.T) {
	list := slices.Repeat([]archive.ACL{{Resource: onTopic, Permission: allow}}, aclsPerRequest+1)
	list[0].Resource, list[1].Resource = onCluster, onCluster
	list[1].Permission, list[9].Permission = deny, deny
	got := aclRequests(list)
	if len(got) != 2 || len(got[1]) != 2 || got[1][0].Resource != onCluster || got[0][0].Permission != deny {
		t.Errorf("%d requests, from %v to %v", len(got), got[0][0], got[len(got)-1][0])
	}
}

func TestACLsOfVendorsAreLeftToTheOperator(t *testing.T) {
	usual := archive.ACL{Resource: onTopic, Name: "t", Pattern: literal, Principal: "User:app", Host: "*",
		Operation: int8(kmsg.ACLOperationRead), Permission: allow}
	for want, change := range map[string]func(*archive.ACL){
		"no such resource": func(a *archive.ACL) { a.Resource = 8 },
		"pattern":          func(a *archive.ACL) { a.Pattern = 127 },
		"operation":        func(a *archive.ACL) { a.Operation = 16 },
		"begin with User:": func(a *archive.ACL) { a.Principal = "RedpandaRole:readers" },
		"no groups":        func(a *archive.ACL) { a.Principal = "Group:readers" },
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
