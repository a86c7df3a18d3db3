// Package topics has the console's pages for topics, and the actions on them.
package topics

import "github.com/gregorbroker/gregor/cmd/gregor/console/web"

// Add adds the routes of this package.
func Add(s *web.Site) {}
