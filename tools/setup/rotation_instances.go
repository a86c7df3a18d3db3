package setup

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/tools/human"
)

// checkLogins fails if a connected instance of these users has the password that a rotation, or its cancellation, revokes.
func (c *runningCluster) checkLogins(users []string, cancels bool) error {
	revoked := "old"
	instances := map[string]bool{}
	for _, report := range c.reports(nil) {
		logins := report.OldLogins
		if cancels {
			revoked, logins = "new", report.NewLogins
		}
		for _, l := range logins {
			if slices.Contains(users, l.User) {
				instances[fmt.Sprintf("client id %q of %s on %s", l.ClientID, l.User, l.Address)] = true
			}
		}
	}
	if len(instances) == 0 {
		return nil
	}
	return fmt.Errorf("the %s password is still used by %s: restart these instances with their updated files, or add --force",
		revoked, human.Some(slices.Sorted(maps.Keys(instances))))
}
