// Package groups has the console's pages for groups and queues, and the actions on them.
//
// Each page that reads a lag adds it to the user's history, from which the charts and the trend come. A list reads the
// offsets of all groups only to sort by lag, or to find the groups of a topic.
//
// A reset sets exactly the offsets of its preview, and changes nothing if the group's offsets have moved since. A
// redrive does not send the letters that arrive after its preview.
package groups

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/console/web"
)

// refreshInterval is the time after which a visible page is loaded again.
const refreshInterval = 5 * time.Second

// Add adds the routes of this package.
func Add(s *web.Site) {
	read, remove := web.OnGroup(kmsg.ACLOperationRead), web.OnGroup(kmsg.ACLOperationDelete)
	s.Page("/groups", listGroups)
	s.Page("/topics/{topic}/groups", listReaders)
	s.Page("/group", groupPage(showLag))
	s.Page("/group/members", groupPage(showMembers))
	s.Page("/group/tasks", groupPage(showTasks))
	s.Page("/group/rebalances", groupPage(showRebalances))
	s.Action("/group/reset", web.Action{Form: groupResetForm, Plan: planGroupReset, Needs: read})
	s.Action("/group/delete", web.Action{Form: groupDeletionForm, Plan: planGroupDeletion, Needs: remove})

	s.Page("/queues", listQueues)
	s.Page("/queue", queuePage(showBacklog))
	s.Page("/queue/jobs", queuePage(showJobs))
	s.Page("/queue/members", queuePage(showQueueMembers))
	s.Page("/queue/settings", queuePage(showSettings))
	s.Action("/queues/create", web.Action{Form: creationForm, Plan: planCreation, Needs: web.OnAnyTopic(kmsg.ACLOperationRead)})
	s.Action("/queue/reset", web.Action{Form: queueResetForm, Plan: planQueueReset, Needs: read})
	s.Action("/queue/delete", web.Action{Form: queueDeletionForm, Plan: planQueueDeletion, Needs: remove})
	s.Action("/queue/pause", pauseQueue.action())
	s.Action("/queue/resume", resumeQueue.action())
	s.Action("/queue/retry-all", retryAllJobs.action())
	s.Action("/queue/skip", skipJob.action())
	s.Action("/queue/retry", retryJob.action())
	s.Action("/queue/redrive", web.Action{Form: redriveForm, Plan: planRedrive, Needs: read})
}

// address returns the address of a page or action of a group or queue.
func address(path, name string, pairs ...string) string {
	return web.URL(path, append([]string{"name", name}, pairs...)...)
}

// label returns a group's name for a link. Kafka lets a group with only offsets have the empty name.
func label(name string) string {
	if name == "" {
		return "(no name)"
	}
	return web.Name(name)
}
