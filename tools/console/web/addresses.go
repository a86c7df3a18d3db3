package web

import (
	"net/url"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The sections of the navigation.
var (
	Overview     = Link{"Overview", "/"}
	Brokers      = Link{"Brokers", "/brokers"}
	Topics       = Link{"Topics", "/topics"}
	Schemas      = Link{"Schemas", "/schemas"}
	Groups       = Link{"Groups", "/groups"}
	Queues       = Link{"Queues", "/queues"}
	Transactions = Link{"Transactions", "/transactions"}
	Moves        = Link{"Moves", "/moves"}
	Clients      = Link{"Clients", "/clients"}
	Users        = Link{"Users", "/users"}
	ACLs         = Link{"ACLs", "/acls"}
	Quotas       = Link{"Quotas", "/quotas"}
	AuditLog     = Link{"Audit log", "/audit"}
)

// TopicURL returns the address of a topic's page. Its other pages are below it, such as /records.
func TopicURL(name string) string { return "/topics/" + url.PathEscape(name) }

// BrokerURL returns the address of a broker's page.
func BrokerURL(id int32) string { return "/brokers/" + strconv.Itoa(int(id)) }

// TopicTabs returns the pages of a topic that the user may open.
func TopicTabs(r *Request, name string) []Link {
	base := TopicURL(name)
	tabs := []Link{{"Partitions", base}}
	if !r.Site.HideRecords && r.May(kmsg.ACLOperationRead, name) {
		tabs = append(tabs, Link{"Records", base + "/records"})
	}
	tabs = append(tabs, Link{"Groups", base + "/groups"})
	if r.May(kmsg.ACLOperationDescribeConfigs, name) {
		tabs = append(tabs, Link{"Configuration", base + "/config"})
	}
	return tabs
}

func isCurrent(r *Request, tab Link) bool {
	u, err := url.Parse(tab.URL)
	return err == nil && u.Path == r.URL.Path
}
