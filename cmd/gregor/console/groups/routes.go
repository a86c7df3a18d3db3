// Package groups has the console's pages for groups and queues, and the actions on them.
package groups

import "github.com/gregorbroker/gregor/cmd/gregor/console/web"

// Add adds the routes of this package.
func Add(s *web.Site) {}
