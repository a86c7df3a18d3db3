package parts

import (
	"cmp"
	"slices"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// FromBrokers is the source of a topic's value if the broker does not name it. As in Kafka, retention.ms has the source
// DEFAULT_CONFIG and no synonym if the value comes from log.retention.hours.
const FromBrokers = "BROKER_CONFIG"

// origins are the sources of values, from the most specific one.
var origins = []origin{
	{"DYNAMIC_TOPIC_CONFIG", "Set for this topic"},
	{"DYNAMIC_BROKER_CONFIG", "Set for this broker"},
	{"DYNAMIC_DEFAULT_BROKER_CONFIG", "Set for all brokers"},
	{"STATIC_BROKER_CONFIG", "server.properties"},
	{FromBrokers, "From the brokers"},
	{"DEFAULT_CONFIG", "Default"},
}

type origin struct{ source, text string }

func originRank(source string) int {
	return slices.IndexFunc(origins, func(o origin) bool { return o.source == source })
}

// Origin returns the source of a value in plain words.
func Origin(source string) string {
	if i := originRank(source); i >= 0 {
		return origins[i].text
	}
	return source
}

// Entries returns all configurations of a topic or broker, with the source FromBrokers where that applies.
func Entries(r *web.Request, of config.Resource) ([]config.Entry, error) {
	all, err := config.Describe(r.Context(), r.Client, of, true)
	if err != nil {
		return nil, web.Explained(r, "config show", err)
	}
	for i, e := range all {
		def, known := configs.Lookup(configs.Topic, e.Key)
		if known && of.Kind == kmsg.ConfigResourceTypeTopic && e.Source == "DEFAULT_CONFIG" && len(e.Synonyms) == 0 &&
			e.Value != nil && def.Default != nil && *e.Value != *def.Default {
			all[i].Source = FromBrokers
		}
	}
	return all, nil
}

// Configuration returns the list of a topic's or broker's configurations; those that were set come first.
// changeURL returns the address of the action for a key. It may be nil.
func Configuration(r *web.Request, of config.Resource, changeURL func(key string) string) (templ.Component, error) {
	all, err := Entries(r, of)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b config.Entry) int { return cmp.Compare(originRank(a.Source), originRank(b.Source)) })
	rows, paging := web.List(r, all, func(e config.Entry) string { return e.Key }, nil)
	return configuration(r, of.Kind, rows, paging, changeURL), nil
}

// Meaning returns gregor's description of a key, or "".
func Meaning(of kmsg.ConfigResourceType, key string) string {
	kind := configs.Topic
	if of == kmsg.ConfigResourceTypeBroker {
		kind = configs.Broker
	}
	if def, known := configs.Lookup(kind, key); known {
		return def.Doc
	}
	return ""
}

// inheritedFrom returns the broker's key that gives an entry its value, if that has another name.
func inheritedFrom(e config.Entry) string {
	if len(e.Synonyms) > 0 && e.Synonyms[0].Key != e.Key && e.Source != "DEFAULT_CONFIG" {
		return e.Synonyms[0].Key
	}
	return ""
}
