// Package topics has the console's pages for topics, and the actions on them.
package topics

import (
	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/console/parts"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// createPath is not below /topics/, where every word may be the name of a topic.
const createPath = "/new-topic"

// Add adds the routes of this package.
func Add(s *web.Site) {
	s.Page("/topics", listPage)
	s.Page("/topics/{topic}", topicPage)
	s.Page("/topics/{topic}/config", configPage)
	s.Fragment("/topics/{topic}/throughput", func(r *web.Request) templ.Component { return parts.Throughput(r, []string{nameOf(r)}) })
	s.Page(deletedPath, deletedPage)
	s.Action(undeletePath, web.Action{Form: undeleteForm, Plan: planUndelete, Needs: web.OnCluster(kmsg.ACLOperationAlter)})
	s.Action(createPath, web.Action{Form: createForm, Plan: planCreate, Needs: web.OnAnyTopic(kmsg.ACLOperationCreate)})
	s.Action("/topics/{topic}/add-partitions", web.Action{Form: growForm, Plan: planGrow, Needs: web.OnTopic(kmsg.ACLOperationAlter)})
	s.Action("/topics/{topic}/config/change", web.Action{Form: changeForm, Plan: planChange, Needs: web.OnTopic(kmsg.ACLOperationAlterConfigs)})
	s.Action("/topics/{topic}/empty", web.Action{Form: emptyForm, Plan: planEmpty, Needs: web.OnTopic(kmsg.ACLOperationDelete)})
	s.Action("/topics/{topic}/delete", web.Action{Form: deleteForm, Plan: planDelete, Needs: web.OnTopic(kmsg.ACLOperationDelete)})
}

func nameOf(r *web.Request) string { return r.PathValue("topic") }

// below returns the parents of an action on the request's topic.
func below(r *web.Request) []web.Link {
	return []web.Link{web.Topics, {Text: nameOf(r), URL: web.TopicURL(nameOf(r))}}
}
