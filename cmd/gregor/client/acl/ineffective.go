package acl

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/principal"
)

// Ineffective returns a warning if the cluster would store entries for a principal that matches no client. It returns "" if
// the brokers do not show their configuration, or have Java classes that may know other types of principals.
func Ineffective(ctx context.Context, cl *kgo.Client, who string) string {
	if strings.HasPrefix(who, principal.User+":") {
		return ""
	}
	switch v := brokerSettings(ctx, cl); {
	case !strings.HasPrefix(v[prop.AuthorizerClassName.Name()], kafkasClasses), !strings.HasPrefix(v[prop.PrincipalBuilderClass.Name()], kafkasClasses):
	case !principal.IsGroup(who):
		return who + " matches nobody: begin it with exactly User: or Group:"
	case v[prop.GregorACLGroupsClaim.Name()] == "":
		return fmt.Sprintf("%s matches nobody until all nodes run gregor with %s", who, prop.GregorACLGroupsClaim)
	}
	return ""
}

var topicCharacters = lazyregexp.New(`^[a-zA-Z0-9._-]+$`)

// misleadingName returns a warning if the name in an entry looks like a list or a pattern, or if no topic can have it.
func misleadingName(e *kmsg.CreateACLsRequestCreation) string {
	const cure = "repeat the flag for several names, and use --prefixed without * for their beginning"
	name := e.ResourceName
	switch {
	case name == "*" && e.ResourcePatternType == kmsg.ACLResourcePatternTypeLiteral:
	case e.ResourceType == kmsg.ACLResourceTypeTopic && !topicCharacters.MatchString(name):
		return fmt.Sprintf("%s matches no topic: %s", name, cure)
	case strings.ContainsAny(name, ",*") && e.ResourceType != kmsg.ACLResourceTypeUser: // the name of a certificate has commas
		return fmt.Sprintf("%s matches only these very characters: %s", name, cure)
	}
	return ""
}

const kafkasClasses = "org.apache.kafka."

// brokerSettings returns the configuration of one broker, or nothing after an error.
func brokerSettings(ctx context.Context, cl *kgo.Client) map[string]string {
	cluster, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, cl)
	if err != nil || len(cluster.Brokers) == 0 {
		return nil
	}
	id, values := int(cluster.Brokers[0].NodeID), map[string]string{}
	entries, _ := config.Describe(ctx, cl.Broker(id), config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: fmt.Sprint(id)}, true)
	for _, e := range entries {
		if e.Value != nil {
			values[e.Key] = *e.Value
		}
	}
	return values
}
