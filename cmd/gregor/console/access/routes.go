// Package access has the console's pages for users, ACLs and quotas, and the actions on them.
package access

import "github.com/gregorbroker/gregor/cmd/gregor/console/web"

// Add adds the routes of this package.
func Add(s *web.Site) {}
