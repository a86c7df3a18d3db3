package authz

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/principal"
)

var asAlice = &Client{Principal: principal.Principal{Type: principal.User, Name: "alice"}}

// rulesFrom parses entries such as "allow alice read group shop.*", which are separated by commas.
func rulesFrom(text string, allowOthers bool) *Rules {
	var entries []*Entry
	for line := range strings.SplitSeq(text, ",") {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		permission, _ := kmsg.ParseACLPermissionType(words[0])
		op, _ := kmsg.ParseACLOperation(words[2])
		kind, _ := kmsg.ParseACLResourceType(words[3])
		e := &Entry{ResourceType: int8(kind), ResourceName: words[4], PatternType: int8(kmsg.ACLResourcePatternTypeLiteral),
			Principal: "User:" + words[1], Host: "*", Operation: int8(op), Permission: int8(permission)}
		if prefix, isPrefix := strings.CutSuffix(words[4], "*"); isPrefix && prefix != "" {
			e.ResourceName, e.PatternType = prefix, int8(kmsg.ACLResourcePatternTypePrefixed)
		}
		entries = append(entries, e)
	}
	rules, _ := New("", allowOthers)
	return rules.With(entries...)
}

func TestALetterTopicHasThePermissionsOfItsGroup(t *testing.T) {
	for _, c := range []struct {
		entries     string
		allowOthers bool
		want        string
	}{
		{"allow alice all group shop.*", false, "READ CREATE DELETE ALTER DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS"},
		{"allow alice read group shop.a/b", false, "READ DESCRIBE"},
		{"allow alice delete group shop.*", false, "DESCRIBE"},
		{"allow alice alterconfigs group shop.*", false, "CREATE DELETE ALTER DESCRIBE_CONFIGS ALTER_CONFIGS"},
		{"allow alice all group *", false, "READ CREATE DESCRIBE DESCRIBE_CONFIGS"},
		{"allow alice all group hr.*, allow alice all topic shop.*, allow alice all group dlq.*", false, ""},
		{"allow alice read group shop.*, deny alice read topic dlq.*", false, "DESCRIBE"},
		{"allow alice all group shop.*, deny alice all group *", false, ""},
		{"allow alice read group *, deny alice all group shop.*", false, ""},
		{"allow alice write topic dlq.*, deny alice all group shop.*", false, "WRITE DESCRIBE"},
		{"", true, "READ WRITE CREATE DELETE ALTER DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS"},
		{"allow bob read group shop.*", true, ""},
		{"allow bob read topic dlq.*", true, ""},
	} {
		var got []string
		set := rulesFrom(c.entries, c.allowOthers).Operations(asAlice, kmsg.ACLResourceTypeTopic, "dlq.queue.shop.a--2fb")
		for op := range kmsg.ACLOperation(16) {
			if set&(1<<op) != 0 {
				got = append(got, op.String())
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v gives %v", c, got)
		}
	}
}

func TestTheReadersOfAGroupGainItsLetterTopic(t *testing.T) {
	rules := rulesFrom("allow alice read group q, allow bob read group other", false)
	gains := Gains(Topic{rules, "secret"}, Topic{rules, "dlq.queue.q"})
	if len(gains) != 1 || gains[0].Denied != "User:alice" {
		t.Errorf("the gains are %+v", gains)
	}
}

func TestOneClosedNameMeansThatAClientDoesNotReadAllTopics(t *testing.T) {
	for _, c := range []struct {
		entries           string
		allowOthers, want bool
	}{
		{"allow alice read topic *, deny bob read topic a, deny alice write topic b*", false, true},
		{"allow alice read topic *, deny alice read topic a", false, false},
		{"allow alice read topic *, deny alice read topic a*", false, false},
		{"allow alice read topic a*", false, false},
		{"allow alice read topic a*", true, true},
		{"allow alice read topic a, allow bob read topic a*", true, false},
	} {
		if rulesFrom(c.entries, c.allowOthers).ReadsAllTopics(asAlice) != c.want {
			t.Errorf("want %+v", c)
		}
	}
}
