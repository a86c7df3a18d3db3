package acl

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

// Ineffective returns a warning if the cluster would store entries for a principal that matches no client. It returns "" if
// the brokers do not show their configuration, or have Java classes that may know other types of principals.
func Ineffective(ctx context.Context, cl *kgo.Client, who string) string {
	if !NeedsSettings(who) {
		return ""
	}
	return ineffective(BrokerSettings(ctx, cl), who)
}

// ineffective is Ineffective for brokers with the settings v.
func ineffective(v map[string]string, who string) string {
	switch {
	case !NeedsSettings(who):
	case !strings.HasPrefix(v[prop.AuthorizerClassName.Name()], kafkasClasses), !strings.HasPrefix(v[prop.PrincipalBuilderClass.Name()], kafkasClasses):
	case !principal.IsGroup(who):
		return who + " matches nobody: begin it with exactly User: or Group:"
	case v[prop.GregorACLGroupsClaim.Name()] == "":
		return fmt.Sprintf("%s matches nobody until all nodes run gregor with %s", who, prop.GregorACLGroupsClaim)
	}
	return ""
}

const kafkasClasses = "org.apache.kafka."

// BrokerSettings returns the configuration of one broker, or nothing after an error.
func BrokerSettings(ctx context.Context, cl *kgo.Client) map[string]string {
	cluster, err := admin.Metadata(ctx, cl, []string{})
	if err != nil || len(cluster.Brokers) == 0 {
		return nil
	}
	id := int(cluster.Brokers[0].NodeID)
	values, _ := config.Get(ctx, cl.Broker(id), config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: fmt.Sprint(id)}, true)
	return values
}
