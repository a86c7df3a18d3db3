// Package records has the console's pages for the records of a topic, and the audit log.
package records

import "github.com/gregorbroker/gregor/cmd/gregor/console/web"

// Add adds the routes of this package.
func Add(s *web.Site) {}
