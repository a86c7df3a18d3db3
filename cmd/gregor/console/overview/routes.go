// Package overview has the console's pages for the state of the cluster and its brokers.
package overview

import "github.com/gregorbroker/gregor/cmd/gregor/console/web"

// Add adds the routes of this package.
func Add(s *web.Site) {}
