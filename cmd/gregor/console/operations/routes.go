// Package operations has the console's pages for transactions and moves, and the actions on them.
package operations

import "github.com/gregorbroker/gregor/cmd/gregor/console/web"

// Add adds the routes of this package.
func Add(s *web.Site) {}
